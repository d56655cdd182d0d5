//! Moves services with a DRBD 8.4 volume or a virtual IP off a dead or hung host before Swarm marks it down.
//!
//! Every node [probes] the kernel and the dockerd of every peer. Once a majority of the managers agrees that one is
//! silent, the leader changes node labels that those services are constrained by. Swarm then replaces their tasks, and
//! the [standby] replicas take the volumes. A service with no other usable host is [left alone](plan). If the silent
//! host is the leader, an [election] comes first.
//!
//! Neither the volume's lease nor the address's depends on this being right.

mod connections;
mod election;
mod plan;
mod probes;
mod standby;
pub(crate) mod timers;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bollard::models::NodeState;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hive_inventory::follow::EVICTED;
use hive_membership::Action;
use hive_volumes::eviction::{PROBE, Silences, agrees};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::docker::Client;
use crate::logging::notice;
use crate::membership::site::Hive;
use crate::peers::{Answers, IdentityError, Questioner, Questions};
use crate::swarm::{GOSSIP_PORT, MANAGER_PORT, NodeEntry};
use crate::virtual_ips::view::{Service, Stage, SwarmView, Task};
use crate::virtual_ips::{engine::Engine, wish};
use crate::volumes::{Host, is_evicted, locked, short};
use plan::AddressService;
use timers::Timers;

/// Where a manager asks another how long a host has been silent.
const PATH: &str = "/v1/silence";
/// Between two probes of a dockerd that responds.
const DOCKER_INTERVAL: Duration = Duration::from_secs(2);
/// How much longer than its kernel a dockerd may be silent. A busy one then has as long as Swarm's heartbeats allow.
const DOCKER_ALLOWANCE: Duration = Duration::from_secs(10);
/// Shorter silences are not logged.
const NOTABLE: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_millis(250);
/// How long before an eviction a worker leaves a silent manager. There is a new leader by then.
const WORKER_HEAD_START: Duration = Duration::from_secs(1);
const DOCKER_TIMEOUT: Duration = Duration::from_secs(5);
const WITNESS_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a node is not evicted now.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Deferred {
    #[error("this host is not the leader")]
    NotLeader,
    #[error("none of its services with a mirrored volume or virtual IP can run elsewhere")]
    NothingToMove,
    #[error("no majority of the managers has lost it")]
    NoMajority,
    #[error("it has responded")]
    Responded,
    #[error("{0}")]
    Docker(String),
}

struct Evictor {
    host: Arc<Host>,
    peers: Questioner,
    timers: Timers,
    silences: Mutex<Silences>,
    docker_silences: Mutex<Silences>,
    /// Notified after each probe of a kernel.
    probed: Notify,
}

/// Starts watching every peer, and returns the handlers for their requests by path.
pub(crate) fn start(host: &Arc<Host>, hive: &Hive) -> Result<Questions, IdentityError> {
    let evictor = Arc::new(Evictor {
        host: Arc::clone(host),
        peers: Questioner::of(hive)?,
        timers: Timers::read(host.paths()),
        silences: Mutex::default(),
        docker_silences: Mutex::default(),
        probed: Notify::new(),
    });
    for (peer, address) in host
        .access()
        .addresses()
        .filter(|(peer, _)| *peer != host.me())
    {
        tokio::spawn(Arc::clone(&evictor).probe(peer.to_owned(), address));
        tokio::spawn(Arc::clone(&evictor).probe_docker(peer.to_owned(), address));
        tokio::spawn(Arc::clone(&evictor).watch(peer.to_owned(), address));
    }
    let notices = Arc::clone(&evictor).serve_notices();
    let silences: Answers = Arc::new(move |_, body| {
        let peer = serde_json::from_slice::<String>(&body).ok();
        let response = peer.and_then(|peer| serde_json::to_vec(&evictor.silence(&peer)).ok());
        Box::pin(std::future::ready(response))
    });
    Ok([(PATH, silences), (standby::PATH, notices)].into())
}

fn log(peer: &str, step: &str, message: &str) {
    notice!(event = "eviction", %step, node = %peer, "{peer} {message}");
}

impl Evictor {
    fn kernel_silence(&self, peer: &str) -> Duration {
        locked(&self.silences).of(peer)
    }

    fn silence(&self, peer: &str) -> Duration {
        let docker = locked(&self.docker_silences).of(peer);
        (self.kernel_silence(peer)).max(docker.saturating_sub(DOCKER_ALLOWANCE))
    }

