//! Moves services with a DRBD 8.4 volume or a virtual IP off a dead host before Swarm marks it down.
//!
//! Every manager probes the kernel of every peer. Once a majority agrees that one is silent, the leader changes node
//! labels that those services are constrained by. Swarm then replaces their tasks, and the other replica may take the
//! volume. Neither the volume's lease nor the address's depends on this decision being right.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bollard::models::NodeState;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hive_inventory::disk::HIVED_PORT;
use hive_inventory::follow::{EVICTED, EVICTION_LABEL};
use hive_membership::Action;
use hive_volumes::Module;
use hive_volumes::record::document::CONFIG_PREFIX;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::access::short;
use super::gossip;
use super::host::{Host, locked};
use crate::failover::Timers;
use crate::follow::view::{Stage, SwarmView};
use crate::follow::{engine::Engine, voter, wish};
use crate::member::site::Hive;
use crate::peers::{Answers, Questioner};
use crate::swarm::NodeEntry;

/// Where the leader asks a manager how long a host has been silent.
pub(crate) const PATH: &str = "/v1/silence";
/// The interval and the timeout of a probe. Silence is counted in probes, so a pause of this host adds none.
const PROBE: Duration = Duration::from_millis(500);
/// Open in the firewall and unused, so the kernel refuses a probe without waking a process or filling its backlog.
const CLOSED_PORT: u16 = 7999;
/// How long [`CLOSED_PORT`] may take before `hived`'s port is tried too.
const SECOND_PROBE: Duration = Duration::from_millis(100);
/// Shorter silences are not logged.
const NOTABLE: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_millis(250);
const WITNESS_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether the leader has evicted the node. A leader of any release resets the labels.
pub(super) fn is_evicted(node: &NodeEntry) -> bool {
    let mut labels = node.labels.iter();
    labels.any(|(name, value)| name.starts_with(CONFIG_PREFIX) && value == EVICTED)
}

/// How long each peer that has responded before has been silent.
#[derive(Debug, Default)]
struct Silences(BTreeMap<String, Duration>);

impl Silences {
    fn record(&mut self, peer: &str, has_responded: bool, hosts: usize) {
        if has_responded {
            self.0.insert(peer.to_owned(), Duration::ZERO);
        } else if let Some(silence) = self.0.get_mut(peer) {
            *silence += PROBE;
        }
        // After a network outage hosts return at different times, so its length counts against none of them.
        let silent = self.0.values().filter(|silence| !silence.is_zero()).count();
        if silent > 1 && 2 * silent >= hosts {
            for silence in self.0.values_mut() {
                *silence = PROBE.min(*silence);
            }
        }
    }
}

/// What another manager says about a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Witness {
    Silence(Duration),
    OlderRelease,
}

impl Witness {
    /// Its probes may lag behind this host's. An older release has none, and only gets a say within Swarm's own timeout.
    fn agrees(self, own: Duration, timers: Timers) -> bool {
        match self {
            Self::Silence(silence) => silence + 2 * PROBE >= timers.eviction,
            Self::OlderRelease => own >= Timers::SLOW.eviction,
        }
    }
}

struct Evictor {
    host: Arc<Host>,
    peers: Questioner,
    timers: Timers,
    silences: Mutex<Silences>,
}

/// Starts watching every peer, and returns the handler of [`PATH`].
pub(crate) fn start(host: &Arc<Host>, hive: &Hive) -> Result<Answers, String> {
    let (me, clock) = (&hive.config.me, crate::calendar::now);
    let peers = Questioner::new(me, &hive.hives, &hive.identity, HIVED_PORT, clock)?;
    let evictor = Arc::new(Evictor {
        host: Arc::clone(host),
        peers,
        timers: Timers::read(&host.paths),
        silences: Mutex::default(),
    });
    for (peer, address) in host.addresses.iter().filter(|(peer, _)| *peer != host.me()) {
        tokio::spawn(Arc::clone(&evictor).probe(peer.clone(), *address));
        tokio::spawn(Arc::clone(&evictor).watch(peer.clone(), *address));
    }
    Ok(Arc::new(move |_, body| {
        let peer = serde_json::from_slice::<String>(&body).ok();
        let response = peer.and_then(|peer| serde_json::to_vec(&evictor.silence(&peer)).ok());
        Box::pin(std::future::ready(response))
    }))
}

