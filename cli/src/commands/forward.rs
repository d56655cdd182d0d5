//! `hive forward`: a port of a service's container on this machine.

use std::net::Ipv4Addr;
use std::num::NonZeroU16;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hive_operations::invocation::args::Global;
use hive_operations::swarm::cluster::{self, Cluster, session};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::exec::find;
use crate::error::{CommandError, Result};
use crate::output;

/// A manager that has lost power does not close its connection.
const MANAGER_TIMEOUT: Duration = Duration::from_secs(10);

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The port need not be published. Only this machine can connect, and each connection goes to the task \
     that runs then. Stop with Ctrl-C."
)]
pub struct Forward {
    /// Service or task: SERVICE, SERVICE.2, or SERVICE.HOST for a global service
    #[arg(value_name = "SERVICE[.N]")]
    service: String,
    /// TCP port in the container
    port: NonZeroU16,
    /// Listen on this port [default: PORT if it is available, else any]
    #[arg(short = 'p', long, value_name = "PORT")]
    local_port: Option<NonZeroU16>,
}

impl Forward {
    /// Serves connections until it is interrupted.
    ///
    /// # Errors
    /// No such task runs, or the local port is unavailable.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let work = async {
            let cluster = cluster::of_stage(global).await?;
            find(&cluster, &self.service).await?;
            let listener = self.listen().await?;
            let (address, service, port) = (listener.local_addr()?, &self.service, self.port);
            output::say(&format!(
                "Forwarding {address} to port {port} of {service}; press Ctrl-C to stop"
            ));
            let mut connections = FuturesUnordered::new();
            loop {
                tokio::select! {
                    accepted = listener.accept() => {
                        let (client, _) = accepted.context("accepting a connection")?;
                        connections.push(self.serve(&cluster, client));
                    }
                    Some(result) = connections.next() => if let Err(error) = result {
                        let text = error.text();
                        output::warn(&format!("{service}: {}", text.trim_start_matches("error: ").trim_end()));
                    }
                }
            }
        };
        session::run_with(work, || None)
    }

    async fn listen(&self) -> Result<TcpListener> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        let port = self.local_port.unwrap_or(self.port).get();
        let listener = match bind(port).await {
            Err(_) if self.local_port.is_none() => bind(0).await,
            result => result,
        };
        let listener = listener.with_context(|| format!("listening on 127.0.0.1:{port}"));
        listener.map_err(|error| CommandError::from(error).hint("choose another `--local-port`"))
    }

    async fn serve(&self, cluster: &Cluster, client: TcpStream) -> Result<()> {
        let manager = cluster.manager().await;
        // A drained manager still responds after its demotion, but only with errors.
        let swarm = timeout(MANAGER_TIMEOUT, manager.docker().inspect_swarm()).await;
        // Another connection may have changed the manager meanwhile.
        if !matches!(swarm, Ok(Ok(_))) && cluster.manager().await.host() == manager.host() {
            cluster.next_manager().await?;
        }
        let (link, container) = find(cluster, &self.service).await?;
        let port = self.port.get();
        Ok(cluster.forward(&link, &container, port, client).await?)
    }
}