    /// Waits until `silence` has lasted for `limit`. Returns false if it ends sooner.
    async fn lasts(&self, silence: impl Fn() -> Duration, limit: Duration) -> bool {
        while !silence().is_zero() && silence() < limit {
            self.probed.notified().await;
        }
        silence() >= limit
    }

    fn is_in_swarm(&self) -> bool {
        self.host.access().is_raft_member() || self.host.access().is_worker()
    }

    async fn probe(self: Arc<Self>, peer: String, address: IpAddr) {
        loop {
            let next = Instant::now() + PROBE;
            if self.is_in_swarm() {
                let has_responded = probes::kernel_responds(address).await;
                locked(&self.silences).record(
                    &peer,
                    has_responded,
                    self.host.access().addresses().count(),
                );
            } else {
                locked(&self.silences).forget(&peer);
            }
            self.probed.notify_waiters();
            sleep_until(next).await;
        }
    }

    async fn probe_docker(self: Arc<Self>, peer: String, address: IpAddr) {
        let hosts = self.host.access().addresses().count();
        let record =
            |has_responded| locked(&self.docker_silences).record(&peer, has_responded, hosts);
        loop {
            if self.is_in_swarm() {
                // A dockerd that is not listening is left to Swarm, since it may be restarting.
                let _ =
                    probes::wait_for_server((address, GOSSIP_PORT).into(), || record(false)).await;
            }
            record(true);
            sleep(DOCKER_INTERVAL).await;
        }
    }

    async fn watch(self: Arc<Self>, peer: String, address: IpAddr) {
        loop {
            while self.silence(&peer) < NOTABLE {
                sleep(PROBE).await;
            }
            let message = match self.kernel_silence(&peer) < NOTABLE {
                true => format!(
                    "has a dockerd that has hung for {:?}",
                    NOTABLE + DOCKER_ALLOWANCE
                ),
                false => format!("has not responded for {NOTABLE:?}"),
            };
            log(&peer, "silent", &message);
            self.host.access().set_silent(&peer, true);
            tokio::join!(
                self.handle_outage(&peer, address),
                self.replace_leader(&peer, address),
                self.drop_replication(&peer),
            );
            while !self.silence(&peer).is_zero() {
                sleep(PROBE).await;
            }
            self.host.access().set_silent(&peer, false);
            connections::reject(address, &[]).await;
            log(&peer, "returned", "responds again");
        }
    }

    async fn handle_outage(&self, peer: &str, address: IpAddr) {
        if self.host.access().is_raft_member() {
            let evict = self.evict_until_down(peer, address);
            tokio::join!(connections::reject(address, &[GOSSIP_PORT]), evict);
            return self.host.end_eviction(peer);
        }
        // A manager's agent uses the local manager, but a worker's picks any.
        connections::reject(address, &[GOSSIP_PORT, MANAGER_PORT]).await;
        let limit = self.timers.eviction - WORKER_HEAD_START;
        if self.lasts(|| self.silence(peer), limit).await {
            connections::close_to_manager(address).await;
        }
    }

    /// DRBD itself needs 5 to 8 s to drop a peer that was busy, and neither replica can write meanwhile.
    async fn drop_replication(&self, peer: &str) {
        let silence = || self.kernel_silence(peer);
        if self.lasts(silence, self.timers.eviction).await {
            self.host.close_replication(peer).await;
        }
    }

    /// Returns when the peer responds or Swarm has marked it down.
    async fn evict_until_down(&self, peer: &str, address: IpAddr) {
        let (mut logged, mut is_closed) = (None, false);
        while self
            .lasts(|| self.silence(peer), self.timers.eviction)
            .await
        {
            self.host.record_absence(peer);
            // Requests fail until the election is over.
            let state = self.host.engine().node_state(peer).await;
            if state.is_ok() && !std::mem::replace(&mut is_closed, true) {
                tokio::spawn(connections::close_to_manager(address));
            }
            let result = match state {
                Ok(None | Some((_, NodeState::DOWN))) => {
                    return log(peer, "down", "is down in the swarm");
                }
                Ok(Some((node, _))) if is_evicted(&node) => {
                    // This host may become the leader.
                    self.host.begin_eviction(peer);
                    self.host.reconcile_labels();
                    Ok(())
                }
                Ok(Some((node, _))) => self.evict(node).await,
                Err(error) => Err(Deferred::Docker(error)),
            };
            match result {
                Ok(()) => sleep(PROBE).await,
                Err(reason) if Some(&reason) == logged.as_ref() => {}
                Err(reason) => {
                    log(peer, "waiting", &format!("is not evicted: {reason}"));
                    logged = Some(reason);
                }
            }
            sleep(RETRY).await;
        }
    }

