//! Polls Docker, the peers and the kernel, each in a task of its own so that none delays another. A failed query is
//! repeated, and never counts towards a quorum proof.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use hive_lease::{Request, Votes};
use hive_links::Links;
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{sleep, timeout};
use tracing::info;

use super::engine::{Engine, Membership};
use super::error::{Error, Result};
use super::observation::{Answer, Containers, Kernel};
use super::peer_api;
use super::processes::Process;
use super::quorum::PeerReply;
use super::view::SwarmView;
use crate::logging::notice;
use crate::peers::{FOLLOW_PATH, Questioner};
use crate::volumes::locked;

/// Between two polls. A proof outlasts two failed ones.
const INTERVAL: Duration = Duration::from_secs(1);
/// The same while no service has a virtual IP or a mark. No proof is needed then, a manager gets events for new
/// services, and each poll costs this host and the leader CPU time.
const IDLE_INTERVAL: Duration = Duration::from_secs(15);
/// The same for a worker, which gets no events for services.
const IDLE_WORKER_INTERVAL: Duration = Duration::from_secs(5);
/// Between two requests to a peer while the swarm does not respond.
const URGENT_INTERVAL: Duration = Duration::from_millis(400);
/// Combines the events of containers that start together.
const MIN_INTERVAL: Duration = Duration::from_millis(200);
/// How long the role of a manager that keeps responding as one is not checked.
const ROLE_LIFETIME: Duration = Duration::from_secs(60);
/// The pause before a stream of events is opened again.
const RETRY: Duration = Duration::from_secs(1);
/// How long a worker waits for its usual manager before it asks the others too.
const HEDGE: Duration = Duration::from_secs(1);
/// A later reply is too old for a proof.
const PEER_TIMEOUT: Duration = Duration::from_secs(4);

/// A new observation.
pub(super) enum Update {
    /// Docker's ID of this node, if it is in a swarm.
    NodeId(Option<String>),
    Swarm(Answer),
    /// The reply of the node with this ID.
    Peer(String, PeerReply),
    Containers(Containers),
    /// The main process of the task with this ID.
    Process(String, Process),
    Kernel(Kernel),
    /// A voter's response to a lease request.
    Votes(String, Request, Votes),
}

/// The time since boot. It includes suspension, so that a proof has expired when a machine resumes.
pub fn now() -> Duration {
    let time = clock_gettime(ClockId::Boottime);
    Duration::new(
        u64::try_from(time.tv_sec).unwrap_or_default(),
        u32::try_from(time.tv_nsec).unwrap_or_default(),
    )
}

/// Separate connections to the peers, because a query about the swarm blocks during an election.
pub struct Peers {
    pub proofs: Questioner,
    pub swarm: Questioner,
    pub leases: Questioner,
    /// The full name of this host.
    pub me: String,
}

/// The state that the observers and the main loop share. Each `Notify` requests a poll at once.
#[derive(Debug, Default)]
pub struct Shared {
    /// Whether no service has a virtual IP or a mark.
    pub is_idle: watch::Sender<bool>,
    pub swarm: Notify,
    pub containers: Notify,
    pub kernel: Notify,
    /// Requests the swarm's state from the peers, because the local Docker has failed to provide it.
    relay: Notify,
    /// Whether the last query about the swarm failed, so that the proof depends on the peers' views.
    is_swarm_silent: AtomicBool,
    pub node_id: Mutex<Option<String>>,
    /// The IDs of the tasks that may get an address, and whose process is not known yet.
    pub unknown_tasks: Mutex<BTreeSet<String>>,
}

impl Shared {
    /// Waits until the next poll is due or `trigger` requests one. Returns whether it was requested.
    async fn pause(&self, trigger: &Notify, idle_interval: Duration) -> bool {
        let mut idle = self.is_idle.subscribe();
        let is_idle = *idle.borrow_and_update();
        sleep(MIN_INTERVAL).await;
        tokio::select! {
            () = sleep(if is_idle { idle_interval } else { INTERVAL }) => false,
            () = trigger.notified() => true,
            _ = idle.wait_for(|is_idle| !is_idle), if is_idle => false,
        }
    }
}

/// Starts all observers. They end with the runtime.
pub(super) fn start(
    engine: &Engine,
    links: Links,
    peers: Option<Arc<Peers>>,
    shared: &Arc<Shared>,
    updates: &mpsc::Sender<Update>,
) {
    let observer = Observer {
        engine: engine.clone(),
        links,
        peers,
        shared: Arc::clone(shared),
        updates: updates.clone(),
    };
    tokio::spawn(observer.clone().poll_swarm());
    tokio::spawn(observer.clone().poll_containers());
    tokio::spawn(observer.clone().poll_kernel());
    tokio::spawn(observer.clone().watch_kernel());
    tokio::spawn(observer.clone().watch_docker());
    if let Some(peers) = &observer.peers {
        tokio::spawn(observer.clone().relay_swarm(Arc::clone(peers)));
        for peer in peers.proofs.hives() {
            tokio::spawn(observer.clone().poll_peer(Arc::clone(peers), peer.clone()));
        }
    }
}

