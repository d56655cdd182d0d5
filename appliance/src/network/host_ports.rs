//! Keeps the firewall's set `host_ports` equal to the ports that this host's containers publish.
//!
//! Docker does not translate a published port for clients on the container's own bridge. They connect to
//! `docker-proxy` on the host instead, which the firewall would refuse.

use std::collections::{BTreeSet, HashMap};
use std::error::Error;
use std::net::IpAddr;
use std::time::Duration;

use bollard::models::ContainerSummary;
use bollard::query_parameters::{EventsOptions, ListContainersOptions};
use futures_util::{FutureExt as _, StreamExt as _};
use hive_system::Program;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::info;

use crate::docker::{self, Client};
use crate::durable;
use crate::paths::Paths;

/// Included by the firewall, so that a reload keeps the set.
const RULES: &str = "hive/firewall.d/60-host-ports.nft";
const RETRY: Duration = Duration::from_secs(5);
/// Covers a container that starts before the event stream is open.
const FIRST_POLL: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_secs(60);

/// Follows Docker's events forever. Returns at once on a machine without hive's firewall.
pub async fn run(paths: Paths) {
    if !paths.etc("hive/firewall.nft").exists() {
        return;
    }
    let (mut applied, mut reported) = (None, String::new());
    loop {
        // Docker's own failures are reported by the node status.
        if let Err(error) = follow(&paths, &mut applied).await
            && !error.is::<bollard::errors::Error>()
            && !error.is::<docker::Error>()
            && reported != error.to_string()
        {
            reported = error.to_string();
            info!("opening published ports to this host's containers: {reported}");
        }
        sleep(RETRY).await;
    }
}

async fn follow(
    paths: &Paths,
    applied: &mut Option<String>,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let docker = Client::new(&paths.docker).connect()?;
    let docker = docker.negotiate_version().await?;
    let mut events = Box::pin(docker.events(Some(EventsOptions {
        filters: Some(HashMap::from([
            ("type".into(), vec!["container".into()]),
            ("event".into(), vec!["start".into(), "die".into()]),
        ])),
        ..EventsOptions::default()
    })));
    let mut poll = FIRST_POLL;
    loop {
        match timeout(poll, events.next()).await {
            Ok(None) => return Ok(()),
            Ok(Some(event)) => {
                event?;
                // Docker sends `die` just before it stops listing the container.
                poll = FIRST_POLL;
            }
            Err(_) => poll = POLL,
        }
        while let Some(Some(Ok(_))) = events.next().now_or_never() {}
        let containers = docker.list_containers(None::<ListContainersOptions>);
        let wanted = rules(&containers.await?);
        if applied.as_ref() != Some(&wanted) {
            let path = paths.etc(RULES);
            durable::replace(&path, wanted.as_bytes())?;
            spawn_blocking(move || Program::new("nft").arg("--file").arg(path).output()).await??;
            *applied = Some(wanted);
        }
    }
}

fn rules(containers: &[ContainerSummary]) -> String {
    let is_loopback = |ip: &str| ip.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let elements: BTreeSet<String> = containers
        .iter()
        .flat_map(|container| container.ports.iter().flatten())
        .filter(|port| !port.ip.as_deref().is_some_and(is_loopback))
        .filter_map(|port| {
            let protocol = match port.typ?.as_ref() {
                "tcp" => 6,
                "udp" => 17,
                "sctp" => 132,
                _ => return None,
            };
            let port = port.public_port?;
            Some(format!(
                "add element inet hive host_ports {{ {protocol} . {port} }}\n"
            ))
        })
        .collect();
    format!(
        "flush set inet hive host_ports\n{}",
        String::from_iter(elements)
    )
}
