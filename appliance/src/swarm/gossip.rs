//! Restarts dockerd if it stays outside the gossip of the overlay networks.
//!
//! The leader rotates the gossip key every 12 hours. A running dockerd that misses two rotations installs only the
//! newest key, and lacks the one in use until the next rotation. Its node is ready meanwhile, but neither finds the
//! tasks of other nodes nor is found by them. A new dockerd gets all keys.
//!
//! dockerd can also lose its [network agent](super::network_agent) whenever it replaces its swarm node, as when it is
//! unlocked. Its node is ready then too, but rejects every task that has an overlay network.

use std::fs;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use hive_inventory::node::{PeerStatus, SwarmRole};
use jiff::Timestamp;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tracing::warn;

use super::{Engine, EngineError, GOSSIP_PORT};
use crate::membership::View;
use crate::paths::Paths;

/// Below `/run`: exists while the host must get no traffic from a load balancer.
pub(crate) const ISOLATED: &str = "hive/overlays-isolated";
/// The shortest absence that can span two rotations, less a margin for noticing it.
const LONG_ABSENCE_SECONDS: i64 = 12 * 3600 - 600;
/// Docker tries to rejoin the gossip once a minute.
const REJOIN: Duration = Duration::from_secs(150);
/// A working network agent opens the gossip port as soon as the node has a session with a manager.
const AGENT_START: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_secs(10);
const FAST_POLL: Duration = Duration::from_millis(500);
const REQUEST: Duration = Duration::from_secs(5);

/// One observation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Gossip {
    /// The node has no contact with a leader, or Docker does not respond.
    Away,
    /// It has not joined the ingress network yet.
    Joining,
    /// Nothing listens on its gossip port, although it follows a leader.
    NoAgent,
    /// It has gossip peers, or nothing shows that it should.
    Fine,
    /// It has none, although it follows a leader and reaches another node's gossip port.
    Isolated {
        /// When the swarm's settings or keys last changed, in Unix time. Only managers know.
        swarm_changed: Option<i64>,
    },
}

/// Decides when to restart. No I/O.
#[derive(Debug, Default)]
struct Policy {
    /// The Unix time of the last [`Gossip::Fine`].
    last_fine: Option<i64>,
    isolated_since: Option<Instant>,
    /// One restart per isolation: if it does not help, more would only disturb the tasks.
    has_restarted: bool,
}

impl Policy {
    /// Since when the node has been away, if that is long enough to miss two rotations.
    fn long_absence(&self, time: i64) -> Option<i64> {
        self.last_fine
            .filter(|last| time - last >= LONG_ABSENCE_SECONDS)
    }

    /// Returns whether to restart dockerd now.
    fn observe(&mut self, gossip: Gossip, time: i64, now: Instant) -> bool {
        let limit = match gossip {
            Gossip::Away | Gossip::Joining => {
                self.isolated_since = None;
                return false;
            }
            Gossip::Fine => {
                *self = Self {
                    last_fine: Some(time),
                    ..Self::default()
                };
                return false;
            }
            Gossip::NoAgent => AGENT_START,
            Gossip::Isolated { swarm_changed } => {
                // A swarm without a leader rotates no keys, and the node's tasks may have been serving all along.
                let times = self.long_absence(time).zip(swarm_changed);
                let has_missed_keys = times.is_some_and(|(left, changed)| changed > left);
                match has_missed_keys {
                    true => Duration::ZERO,
                    false => REJOIN,
                }
            }
        };
        let is_due = now - *self.isolated_since.get_or_insert(now) >= limit && !self.has_restarted;
        self.has_restarted |= is_due;
        is_due
    }

    /// Why the host is not ready.
    fn obstacle(&self, gossip: Gossip, time: i64) -> Option<&'static str> {
        if self.has_restarted {
            Some(
                "its overlay networks have no contact with the other nodes, so Docker was restarted; if this lasts, \
                 check that 7946/tcp and 7946/udp are open between the hosts, and see `journalctl -u docker`",
            )
        } else {
            self.long_absence(time).filter(|_| gossip != Gossip::Joining).map(|_| "its overlay networks have had no contact with the other nodes for 12 hours")
        }
    }
}

impl Engine {
    async fn gossip(&self, view: &View) -> Result<Gossip, EngineError> {
        let is_manager = |peer: &PeerStatus| peer.heard && peer.role == Some(SwarmRole::Manager);
        let Some(swarm) = view.swarm.as_ref().filter(|swarm| match swarm.role {
            SwarmRole::Manager => swarm.quorum == Some(true),
            role => role == SwarmRole::Worker && view.peers.iter().any(is_manager),
        }) else {
            return Ok(Gossip::Away);
        };
        let (docker, doing) = (self.connect()?, "checking the overlay networks");
        let networks = self
            .bounded(doing, REQUEST, docker.list_networks(None))
            .await?;
        let ingress = networks.into_iter().find(|it| it.ingress == Some(true));
        let Some(id) = ingress.and_then(|network| network.id) else {
            // A worker lists only the networks that it has joined.
            return Ok(self.unless_agent_is_missing(Gossip::Fine).await);
        };
        let ingress = self
            .bounded(doing, REQUEST, docker.inspect_network(&id, None))
            .await?;
        // The list includes this node. It is empty until the node has joined the network.
        match ingress.peers.unwrap_or_default().len() {
            0 => return Ok(self.unless_agent_is_missing(Gossip::Joining).await),
            1 => {}
            _ => return Ok(Gossip::Fine),
        }
        let mut swarm_changed = None;
        if let Some(node) = swarm
            .node
            .as_ref()
            .filter(|_| swarm.role == SwarmRole::Manager)
        {
            let node = self
                .bounded(doing, REQUEST, docker.inspect_node(node))
                .await?;
            // The leader has the current keys.
            if node.manager_status.and_then(|it| it.leader) == Some(true) {
                return Ok(Gossip::Fine);
            }
            let cluster = self.bounded(doing, REQUEST, docker.inspect_swarm()).await?;
            let time = cluster.updated_at.and_then(|it| it.parse().ok());
            swarm_changed = time.map(Timestamp::as_second);
        }
        let others = self.hives.values().filter(|address| **address != self.own);
        Ok(
            match join_all(others.map(accepts_gossip)).await.contains(&true) {
                true => Gossip::Isolated { swarm_changed },
                false => Gossip::Fine,
            },
        )
    }

