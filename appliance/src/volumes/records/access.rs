//! Routes requests: for records to this host's engine or, if that cannot serve them, to a manager's `hived`; others to
//! a peer.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::ControlFlow::{self, Break, Continue};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hive_inventory::node::{PeerStatus, SwarmRole};
use hive_inventory::seed::Peer;
use hive_volumes::health::takeover;
use hive_volumes::inspection::Inspection;
use hive_volumes::peers::{Peers, Replication};
use hive_volumes::relocation::Policy;
use hive_volumes::{Record, State};
use hyper::body::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::encoding::EncodedRecord;
use super::error::{Error, Result};
use super::protocol::{Request, Response, Volume};
use super::raft::{Raft, Snapshot};
use crate::membership::{self, View};
use crate::paths::Paths;
use crate::peers::{Questioner, VOLUMES_PATH};
use crate::swarm::{Engine, Written};
use crate::volumes::locks::locked;
use crate::volumes::storage::Checksum;

/// For one request to a peer, including the TLS handshake.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long the local manager must have failed before others are tried. During an election they would fail too.
/// Swarm marks a sick host down sooner, which keeps it from fencing a healthy one.
const FALLBACK_DELAY: Duration = Duration::from_secs(25);

/// The connections to Raft and to the other hosts.
pub struct Access {
    /// This host's full name.
    me: String,
    /// The full name and private address of each swarm node in the seed.
    hosts: Vec<(String, IpAddr)>,
    raft: Raft,
    peers: Questioner,
    view: watch::Receiver<View>,
    membership: PathBuf,
    last_manager: Mutex<Option<String>>,
    /// The start of the local manager's failures.
    failing_since: Mutex<Option<Instant>>,
    /// The short names of the hosts that do not respond to this host's probes.
    silent: watch::Sender<BTreeSet<String>>,
}

/// The first label of a host name.
pub fn short(full: &str) -> &str {
    full.split('.').next().unwrap_or(full)
}

impl Access {
    pub(in crate::volumes) fn new(
        me: &str,
        hosts: &[Peer],
        engine: &Arc<Engine>,
        peers: Questioner,
        view: watch::Receiver<View>,
        paths: &Paths,
    ) -> Self {
        let silent = watch::Sender::default();
        Self {
            me: me.to_owned(),
            hosts: hosts.iter().map(|h| (h.host.clone(), h.address)).collect(),
            raft: Raft::new(Arc::clone(engine), silent.subscribe()),
            peers,
            view,
            membership: paths.record.clone(),
            last_manager: Mutex::default(),
            failing_since: Mutex::default(),
            silent,
        }
    }

    /// The short name and private address of each swarm node in the seed.
    pub fn addresses(&self) -> impl Iterator<Item = (&str, IpAddr)> {
        (self.hosts.iter()).map(|(host, address)| (short(host), *address))
    }

    pub(in crate::volumes) fn has_address(&self, host: &str) -> bool {
        self.addresses().any(|(name, _)| name == host)
    }

    /// The swarm's recovery epoch.
    pub fn epoch(&self) -> Result<u64> {
        membership::epoch(&self.membership).map_err(Error::Membership)
    }

    /// This node's ID, and whether it is a manager with quorum.
    pub fn node(&self) -> Option<(String, bool)> {
        let view = self.view.borrow();
        let swarm = view.swarm.as_ref()?;
        Some((swarm.node.clone()?, swarm.role == SwarmRole::Manager))
    }

    /// Whether this host is a manager, with or without quorum.
    pub(crate) fn is_raft_member(&self) -> bool {
        let role = self.view.borrow().swarm.as_ref().map(|swarm| swarm.role);
        matches!(role, Some(SwarmRole::Manager | SwarmRole::Lost))
    }

    pub(crate) fn is_worker(&self) -> bool {
        let view = self.view.borrow();
        (view.swarm.as_ref()).is_some_and(|swarm| swarm.role == SwarmRole::Worker)
    }

