//! Restarts dockerd if `force-new-cluster` leaves it without its network agent.
//!
//! dockerd stops the old agent while it starts the new manager. If the stop finishes last, no new agent starts
//! (moby/moby#36860). The node is ready, but rejects every task that has an overlay network.

use std::fs;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::act::{LONG, wait};
use super::{Engine, EngineError, GOSSIP_PORT};

/// How long the old agent may keep its port open while it announces its departure.
const OLD_AGENT_EXIT: Duration = Duration::from_secs(6);
/// A working agent opens its port as soon as the node is active.
const NEW_AGENT_START: Duration = Duration::from_secs(20);
const CONNECT: Duration = Duration::from_secs(3);

impl Engine {
    /// Call this once the node is active again.
    pub(super) async fn ensure_network_agent(&self) -> Result<(), EngineError> {
        sleep(OLD_AGENT_EXIT).await;
        if self.wait_for_gossip(NEW_AGENT_START).await.is_ok() {
            return Ok(());
        }
        warn!("restarting dockerd, because its overlay networking did not start");
        self.stop_dockerd().await?;
        self.wait_for_gossip(LONG).await
    }

    async fn wait_for_gossip(&self, limit: Duration) -> Result<(), EngineError> {
        wait("starting overlay networking", limit, async || {
            let connection = timeout(CONNECT, TcpStream::connect((self.own, GOSSIP_PORT)));
            Ok(matches!(connection.await, Ok(Ok(_))))
        })
        .await
    }

    /// The service manager starts dockerd again.
    pub(super) async fn stop_dockerd(&self) -> Result<(), EngineError> {
        let doing = "stopping dockerd";
        let file = self.socket.with_extension("pid");
        let failed = |cause: String| EngineError::InvalidResponse {
            doing,
            what: format!(
                "{}: {cause}; run `systemctl restart docker`",
                file.display()
            ),
        };
        let text = fs::read_to_string(&file).map_err(|error| failed(error.to_string()))?;
        let pid = text.trim().parse().ok().and_then(Pid::from_raw);
        let pid = pid.filter(|pid| is_dockerd(*pid));
        let pid = pid.ok_or_else(|| failed("it names no running dockerd".into()))?;
        let stop = async |signal| {
            kill_process(pid, signal).map_err(|error| failed(error.to_string()))?;
            wait(doing, LONG, async || Ok(!is_dockerd(pid))).await
        };
        match stop(Signal::TERM).await {
            Err(EngineError::Timeout { .. }) => stop(Signal::KILL).await,
            result => result,
        }
    }
}

fn is_dockerd(pid: Pid) -> bool {
    let name = fs::read_to_string(format!("/proc/{}/comm", pid.as_raw_pid()));
    name.is_ok_and(|name| name == "dockerd\n")
}