fn log(peer: &str, step: &str, message: &str) {
    eprintln!("<5>hived: {peer} {message} EVENT=eviction STEP={step} NODE={peer}");
}

impl Evictor {
    fn silence(&self, peer: &str) -> Duration {
        let silences = locked(&self.silences);
        silences.0.get(peer).copied().unwrap_or_default()
    }

    async fn probe(self: Arc<Self>, peer: String, address: IpAddr) {
        loop {
            let next = Instant::now() + PROBE;
            if self.host.access().is_raft_member() {
                let has_responded = kernel_responds(address).await;
                locked(&self.silences).record(&peer, has_responded, self.host.addresses.len());
            } else {
                locked(&self.silences).0.remove(&peer);
            }
            sleep_until(next).await;
        }
    }

    async fn watch(self: Arc<Self>, peer: String, address: IpAddr) {
        loop {
            while self.silence(&peer) < NOTABLE {
                sleep(PROBE).await;
            }
            log(
                &peer,
                "silent",
                &format!("has not responded for {NOTABLE:?}"),
            );
            tokio::join!(gossip::set_silent(address, true), self.handle_outage(&peer));
            self.host.labels.resume(&peer);
            self.host.nudge.notify_one();
            while !self.silence(&peer).is_zero() {
                sleep(PROBE).await;
            }
            gossip::set_silent(address, false).await;
            log(&peer, "returned", "responds again");
        }
    }

    /// Returns when the peer responds or Swarm has marked it down.
    async fn handle_outage(&self, peer: &str) {
        let mut logged = String::new();
        while !self.silence(peer).is_zero() {
            if self.silence(peer) >= self.timers.eviction {
                // Requests fail until the election is over.
                let result = match self.host.engine.node_state(peer).await {
                    Ok(None | Some((_, NodeState::DOWN))) => {
                        return log(peer, "down", "is down in the swarm");
                    }
                    Ok(Some((node, _))) if is_evicted(&node) => {
                        // This host may become the leader.
                        self.host.labels.suspend(peer);
                        Ok(())
                    }
                    Ok(Some((node, _))) => self.evict(node).await,
                    Err(error) => Err(error),
                };
                match result {
                    Ok(()) => sleep(PROBE).await,
                    Err(reason) if reason == logged => {}
                    Err(reason) => {
                        log(peer, "waiting", &format!("is not evicted: {reason}"));
                        logged = reason;
                    }
                }
            }
            sleep(RETRY).await;
        }
    }

    /// Fails with the reason why the node is not evicted now.
    async fn evict(&self, node: NodeEntry) -> Result<(), String> {
        let (host, peer) = (&self.host, node.host.as_str());
        let nodes = host.engine.nodes().await?;
        if !nodes
            .iter()
            .any(|node| node.leader && node.host == host.me())
        {
            return Err("this host is not the leader".into());
        }
        let view = Engine::new(&host.paths).view().await?;
        let mut labels = volume_labels(host, peer);
        if has_virtual_ip(&view, &node.id) {
            if voter::sees_older_release(&host.paths) {
                return Err("it may hold a virtual IP, and an older release relies on Swarm's timing for those".into());
            }
            labels.insert(EVICTION_LABEL.into(), Some(EVICTED.into()));
        }
        if labels.is_empty() {
            return Err("it has no mirrored volume or virtual IP".into());
        }
        if !self.majority_agrees(&view, peer).await {
            return Err("no majority of the managers has lost it".into());
        }
        let silence = self.silence(peer);
        if silence < self.timers.eviction {
            return Err("it has responded".into());
        }
        host.labels.suspend(peer);
        let node = node.id.clone();
        host.engine.act(&Action::Label { node, labels }).await?;
        let message = format!(
            "has been unreachable for {silence:?}; moving its services with mirrored volumes or virtual IPs"
        );
        log(peer, "evicted", &message);
        Ok(())
    }