    /// No request for records waits for a silent manager, and no cached state calls a silent host live.
    pub(crate) fn set_silent(&self, host: &str, is_silent: bool) {
        self.silent.send_if_modified(|hosts| match is_silent {
            true => hosts.insert(host.to_owned()),
            false => hosts.remove(host),
        });
    }

    /// The short names of the other hosts whose daemon has not responded lately.
    pub(in crate::volumes) fn unreachable(&self) -> BTreeSet<String> {
        let view = self.view.borrow();
        let peers = (view.peers.iter()).filter(|peer| peer.host != self.me && !peer.heard);
        peers.map(|peer| short(&peer.host).to_owned()).collect()
    }

    /// Whether the swarm keeps quorum while this host reboots. `live` has the hosts that are not down in the swarm.
    pub(in crate::volumes) fn can_spare_this_host(&self, live: Option<&BTreeSet<String>>) -> bool {
        let is_manager_failing = locked(&self.failing_since).is_some();
        can_spare(&self.view.borrow(), live, is_manager_failing)
    }

    /// The local Raft store, for a request of a host in `epoch`.
    pub fn raft(&self, epoch: u64) -> Result<&Raft> {
        let (own, requested) = (self.epoch()?, epoch);
        if own != requested {
            return Err(Error::OtherEpoch { own, requested });
        }
        match self.node() {
            Some((_, true)) => Ok(&self.raft),
            _ => Err(Error::NotManager),
        }
    }

    /// Reads all records.
    pub async fn read(&self) -> Result<Snapshot> {
        let managers = match self.route(self.raft.read()).await {
            Break(result) => return result,
            Continue(managers) => managers,
        };
        match self.forward(&managers, Request::Read).await? {
            Response::Read {
                records,
                secrets,
                live,
            } => Ok(Snapshot {
                records: records.decode(),
                secrets,
                live,
            }),
            _ => Err(Error::UnexpectedResponse),
        }
    }

    /// Reads the policy.
    pub(in crate::volumes) async fn policy(&self) -> Result<Policy> {
        let managers = match self.route(self.raft.policy()).await {
            Break(result) => return result,
            Continue(managers) => managers,
        };
        match self.forward(&managers, Request::Policy).await? {
            Response::Policy(policy) => Ok(policy),
            _ => Err(Error::UnexpectedResponse),
        }
    }

    /// A compare-and-swap at the version of `record`.
    pub async fn write(&self, record: &Record, state: &State) -> Result<Written> {
        let managers = match self.route(self.raft.write(record, state)).await {
            Break(result) => return result,
            Continue(managers) => managers,
        };
        let request = Request::Write {
            record: Box::new(EncodedRecord::new(record)?),
            state: Box::new(state.clone()),
            origin: state.origin.clone(),
        };
        match self.forward(&managers, request).await? {
            Response::Written(true) => Ok(Written::Done),
            Response::Written(false) => Ok(Written::Overtaken),
            _ => Err(Error::UnexpectedResponse),
        }
    }

    /// Removes a record.
    pub async fn forget(&self, record: &Record) -> Result<()> {
        let managers = match self.route(self.raft.forget(record)).await {
            Break(result) => return result,
            Continue(managers) => managers,
        };
        let record = Box::new(EncodedRecord::new(record)?);
        match self.forward(&managers, Request::Remove { record }).await? {
            Response::Removed => Ok(()),
            _ => Err(Error::UnexpectedResponse),
        }
    }

    /// Whether `host` [confirms](hive_volumes::peers::confirms) the connection. No response is a no.
    pub async fn agrees(&self, host: &str, record: &Record) -> bool {
        let response = self.query(host, Request::Confirm(Volume::of(record))).await;
        response == Some(Response::Confirmed(true))
    }

    /// The bytes that `host` counts as out of sync towards this host.
    pub async fn counts(&self, host: &str, record: &Record) -> Option<u64> {
        match (self.query(host, Request::OutOfSync(Volume::of(record)))).await? {
            Response::OutOfSync(bytes) => bytes,
            _ => None,
        }
    }

    /// Whether `host` can spare this host's replica for a moment. No response is a no.
    pub async fn spares(&self, host: &str, record: &Record) -> bool {
        let request = Request::CanSpare(Volume::of(record));
        self.query(host, request).await == Some(Response::CanSpare(true))
    }