/// Logs the first failure of a series, and its end.
#[derive(Default)]
struct FailureLog(Option<Error>);

impl FailureLog {
    fn record(&mut self, result: Result<()>) {
        match (&self.0, &result) {
            (None, Err(error)) => notice!("{error}"),
            (Some(error), Ok(())) => info!("resolved: {error}"),
            _ => {}
        }
        self.0 = result.err();
    }
}

/// What one query about the swarm keeps for the next.
#[derive(Debug, Default)]
struct SwarmSource {
    /// The manager that responded last.
    relay: Option<String>,
    /// This manager's node ID, and when Docker reported its role.
    manager: Option<(String, Duration)>,
}

#[derive(Clone)]
struct Observer {
    engine: Engine,
    links: Links,
    peers: Option<Arc<Peers>>,
    shared: Arc<Shared>,
    updates: mpsc::Sender<Update>,
}

impl Observer {
    async fn send(&self, update: Update) {
        // The receiver is gone only when the daemon exits.
        let _ = self.updates.send(update).await;
    }

    async fn poll_swarm(self) {
        let (mut log, mut source) = (FailureLog::default(), SwarmSource::default());
        let mut was_requested = false;
        loop {
            let result = self.query_swarm(&mut source).await;
            if matches!(result, Err(Error::Docker(_) | Error::Ping(_))) {
                self.shared.relay.notify_one();
            }
            self.shared
                .is_swarm_silent
                .store(result.is_err(), Ordering::Relaxed);
            log.record(result);
            let idle_interval = match source.manager {
                Some(_) => IDLE_INTERVAL,
                None => IDLE_WORKER_INTERVAL,
            };
            // Docker's event for a healthy container precedes its task's new state, for which there is no event.
            if std::mem::take(&mut was_requested) && !*self.shared.is_idle.borrow() {
                sleep(MIN_INTERVAL).await;
            } else {
                was_requested = self.shared.pause(&self.shared.swarm, idle_interval).await;
            }
        }
    }

    async fn query_swarm(&self, source: &mut SwarmSource) -> Result<()> {
        let start = now();
        let (membership, reported) = match source.manager.take() {
            Some((node, reported)) if start < reported + ROLE_LIFETIME => {
                (Membership::Manager(node), reported)
            }
            _ => (self.engine.read_membership().await?, start),
        };
        let node = match &membership {
            Membership::None => None,
            Membership::Worker(node) | Membership::Manager(node) => Some(node.clone()),
        };
        locked(&self.shared.node_id).clone_from(&node);
        self.send(Update::NodeId(node)).await;
        let asked = now();
        let (asked, view) = match membership {
            Membership::None => return Ok(()),
            Membership::Manager(node) => {
                let view = self.engine.read_swarm().await?;
                source.manager = Some((node, reported));
                (asked, view)
            }
            Membership::Worker(node) => self.query_managers(&node, &mut source.relay).await?,
        };
        let answer = Answer {
            asked,
            came: now(),
            view: Arc::new(view),
        };
        self.send(Update::Swarm(answer)).await;
        Ok(())
    }

    /// Reads the swarm through the manager that responded last. If that one is slow or fails, any other may respond.
    async fn query_managers(
        &self,
        node: &str,
        relay: &mut Option<String>,
    ) -> Result<(Duration, SwarmView)> {
        let peers = &self.peers.as_ref().ok_or(Error::NoCertificate)?.swarm;
        let first = relay.take();
        let query = async |peer: &String| {
            if first.as_ref().is_some_and(|first| first != peer) {
                sleep(HEDGE).await;
            }
            let asked = now();
            let response = request(peers, peer, Some(node.to_owned()), true).await?;
            let view = response.view.ok_or(Error::NoManager)?;
            Ok::<_, Error>((peer.clone(), asked, view))
        };
        let queries = Vec::from_iter(peers.hives().map(|peer| Box::pin(query(peer))));
        if queries.is_empty() {
            return Err(Error::NoManager);
        }
        let response = select_ok(queries).await.map(|(response, _)| response);
        let (peer, asked, view) = response.map_err(|_| Error::NoManager)?;
        *relay = Some(peer);
        Ok((asked, view))
    }