    async fn majority_agrees(&self, view: &SwarmView, peer: &str) -> bool {
        let managers = view.managers();
        let witnesses = self.peers.hives();
        let mut witnesses: FuturesUnordered<_> = witnesses
            .filter(|name| managers.contains(short(name)) && short(name) != peer)
            .map(|name| self.ask(name, peer))
            .collect();
        let mut agreeing = 1;
        while 2 * agreeing <= managers.len() {
            let Some(witness) = witnesses.next().await else {
                return false;
            };
            let agrees = |witness: Witness| witness.agrees(self.silence(peer), self.timers);
            agreeing += usize::from(witness.is_some_and(agrees));
        }
        true
    }

    async fn ask(&self, manager: &str, peer: &str) -> Option<Witness> {
        let body = serde_json::to_vec(peer).ok()?;
        let response = self.peers.ask_if_supported(manager, PATH, body.into());
        match timeout(WITNESS_TIMEOUT, response).await.ok()?.ok()? {
            Some(body) => serde_json::from_slice(&body).ok().map(Witness::Silence),
            None => Some(Witness::OlderRelease),
        }
    }
}

/// A kernel accepts or refuses connections however busy its processes are. Local errors prove nothing.
async fn kernel_responds(address: IpAddr) -> bool {
    let probe = async |port: u16, delay: Duration| {
        if !delay.is_zero() {
            sleep(delay).await;
        }
        match TcpStream::connect((address, port)).await {
            Err(error) if error.kind() == ErrorKind::HostUnreachable => {
                std::future::pending().await
            }
            _ => true,
        }
    };
    tokio::select! {
        biased;
        responds = probe(CLOSED_PORT, Duration::ZERO) => responds,
        responds = probe(HIVED_PORT, SECOND_PROBE) => responds,
        () = sleep(PROBE) => false,
    }
}

fn has_virtual_ip(view: &SwarmView, node: &str) -> bool {
    view.services
        .iter()
        .filter(|service| !wish::wishes(&service.labels).addresses.is_empty())
        .flat_map(|service| &service.tasks)
        .any(|task| task.node.as_deref() == Some(node) && task.stage != Stage::Ended)
}

fn volume_labels(host: &Host, peer: &str) -> BTreeMap<String, Option<String>> {
    let latest = host.latest();
    let records = latest.records.volumes.values();
    records
        .filter(|record| {
            record.identity.module == Module::Drbd84 && record.state.part(peer).is_some()
        })
        .map(|record| {
            (
                format!("{CONFIG_PREFIX}{}", record.identity.name),
                Some(EVICTED.into()),
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_counts_only_for_a_known_peer_while_most_hosts_respond() {
        let mut silences = Silences::default();
        let mut rounds = |count, a, b| {
            for _ in 0..count {
                silences.record("a", a, 3);
                silences.record("b", b, 3);
            }
            silences.0.get("a").copied()
        };
        assert_eq!(rounds(20, false, true), None);
        assert_eq!(rounds(1, true, true), Some(Duration::ZERO));
        assert_eq!(rounds(20, false, false), Some(PROBE));
        assert_eq!(rounds(4, false, true), Some(4 * PROBE));
        assert_eq!(rounds(1, true, true), Some(Duration::ZERO));
    }

    #[test]
    fn a_manager_that_still_reaches_the_host_does_not_agree() {
        let (timers, long) = (Timers::SLOW, Duration::from_secs(60));
        assert!(!Witness::Silence(Duration::ZERO).agrees(long, timers));
        assert!(Witness::Silence(timers.eviction - PROBE).agrees(long, timers));
        assert!(!Witness::OlderRelease.agrees(Duration::from_secs(5), timers));
        assert!(Witness::OlderRelease.agrees(long, timers));
        assert!(EVICTION_LABEL.starts_with(CONFIG_PREFIX));
    }
}
