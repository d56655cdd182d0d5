//! The main loop: receive observations, decide, dispatch the changes, and report.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hive_inventory::follow::{Complaint, FOLLOW_VERSION, FollowReport, MARK_COMPANION};
use hive_lease::Candidate;
use hive_links::{Links, ports};
use tokio::runtime;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tracing::{info, warn};

use super::address::Moment;
use super::cache::{self, Cache};
use super::decide::{Decision, Follower, Forwarding};
use super::engine::Engine;
use super::error::{Error, Result};
use super::leases::{LeaseDecision, Leases, Permit};
use super::marks::Relabel;
use super::observation::Observation;
use super::observers::{self, Peers, Shared, Update, now};
use super::processes::{self, Processes};
use super::report::{self, Reporter};
use super::view::SwarmView;
use super::workers::{self, Workers};
use super::{voter, votes};
use crate::eviction::timers::Timers;
use crate::logging::{self, notice};
use crate::membership::site::{Place, place};
use crate::paths::Paths;
use crate::peers::Questioner;
use crate::status::observe;
use crate::volumes::locked;
use crate::{calendar, notify};

/// The longest time between two decisions. Each one resets systemd's watchdog.
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The capacity of the channels to the loop.
const QUEUE: usize = 64;
/// Below `/run`: the [`Candidate`].
const LEASES: &str = "hive/leases.json";

/// The ID of a node, and the result of changing its labels.
type Relabelled = (String, Result<()>);

/// Runs until the process is ended. Addresses then stay until their leases end, so a restart keeps them.
pub fn run(paths: Paths) -> Result<(), String> {
    Ok(block_on(async {
        Daemon::start(&paths).await?.run().await
    })?)
}

/// Removes all virtual IPs and their rules from this host.
pub fn release() -> Result<(), String> {
    Ok(block_on(release_all())?)
}

async fn release_all() -> Result<()> {
    let links = Links::open().await?;
    let mut errors = Vec::new();
    for interface in links.interfaces().await? {
        for address in interface.addresses.iter().filter(|address| address.ours) {
            match links.remove(interface.index, address.ip).await {
                Ok(_) => info!("{} is off {} now", address.ip, interface.name),
                Err(error) => errors.push(error.into()),
            }
        }
    }
    errors.extend(ports::reconcile(&[]).await.err().map(Error::from));
    match errors.is_empty() {
        true => Ok(()),
        false => Err(Error::Several(errors)),
    }
}

fn block_on(work: impl Future<Output = Result<()>>) -> Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(Error::Runtime)?.block_on(work)
}

/// The channels from the background tasks.
struct Inputs {
    updates: mpsc::Receiver<Update>,
    outcomes: mpsc::Receiver<workers::Done>,
    relabelled: mpsc::Receiver<Relabelled>,
    /// Why the forwarding rules are not in place.
    rules_error: watch::Receiver<Option<String>>,
}

/// The channels to them.
struct Outputs {
    workers: Workers,
    relabelled: mpsc::Sender<Relabelled>,
    forwardings: watch::Sender<Option<Vec<Forwarding>>>,
    permits: watch::Sender<BTreeMap<IpAddr, Permit>>,
    lease_requests: votes::Outbox,
}

struct Daemon {
    engine: Engine,
    shared: Arc<Shared>,
    inputs: Inputs,
    outputs: Outputs,
    leases_file: PathBuf,
    cache_file: PathBuf,
    cache: Cache,
    observation: Observation,
    processes: Processes,
    follower: Follower,
    reporter: Reporter,
}