    /// Only a refused connection counts, since a busy host may be slow to accept one.
    async fn unless_agent_is_missing(&self, gossip: Gossip) -> Gossip {
        match timeout(REQUEST, TcpStream::connect((self.own, GOSSIP_PORT))).await {
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Gossip::NoAgent,
            _ => gossip,
        }
    }
}

async fn accepts_gossip(address: &IpAddr) -> bool {
    let connection = TcpStream::connect((*address, GOSSIP_PORT));
    matches!(timeout(Duration::from_secs(1), connection).await, Ok(Ok(_)))
}

/// Watches the gossip, and publishes why the host is not ready.
pub(crate) async fn run(
    engine: Engine,
    paths: Paths,
    mut views: watch::Receiver<View>,
    obstacle: watch::Sender<Option<&'static str>>,
) {
    let (mut policy, marker) = (Policy::default(), paths.run(ISOLATED));
    loop {
        let view = views.borrow_and_update().clone();
        let gossip = engine.gossip(&view).await.unwrap_or(Gossip::Away);
        let time = Timestamp::now().as_second();
        let restarts = policy.observe(gossip, time, Instant::now());
        let reason = policy.obstacle(gossip, time);
        obstacle.send_replace(reason);
        // A node without a leader keeps its traffic: its tasks may be all that is left.
        drop(match reason {
            Some(_) if gossip != Gossip::Away => fs::write(&marker, ""),
            Some(_) => Ok(()),
            None => fs::remove_file(&marker),
        });
        if restarts {
            warn!(
                "restarting dockerd, because its overlay networks have no contact with the other nodes"
            );
            if let Err(error) = engine.stop_dockerd().await {
                warn!("{error}");
            }
        }
        let pause = match policy.long_absence(time) {
            Some(_) if !policy.has_restarted => FAST_POLL,
            _ => POLL,
        };
        // The view changes with each response of a peer, so only a change of the node's own state ends the pause.
        let has_changed = |new: &View| new.swarm != view.swarm;
        if let Ok(Err(_)) = timeout(pause, views.wait_for(has_changed)).await {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 3600;

    /// The seconds at which these observations cause a restart, and whether the host is ready after the last.
    fn run(observations: &[(u64, Gossip)]) -> (Vec<u64>, bool) {
        let (mut policy, start) = (Policy::default(), Instant::now());
        let (mut restarts, mut is_ready) = (Vec::new(), true);
        for &(second, gossip) in [(0, Gossip::Fine)].iter().chain(observations) {
            let (time, now) = (second.cast_signed(), start + Duration::from_secs(second));
            restarts.extend(policy.observe(gossip, time, now).then_some(second));
            is_ready = policy.obstacle(gossip, time).is_none();
        }
        (restarts, is_ready)
    }

    fn isolated(swarm_changed: Option<i64>) -> Gossip {
        Gossip::Isolated { swarm_changed }
    }

    #[test]
    fn a_manager_that_missed_keys_restarts_at_once_and_only_once() {
        let missed = isolated(Some(80_000));
        let mut seen = vec![(60, Gossip::Away), (DAY, missed), (DAY + 9, Gossip::Away)];
        seen.extend([(DAY + 20, missed), (2 * DAY, missed)]);
        assert_eq!(run(&seen), (vec![DAY], false));
        seen.push((2 * DAY + 1, Gossip::Fine));
        assert_eq!(run(&seen), (vec![DAY], true));
    }

    #[test]
    fn a_network_agent_that_stays_missing_causes_one_restart() {
        let missing = |second| (second, Gossip::NoAgent);
        let starting = [missing(10), missing(69), (70, Gossip::Joining), missing(80)];
        assert_eq!(run(&starting), (vec![], true));
        let mut seen = vec![missing(10), missing(70), (80, Gossip::Away)];
        seen.extend([missing(90), missing(900)]);
        assert_eq!(run(&seen), (vec![70], false));
        seen.push((910, Gossip::Fine));
        assert_eq!(run(&seen), (vec![70], true));
    }

    #[test]
    fn docker_gets_time_to_rejoin_unless_keys_were_missed() {
        // After a short partition, after a day without any leader, and as a worker.
        for (back, gossip) in [
            (600, isolated(Some(300))),
            (DAY, isolated(Some(-9))),
            (DAY, isolated(None)),
        ] {
            let waiting = [(back, gossip), (back + 149, gossip)];
            assert_eq!(run(&waiting), (vec![], back < DAY));
            let then = |last| run(&[waiting[0], waiting[1], (back + 150, last)]);
            assert_eq!(then(Gossip::Fine), (vec![], true));
            assert_eq!(then(gossip), (vec![back + 150], false));
        }
    }
}