    /// The replication state that `host` reports for its connection to this host.
    pub async fn sight(&self, host: &str, record: &Record) -> Replication {
        match (self.query(host, Request::Replication(Volume::of(record)))).await {
            Some(Response::Replication(state)) => state,
            _ => Replication::Other,
        }
    }

    /// The disks and resources of `host`.
    pub(in crate::volumes) async fn inspect(&self, host: &str) -> Option<Inspection> {
        match self.query(host, Request::Inspect).await? {
            Response::Inspected(inspection) => Some(inspection),
            _ => None,
        }
    }

    /// The checksum of the replica on `host`. The first request starts computing it.
    pub(in crate::volumes) async fn checksum(&self, host: &str, record: &Record) -> Checksum {
        let request = Request::Checksum(Volume::of(record));
        match self.query(host, request).await {
            Some(Response::Checksum(checksum)) => checksum,
            _ => Checksum::Unavailable,
        }
    }

    /// Whether the disk of the replica on `host` works now. No response is a no.
    pub(in crate::volumes) async fn has_working_disk(&self, host: &str, record: &Record) -> bool {
        self.query(host, Request::Probe(Volume::of(record))).await == Some(Response::Probed(true))
    }

    async fn query(&self, host: &str, request: Request) -> Option<Response> {
        let (full, _) = self.hosts.iter().find(|(full, _)| short(full) == host)?;
        let body = request.encode(self.epoch().ok()?);
        self.send(full, body).await.ok()
    }

    /// The result of the `local` request, or the managers to forward it to. Those may still have quorum if Docker hangs
    /// here, or if only this host has lost the leader.
    async fn route<T>(
        &self,
        local: impl Future<Output = Result<T>>,
    ) -> ControlFlow<Result<T>, Vec<String>> {
        let role = self.view.borrow().swarm.as_ref().map(|swarm| swarm.role);
        let start = Instant::now();
        let error = match role {
            Some(SwarmRole::Worker) => return Continue(self.other_managers()),
            Some(SwarmRole::Manager) => match local.await {
                Err(error) => error,
                result => {
                    *locked(&self.failing_since) = None;
                    return Break(result);
                }
            },
            Some(SwarmRole::Lost) => Error::NoQuorum,
            // This is also the role of a member whose Docker does not respond.
            Some(SwarmRole::Joining) => Error::NotInSwarm,
            Some(_) | None => return Break(Err(Error::NotInSwarm)),
        };
        let failing_for = locked(&self.failing_since).get_or_insert(start).elapsed();
        let managers = self.other_managers();
        match failing_for >= FALLBACK_DELAY && !managers.is_empty() {
            true => Continue(managers),
            false => Break(Err(error)),
        }
    }

    /// The reachable managers with quorum.
    fn other_managers(&self) -> Vec<String> {
        let view = self.view.borrow();
        let managers = (view.peers.iter())
            .filter(|p| p.host != self.me && p.heard && p.role == Some(SwarmRole::Manager));
        managers.map(|peer| peer.host.clone()).collect()
    }

    /// Tries the manager that responded last, then the others. A write that arrives twice fails its second
    /// compare-and-swap, so the caller reads again.
    async fn forward(&self, managers: &[String], request: Request) -> Result<Response> {
        let body = request.encode(self.epoch()?);
        let last = locked(&self.last_manager).take();
        let first = last.filter(|last| managers.contains(last));
        let others = managers.iter().filter(|host| Some(*host) != first.as_ref());
        let mut errors = Vec::new();
        for host in first.iter().chain(others) {
            let mut silent = self.silent.subscribe();
            let response = tokio::select! {
                biased;
                _ = silent.wait_for(|hosts| hosts.contains(short(host))) => Err(Error::PeerTimeout),
                response = self.send(host, body.clone()) => response,
            };
            match response {
                Ok(Response::Refused(error)) => errors.push(format!("{} {error}", short(host))),
                Err(error) => errors.push(format!("{} {error}", short(host))),
                Ok(response) => {
                    *locked(&self.last_manager) = Some(host.clone());
                    return Ok(response);
                }
            }
        }
        Err(match errors.is_empty() {
            true => Error::NoManager,
            false => Error::AllManagersFailed(errors),
        })
    }

