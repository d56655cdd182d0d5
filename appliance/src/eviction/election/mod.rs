//! Starts Raft's election once a majority of the managers finds the leader's kernel silent.
//!
//! Raft's own timer takes 10 to 19 s, and Docker has no setting for it. It still runs, so it covers any failure here.

mod candidacy;
#[cfg(test)]
mod simulation;

use std::net::IpAddr;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tracing::warn;

use super::{Evictor, connections, log};
use crate::swarm::raft::RaftError;
use candidacy::{Candidacy, Step};

const POLL: Duration = Duration::from_millis(100);
/// Raft's own timer has expired by then.
const TIMEOUT: Duration = Duration::from_secs(20);

impl Evictor {
    /// Returns at once unless `peer` is the leader.
    pub(super) async fn replace_leader(&self, peer: &str, address: IpAddr) {
        if !self.host.access().is_raft_member() {
            return;
        }
        match timeout(TIMEOUT, self.elect(peer)).await {
            Ok(Ok(Some(leader))) => {
                log(
                    peer,
                    "replaced",
                    &format!("is replaced by {leader} as the leader"),
                );
                // Without a leader, the agent would retry in vain and back off for up to 8 s.
                connections::close_to_manager(address).await;
            }
            Ok(Err(error)) => warn!("cannot start an election, if {peer} needs one: {error}"),
            Ok(Ok(None)) | Err(_) => {}
        }
    }

    /// Returns the new leader, or `None` if `peer` is not the leader or responds again.
    async fn elect(&self, peer: &str) -> Result<Option<String>, RaftError> {
        let raft = self.host.engine().connect_to_raft().await?;
        let members = raft.members().await?;
        if members.leader.as_deref() != Some(peer) {
            return Ok(None);
        }
        let (managers, threshold) = (&members.managers, self.timers.election);
        let survivors = (managers.iter().map(String::as_str))
            .filter(|host| *host != peer && self.silence(host).is_zero());
        let mut candidacy = Candidacy::new(self.host.me(), peer, survivors, threshold);
        while !self.silence(peer).is_zero() {
            let has_majority = candidacy.is_due(self.kernel_silence(peer))
                && self.majority_agrees(managers, peer, threshold).await;
            let leader = raft.members().await?.leader;
            let silence = self.kernel_silence(peer);
            match candidacy.step(leader.as_deref(), silence, has_majority) {
                Step::Elected => return Ok(leader),
                Step::Campaign => {
                    raft.campaign(&members).await?;
                    let message = format!(
                        "is the leader and has been unreachable for {silence:?}; starting an election"
                    );
                    log(peer, "election", &message);
                }
                Step::Wait => {}
            }
            sleep(POLL).await;
        }
        Ok(None)
    }
}