impl Daemon {
    async fn start(paths: &Paths) -> Result<Self> {
        let links = Links::open().await?;
        let engine = Engine::new(paths);
        let shared = Arc::new(Shared::default());
        let mut observation = Observation::default();
        // Without peers it still removes what an earlier daemon has left.
        let peers = connect_peers(paths, &mut observation.groups).unwrap_or_else(|error| {
            warn!("{error}");
            None
        });
        let (update_sender, updates) = mpsc::channel(QUEUE);
        let (outcome_sender, outcomes) = mpsc::channel(QUEUE);
        let (relabelled_sender, relabelled) = mpsc::channel(QUEUE);
        let (forwardings, forwardings_receiver) = watch::channel(None);
        let (rules_error_sender, rules_error) = watch::channel(None);
        let (permits, permits_receiver) = watch::channel(BTreeMap::new());
        let lease_requests = votes::start(paths, peers.as_ref(), &update_sender);
        let leases_file = paths.run(LEASES);
        let candidate = voter::load(&leases_file).unwrap_or_else(|| {
            let me = peers.as_ref().and_then(|peers| peers.me.split('.').next());
            Candidate::new(me.unwrap_or_default())
        });
        let cache_file = paths.run(cache::FILE);
        let cache: Cache = voter::load(&cache_file).unwrap_or_default();
        let processes = cache.clone().restore(&mut observation, &candidate);
        locked(&shared.node_id).clone_from(&observation.me);
        let leases = Leases::new(candidate, Timers::read(paths).standby_term);
        observers::start(&engine, links, peers, &shared, &update_sender);
        tokio::spawn(workers::rules(forwardings_receiver, rules_error_sender));
        let last_report = report::read(&paths.follow);
        let follower = Follower::new(leases, last_report.as_ref(), calendar::from_rfc3339);
        Ok(Self {
            engine,
            shared,
            inputs: Inputs {
                updates,
                outcomes,
                relabelled,
                rules_error,
            },
            outputs: Outputs {
                workers: Workers::new(links, permits_receiver, outcome_sender),
                relabelled: relabelled_sender,
                forwardings,
                permits,
                lease_requests,
            },
            leases_file,
            cache_file,
            cache,
            observation,
            processes,
            follower,
            reporter: Reporter::before(&paths.follow, last_report.unwrap_or_else(empty_report)),
        })
    }

    async fn run(mut self) -> Result<()> {
        notify::ready().map_err(Error::Systemd)?;
        let mut pause = Duration::ZERO;
        loop {
            self.receive(pause).await;
            self.check_processes();
            self.store_cache();
            let decision = self.follower.decide(moment(), &self.observation);
            let wake = decision.wake;
            self.dispatch(decision);
            notify::alive().map_err(Error::Systemd)?;
            pause = wake.map_or(MAX_PAUSE, |wake| wake.saturating_sub(now()).min(MAX_PAUSE));
        }
    }

    /// Waits up to `pause` for an input, and then takes all that have arrived.
    async fn receive(&mut self, pause: Duration) {
        let first = timeout(pause, async {
            tokio::select! {
                Some(update) = self.inputs.updates.recv() => self.on_update(update),
                Some(done) = self.inputs.outcomes.recv() => self.on_outcome(done),
                Some(result) = self.inputs.relabelled.recv() => self.on_relabelled(result),
                Ok(()) = self.inputs.rules_error.changed() => {}
            }
        });
        let _ = first.await;
        while let Ok(update) = self.inputs.updates.try_recv() {
            self.on_update(update);
        }
        while let Ok(done) = self.inputs.outcomes.try_recv() {
            self.on_outcome(done);
        }
        while let Ok(result) = self.inputs.relabelled.try_recv() {
            self.on_relabelled(result);
        }
    }

    fn on_update(&mut self, update: Update) {
        let observation = &mut self.observation;
        match update {
            Update::NodeId(me) => {
                if me.is_none() {
                    observation.swarm = None;
                }
                observation.me = me;
            }
            Update::Swarm(answer) => {
                // A relayed response can overtake a local one.
                if (observation.swarm.as_ref()).is_none_or(|last| last.asked <= answer.asked) {
                    observation.swarm = Some(answer);
                }
            }
            Update::Peer(node, reply) => {
                observation.heard.insert(node, reply);
            }
            Update::Containers(containers) => {
                (self.processes).retain(|task, _| containers.running.contains_key(task));
                observation.engine = Some(containers);
            }
            Update::Process(task, process) => {
                self.processes.insert(task, process);
            }
            Update::Kernel(kernel) => observation.kernel = Some(kernel),
            Update::Votes(voter, request, votes) => {
                self.follower.voted(now(), &voter, &request, votes);
            }
        }
    }

    fn on_outcome(&mut self, (ip, number, outcome): workers::Done) {
        self.follower.outcome(moment(), ip, number, outcome);
        self.shared.kernel.notify_one();
    }

    fn on_relabelled(&mut self, (node, result): Relabelled) {
        self.follower.relabelled(moment(), &node);
        if let Err(error) = result {
            notice!("{error}");
        }
        self.shared.swarm.notify_one();
    }