    async fn send(&self, host: &str, body: Bytes) -> Result<Response> {
        let response = timeout(TIMEOUT, self.peers.ask(host, VOLUMES_PATH, body)).await;
        let response = response.map_err(|_| Error::PeerTimeout)?;
        Response::decode(&response.map_err(Error::Peer)?)
    }
}

/// A host whose role is unknown counts as a manager that is down. If the local manager is failing, this host may be the
/// partitioned one, so only the swarm's view of the others counts.
fn can_spare(view: &View, live: Option<&BTreeSet<String>>, is_manager_failing: bool) -> bool {
    let swarm = view.swarm.as_ref();
    if swarm.is_some_and(|swarm| swarm.role == SwarmRole::Worker) {
        return true;
    }
    let others = (view.peers.iter()).filter(|peer| peer.role != Some(SwarmRole::Worker));
    let is_up = |peer: &&PeerStatus| {
        let is_live = live.map(|live| live.contains(short(&peer.host)));
        peer.role == Some(SwarmRole::Manager)
            && is_live != Some(false)
            && (peer.heard || (is_manager_failing && is_live == Some(true)))
    };
    let managers = swarm.and_then(|swarm| swarm.managers);
    let managers = managers.map_or(others.clone().count() + 1, |count| count as usize);
    takeover::keeps_quorum(managers, others.filter(is_up).count())
}

impl Peers for Access {
    async fn out_of_sync(&self, host: &str, record: &Record) -> Option<u64> {
        self.counts(host, record).await
    }

    async fn can_spare(&self, host: &str, record: &Record) -> bool {
        self.spares(host, record).await
    }

    async fn replication(&self, host: &str, record: &Record) -> Replication {
        self.sight(host, record).await
    }
}

#[cfg(test)]
mod tests {
    use hive_inventory::node::SwarmStatus;

    use super::*;

    /// A host with `role`, whose peers `h1`, `h2`, ... have these roles and are heard or not.
    fn view(role: SwarmRole, peers: &[(Option<SwarmRole>, bool)]) -> View {
        let peers = peers.iter().zip(1..).map(|(&(role, heard), n)| PeerStatus {
            host: format!("h{n}.s"),
            address: [127, 0, 0, n].into(),
            heard,
            last_heard: None,
            role,
            trouble: None,
        });
        View {
            swarm: Some(SwarmStatus {
                role,
                node: None,
                known: None,
                quorum: None,
                managers: None,
                managers_reachable: None,
            }),
            peers: peers.collect(),
            ..View::default()
        }
    }

    #[test]
    fn a_manager_is_spared_only_if_the_others_keep_quorum() {
        use SwarmRole::{Lost, Manager, Worker};
        let (up, unheard) = ((Some(Manager), true), (Some(Manager), false));
        let (both, first) = (["h1", "h2"].map(String::from), ["h1".to_owned()]);
        let (both, first) = (BTreeSet::from(both), BTreeSet::from(first));
        let spares = |role, peers: &[_], live, is_failing| {
            can_spare(&view(role, peers), Some(live), is_failing)
        };
        assert!(spares(Manager, &[up, up], &both, false));
        assert!(spares(
            Manager,
            &[up, up, (Some(Worker), false)],
            &both,
            false
        ));
        assert!(spares(Worker, &[up, unheard], &first, false));
        // Only this host's link to the leader is broken.
        assert!(spares(Lost, &[up, unheard], &both, true));
        assert!(!spares(Manager, &[up, unheard], &both, false));
        assert!(!spares(Manager, &[up, up], &first, false));
        assert!(!spares(Lost, &[up, unheard], &first, true));
        assert!(!spares(Manager, &[up, (None, false)], &both, false));
        assert!(!spares(Manager, &[(Some(Worker), true)], &first, false));
    }
}
