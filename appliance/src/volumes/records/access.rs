//! Routes requests: for records to this host's engine or, if that cannot serve them, to a manager's `hived`; others to
//! a peer.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::ControlFlow::{self, Break, Continue};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hive_inventory::node::SwarmRole;
use hive_inventory::seed::Peer;
use hive_volumes::inspection::Inspection;
use hive_volumes::peers::{Peers, Replication};
use hive_volumes::{Record, State};
use hyper::body::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::encoding::EncodedRecord;
use super::error::{Error, Result};
use super::protocol::{Request, Response, Volume};
use super::raft::{Raft, Snapshot};
use crate::member::{self, View};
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
        Self {
            me: me.to_owned(),
            hosts: hosts.iter().map(|h| (h.host.clone(), h.address)).collect(),
            raft: Raft::new(Arc::clone(engine)),
            peers,
            view,
            membership: paths.record.clone(),
            last_manager: Mutex::default(),
            failing_since: Mutex::default(),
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
        member::epoch(&self.membership).map_err(Error::Membership)
    }

    /// This node's ID, and whether it is a manager with quorum.
    pub fn node(&self) -> Option<(String, bool)> {
        let view = self.view.borrow();
        let swarm = view.swarm.as_ref()?;
        Some((swarm.node.clone()?, swarm.role == SwarmRole::Manager))
    }

    /// Whether this host is a manager, with or without quorum.
    pub(in crate::volumes) fn is_raft_member(&self) -> bool {
        let role = self.view.borrow().swarm.as_ref().map(|swarm| swarm.role);
        matches!(role, Some(SwarmRole::Manager | SwarmRole::Lost))
    }

    /// The short names of the other hosts whose daemon has not responded lately.
    pub(in crate::volumes) fn unreachable(&self) -> BTreeSet<String> {
        let view = self.view.borrow();
        let peers = (view.peers.iter()).filter(|peer| peer.host != self.me && !peer.heard);
        peers.map(|peer| short(&peer.host).to_owned()).collect()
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

    /// A compare-and-swap at the version of `record`.
    pub async fn write(&self, record: &Record, state: &State) -> Result<Written> {
        let managers = match self.route(self.raft.write(record, state)).await {
            Break(result) => return result,
            Continue(managers) => managers,
        };
        let request = Request::Write {
            record: Box::new(EncodedRecord::new(record)?),
            state: Box::new(state.clone()),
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
            match self.send(host, body.clone()).await {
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