    /// Drops the containers that have exited, and requests the processes of new ones.
    fn check_processes(&mut self) {
        let (Some(containers), Some(swarm)) =
            (&mut self.observation.engine, &self.observation.swarm)
        else {
            return;
        };
        processes::remove_exited(containers, &self.processes, now());
        let is_unknown =
            |task: &&String| !self.processes.contains_key(*task) && swarm.view.task(task).is_some();
        let unknown = BTreeSet::from_iter(containers.running.keys().filter(is_unknown).cloned());
        let mut requested = locked(&self.shared.unknown_tasks);
        if !unknown.is_subset(&requested) {
            self.shared.containers.notify_one();
        }
        *requested = unknown;
    }

    fn store_cache(&mut self) {
        let cache = Cache::of(&self.observation, &self.processes);
        if cache != self.cache {
            voter::store(&self.cache_file, &cache);
            self.cache = cache;
        }
    }

    fn dispatch(&mut self, decision: Decision) {
        self.dispatch_leases(decision.leases);
        for (ip, number, order) in decision.orders {
            self.outputs.workers.order(ip, number, order);
        }
        for change in decision.relabels {
            let results = self.outputs.relabelled.clone();
            tokio::spawn(relabel(self.engine.clone(), change, results));
        }
        let mut report = decision.report;
        send_if_changed(&self.shared.is_idle, is_idle(&self.observation, &report));
        // Until the state is known, the rules and the last report stay.
        if decision.leads.is_none() {
            return;
        }
        send_if_changed(&self.outputs.forwardings, decision.leads);
        if let Some(text) = self.inputs.rules_error.borrow().clone() {
            let service = String::new();
            report.complaints.insert(0, Complaint { service, text });
        }
        for line in self.reporter.tell(report) {
            logging::line(&line);
        }
    }

    fn dispatch_leases(&self, decision: LeaseDecision) {
        let (candidate, outputs) = (self.follower.candidate(), &self.outputs);
        for line in decision.log {
            logging::line(&line);
        }
        let changed = (decision.permits).filter(|new| *new != *outputs.permits.borrow());
        if changed.is_some() || decision.request.is_some() {
            // Before the request, or a restarted daemon could rely on votes that it releases.
            voter::store(&self.leases_file, candidate);
        }
        if let Some(permits) = changed {
            outputs.permits.send_replace(permits);
        }
        if let Some(request) = decision.request {
            (outputs.lease_requests).send_replace((request, candidate.voters()));
        }
    }
}

async fn relabel(engine: Engine, change: Relabel, results: mpsc::Sender<Relabelled>) {
    let result = engine.update_labels(&change).await;
    if result.is_ok() {
        let Relabel { host, labels, .. } = &change;
        info!(event = "relabelled", node = %host, "labels of {host} are changed: {labels:?}");
    }
    let _ = results.send((change.node, result)).await;
}

fn send_if_changed<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    if *sender.borrow() != value {
        sender.send_replace(value);
    }
}

/// Whether no service has a virtual IP or a mark, and none remains to be removed.
fn is_idle(observation: &Observation, report: &FollowReport) -> bool {
    let has_mark = |view: &SwarmView| {
        let mut labels = view.nodes.iter().flat_map(|node| node.labels.keys());
        labels.any(|label| label.starts_with(MARK_COMPANION))
    };
    let view = observation.swarm.as_ref().map(|answer| &answer.view);
    view.is_some_and(|view| view.services.is_empty() && !has_mark(view))
        && report.addresses.is_empty()
}

/// Returns the connections to the other swarm nodes, or `None` on a host outside the swarm. Adds the inventory's
/// groups to `groups`.
fn connect_peers(
    paths: &Paths,
    groups: &mut BTreeSet<String>,
) -> Result<Option<Arc<Peers>>, Box<dyn std::error::Error>> {
    match place(observe::read_seed(&paths.seed)?.as_ref()) {
        Place::Outside { .. } => Ok(None),
        Place::Unproved { why } => Err(why.into()),
        Place::Hive(node) => {
            let hosts = node.config.hives.iter();
            groups.extend(hosts.flat_map(|host| host.groups.iter().cloned()));
            Ok(Some(Arc::new(Peers {
                proofs: Questioner::of(&node)?,
                swarm: Questioner::of(&node)?,
                leases: Questioner::of(&node)?,
                me: node.config.me,
            })))
        }
    }
}

fn moment() -> Moment {
    Moment {
        now: now(),
        wall: calendar::now(),
    }
}

fn empty_report() -> FollowReport {
    FollowReport {
        version: FOLLOW_VERSION,
        fenced: None,
        proved_until: None,
        addresses: Vec::new(),
        marks: Vec::new(),
        complaints: Vec::new(),
    }
}
