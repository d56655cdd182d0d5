//! Connects a local socket to a port of a container, from inside its network namespace. The image needs no tool.

use anyhow::{Context as _, Result, bail};
use tokio::io::{self, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::{Cluster, Link};
use crate::remote;

const CONNECT_SECONDS: u64 = 20;
/// Tried after the container's own addresses, since servers such as PostgreSQL may trust clients on these.
const LOOPBACK: [&str; 2] = ["127.0.0.1", "::1"];

impl Cluster {
    /// Relays `client` to `port` of a container on the host of `link`, until the server closes the connection.
    ///
    /// # Errors
    /// The container or its host is gone, or nothing listens on the port.
    pub async fn forward(
        &self,
        link: &Link,
        container: &str,
        port: u16,
        mut client: TcpStream,
    ) -> Result<()> {
        let inspected = match link.docker().inspect_container(container, None).await {
            Ok(inspected) => inspected,
            Err(error) => return Err(link.explain(error).await),
        };
        let settings = inspected.network_settings.unwrap_or_default();
        let namespace = settings.sandbox_key.filter(|key| !key.is_empty());
        let namespace = format!("--net={}", namespace.context("its container has stopped")?);
        let networks = settings.networks.unwrap_or_default().into_values();
        let addresses = Vec::from_iter(networks.filter_map(|network| network.ip_address));

        let (port, script) = (port.to_string(), include_str!("forward.py"));
        let mut words = vec![
            "sudo", "-n", "nsenter", &namespace, "python3", "-ISc", script, &port,
        ];
        words.extend(
            addresses
                .iter()
                .map(String::as_str)
                .filter(|a| !a.is_empty()),
        );
        words.extend(LOOPBACK);
        let line = shlex::try_join(words)?;
        let ssh = remote::on_host(&self.config, link.host(), CONNECT_SECONDS, &[&line]);
        let mut child = (tokio::process::Command::from(remote::kept(&ssh)).kill_on_drop(true))
            .spawn()
            .map_err(|error| ssh.start_error(error))?;
        let pipes = child.stdin.take().zip(child.stdout.take());
        let (mut input, mut output) = pipes.context("ssh has no pipes")?;

        client.set_nodelay(true)?;
        let (mut requests, mut responses) = client.split();
        let upload = async move {
            let _ = io::copy(&mut requests, &mut input).await;
            // The server sees the end of the stream, and may still respond.
            drop(input);
            std::future::pending().await
        };
        let downloaded = tokio::select! {
            never = upload => never,
            result = io::copy(&mut output, &mut responses) => result,
        };
        // A client may disconnect at any time.
        if downloaded.is_err() {
            return Ok(());
        }
        let _ = responses.shutdown().await;
        let ended = child.wait_with_output().await?;
        match String::from_utf8_lossy(&ended.stderr)
            .trim()
            .lines()
            .next_back()
        {
            _ if ended.status.success() => Ok(()),
            Some(line) => bail!("{line}"),
            None => bail!("the connection to {} was lost", link.host()),
        }
    }
}