    /// Reads the swarm through whichever manager responds first. Only failed polls cause this, which bounds its load.
    async fn relay_swarm(self, peers: Arc<Peers>) {
        loop {
            self.shared.relay.notified().await;
            let (node, asked) = (locked(&self.shared.node_id).clone(), now());
            let query = async |peer: &str| {
                let response = request(&peers.swarm, peer, node.clone(), true).await?;
                response.view.ok_or(Error::NoManager)
            };
            let queries = Vec::from_iter(peers.swarm.hives().map(|peer| Box::pin(query(peer))));
            if node.is_none() || queries.is_empty() {
                continue;
            }
            if let Ok(view) = select_ok(queries).await.map(|(view, _)| Arc::new(view)) {
                let came = now();
                self.send(Update::Swarm(Answer { asked, came, view })).await;
            }
        }
    }

    /// Collects a peer's part of the quorum proof.
    async fn poll_peer(self, peers: Arc<Peers>, peer: String) {
        let mut log = FailureLog::default();
        loop {
            let result = self.query_peer(&peers.proofs, &peer).await;
            // A peer's view is up to 3 s old when it arrives, which leaves little of the proof for a slow reply.
            let is_urgent = result.is_ok()
                && self.shared.is_swarm_silent.load(Ordering::Relaxed)
                && !*self.shared.is_idle.borrow();
            log.record(result);
            match is_urgent {
                true => sleep(URGENT_INTERVAL).await,
                false => _ = self.shared.pause(&Notify::new(), IDLE_INTERVAL).await,
            }
        }
    }

    async fn query_peer(&self, peers: &Questioner, peer: &str) -> Result<()> {
        let me = locked(&self.shared.node_id).clone();
        let asked = now();
        let response = request(peers, peer, me, false).await?;
        let age = response.tried.map(Duration::from_millis);
        // Counted from the request, the time errs on the early side.
        let checked = age.and_then(|age| asked.checked_sub(age));
        let last = checked.zip(response.view.map(Arc::new));
        if let Some(node) = response.node {
            self.send(Update::Peer(node, PeerReply { asked, last }))
                .await;
        }
        Ok(())
    }

    async fn poll_containers(self) {
        let mut log = FailureLog::default();
        loop {
            log.record(self.query_containers().await);
            (self.shared)
                .pause(&self.shared.containers, IDLE_INTERVAL)
                .await;
        }
    }

    async fn query_containers(&self) -> Result<()> {
        let asked = now();
        let (mut ids, mut running) = (BTreeMap::new(), BTreeMap::new());
        for (task, (id, container)) in self.engine.read_containers().await? {
            ids.insert(task.clone(), id);
            running.insert(task, container);
        }
        self.send(Update::Containers(Containers { asked, running }))
            .await;
        let unknown = locked(&self.shared.unknown_tasks).clone();
        ids.retain(|task, _| unknown.contains(task));
        let find = async |(task, id): (String, String)| {
            Some((task, Process::find(self.engine.read_pid(&id).await?)?))
        };
        for (task, process) in join_all(ids.into_iter().map(find))
            .await
            .into_iter()
            .flatten()
        {
            self.send(Update::Process(task, process)).await;
        }
        Ok(())
    }

    async fn poll_kernel(self) {
        let mut log = FailureLog::default();
        loop {
            log.record(self.query_kernel().await);
            self.shared.pause(&self.shared.kernel, IDLE_INTERVAL).await;
        }
    }

    async fn query_kernel(&self) -> Result<()> {
        let asked = now();
        let interfaces = self.links.interfaces().await?;
        self.send(Update::Kernel(Kernel { asked, interfaces }))
            .await;
        Ok(())
    }

    /// Requests a poll when an interface or address changes.
    async fn watch_kernel(self) {
        let mut log = FailureLog::default();
        loop {
            let ended = async {
                let mut changes = self.links.watch().await?;
                loop {
                    changes.next().await?;
                    self.shared.kernel.notify_one();
                }
            };
            log.record(ended.await);
            self.shared.kernel.notify_one();
            sleep(RETRY).await;
        }
    }

    /// Requests polls on Docker's events, and when events may have been lost.
    async fn watch_docker(self) {
        let mut log = FailureLog::default();
        let poll_now = || {
            self.shared.swarm.notify_one();
            self.shared.containers.notify_one();
        };
        loop {
            poll_now();
            log.record(self.engine.watch_events(poll_now).await);
            sleep(RETRY).await;
        }
    }
}

async fn request(
    peers: &Questioner,
    peer: &str,
    node: Option<String>,
    fresh: bool,
) -> Result<peer_api::Answer> {
    let body = peer_api::Question::to_json(node, fresh);
    let response = timeout(PEER_TIMEOUT, peers.request(peer, FOLLOW_PATH, body)).await;
    let peer = peer.to_owned();
    match response {
        Err(_) => Err(Error::PeerTimeout { peer }),
        Ok(Err(source)) => Err(Error::Peer { peer, source }),
        Ok(Ok(body)) => peer_api::Answer::from_json(&body)
            .map_err(|reason| Error::InvalidResponse { peer, reason }),
    }
}