    async fn evict(&self, node: NodeEntry) -> Result<(), Deferred> {
        let (host, peer) = (&self.host, node.host.as_str());
        let nodes = host.engine().nodes().await.map_err(Deferred::Docker)?;
        if !nodes
            .iter()
            .any(|node| node.leader && node.host == host.me())
        {
            return Err(Deferred::NotLeader);
        }
        let view = Engine::new(host.paths())
            .read_swarm()
            .await
            .map_err(|error| Deferred::Docker(error.to_string()))?;
        let (cluster, addresses) =
            tokio::join!(host.cluster(), self.address_services(&view, &node.id));
        let cluster = cluster.map_err(Deferred::Docker)?;
        let labels = plan::labels(&cluster, peer, &addresses?);
        if labels.is_empty() {
            return Err(Deferred::NothingToMove);
        }
        let (managers, threshold) = (view.managers(), self.timers.eviction);
        if !self.majority_agrees(&managers, peer, threshold).await {
            return Err(Deferred::NoMajority);
        }
        let silence = self.silence(peer);
        if silence < threshold {
            return Err(Deferred::Responded);
        }
        host.begin_eviction(peer);
        let (node, standbys) = (node.id.clone(), plan::standbys(&cluster, peer, &labels));
        let labels = labels
            .into_iter()
            .map(|label| (label, Some(EVICTED.into())))
            .collect();
        host.engine()
            .act(&Action::Label { node, labels })
            .await
            .map_err(Deferred::Docker)?;
        // A shared set needs a new primary.
        host.reconcile_labels();
        let message = format!(
            "has been unreachable for {silence:?}; moving its services with mirrored volumes or virtual IPs"
        );
        log(peer, "evicted", &message);
        self.notify(peer, standbys).await;
        Ok(())
    }

    /// The services that the node's eviction label would stop.
    async fn address_services(
        &self,
        view: &SwarmView,
        node: &str,
    ) -> Result<Vec<AddressService>, Deferred> {
        let (client, mut services) = (Client::new(&self.host.paths().docker), Vec::new());
        for service in with_virtual_ip(view, node) {
            let inspect =
                async |docker: bollard::Docker| docker.inspect_service(&service.id, None).await;
            let inspected = client
                .request("inspecting a service", DOCKER_TIMEOUT, inspect)
                .await;
            let spec = inspected
                .map_err(|error| Deferred::Docker(error.to_string()))?
                .spec
                .unwrap_or_default();
            let is_standby = |task: &Task| {
                let host = task.node.as_deref().and_then(|id| view.node(id));
                task.wanted
                    && task.stage == Stage::Running
                    && host.is_some_and(|host| host.id != node && !host.down)
            };
            // A global service has no constraint on the label.
            if spec.mode.as_ref().is_none_or(|mode| mode.global.is_none()) {
                services.push(AddressService {
                    service: hive_records::placement::service(&spec, |_| true),
                    has_standby: service.tasks.iter().any(is_standby),
                });
            }
        }
        Ok(services)
    }

    /// Whether most `managers`, counting this one, have not reached `peer` for about `threshold`.
    async fn majority_agrees(
        &self,
        managers: &BTreeSet<String>,
        peer: &str,
        threshold: Duration,
    ) -> bool {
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
            agreeing += usize::from(witness.is_some_and(|silence| agrees(silence, threshold)));
        }
        true
    }

    async fn ask(&self, manager: &str, peer: &str) -> Option<Duration> {
        let body = serde_json::to_vec(peer).ok()?;
        let response = self.peers.ask(manager, PATH, body.into());
        serde_json::from_slice(&timeout(WITNESS_TIMEOUT, response).await.ok()?.ok()?).ok()
    }
}

/// The services with a virtual IP and a task on `node`.
fn with_virtual_ip<'a>(view: &'a SwarmView, node: &'a str) -> impl Iterator<Item = &'a Service> {
    let is_there =
        move |task: &Task| task.node.as_deref() == Some(node) && task.stage != Stage::Ended;
    view.services.iter().filter(move |service| {
        service.tasks.iter().any(is_there) && !wish::wishes(&service.labels).addresses.is_empty()
    })
}
