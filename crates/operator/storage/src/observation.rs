//! What the hosts and the swarm report, and what follows from it for one DRBD 8.4 volume.

use std::collections::{BTreeMap, BTreeSet};

use hive_inventory::volumes::{Cause, VolumeReport, VolumesReport};
use hive_records::Records;
use hive_volumes::inspection::{Inspections, Replica};
use hive_volumes::relocation::Policy;
use hive_volumes::seen::DiskState;
use hive_volumes::sets::{Cluster, Node, Service, Set};
use hive_volumes::storage::{Group, Snapshot};
use hive_volumes::{Record, decision, repair, replicas};

use crate::Error;
use crate::status::is_up;

/// Each swarm node's report by short name, or why it has none.
pub type Reports = BTreeMap<String, Result<VolumesReport, String>>;

/// The state of a stage's mirrored volumes.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Observation {
    /// The swarm's records; `None` if they cannot be read.
    pub records: Option<Records>,
    /// The stored placement policy.
    pub policy: Policy,
    /// The services that mount each volume.
    pub services: BTreeMap<String, BTreeSet<String>>,
    /// The services with mirrored volumes.
    pub stateful: Vec<Service>,
    /// The services that are meant to have only one host.
    pub single_host: BTreeSet<String>,
    /// The swarm's nodes.
    pub nodes: Vec<Node>,
    /// The IDs, tags and digests of the images of the hosts that were asked for them.
    pub images: BTreeMap<String, Vec<String>>,
    /// The hosts' periodic reports.
    pub reports: Reports,
    /// The hosts' disks, observed after the records were read.
    pub inspections: Inspections,
    /// The newest epoch that a host knows.
    pub epoch: u64,
    /// The responding hosts that are managers with quorum.
    pub managers: Vec<String>,
    /// The responding hosts that are managers without quorum.
    pub stranded_managers: Vec<String>,
    /// Whether the stage uses DRBD 9.
    pub is_drbd9: bool,
    /// When the hosts were queried, in Unix time.
    pub time: u64,
}

impl Observation {
    /// What the placement of volumes depends on.
    pub(crate) fn cluster(&self) -> Cluster {
        Cluster {
            records: self.records.clone().unwrap_or_default().volumes,
            services: self.stateful.clone(),
            nodes: self.nodes.clone(),
            policy: self.policy.clone(),
            epoch: self.epoch,
        }
    }

    /// The formatted DRBD 8.4 volumes of a set.
    pub(crate) fn pairs_of<'a>(&'a self, set: &'a Set) -> impl Iterator<Item = &'a Record> {
        (self.pairs()).filter(|record| set.volumes.contains(record.identity.name.as_str()))
    }

    /// The record of a volume.
    ///
    /// # Errors
    /// There is none, or the records cannot be read.
    pub fn record(&self, name: &str) -> Result<&Record, Error> {
        let records = &self.records.as_ref().ok_or(Error::NoRecords)?.volumes;
        records.get(name).ok_or_else(|| Error::NoVolume {
            name: name.to_owned(),
            known: records.keys().cloned().collect(),
        })
    }

    /// The record of a formatted DRBD 8.4 volume.
    ///
    /// # Errors
    /// As [`Self::record`], or the volume is of another kind.
    pub fn pair(&self, name: &str) -> Result<&Record, Error> {
        let record = self.record(name)?;
        replicas::require_pair(record).map_err(|why| Error::refused(record, why))?;
        Ok(record)
    }

    /// All formatted DRBD 8.4 volumes.
    pub fn pairs(&self) -> impl Iterator<Item = &Record> {
        let records = self.records.iter().flat_map(|all| all.volumes.values());
        records.filter(|record| replicas::require_pair(record).is_ok())
    }

    /// Whether the host responds.
    pub fn responds(&self, host: &str) -> bool {
        self.inspections.contains_key(host) || self.reports.get(host).is_some_and(Result::is_ok)
    }

    /// A host's report of a volume.
    pub(crate) fn report(&self, record: &Record, host: &str) -> Option<&VolumeReport> {
        let volumes = &self.reports.get(host)?.as_ref().ok()?.volumes;
        volumes.get(record.identity.name.as_str())
    }

    pub(crate) fn group(&self, record: &Record, host: &str) -> Option<&Group> {
        self.inspections.get(host)?.group(&record.identity)
    }

    /// A volume's snapshots on one host, newest first.
    pub(crate) fn snapshots(&self, record: &Record, host: &str) -> Vec<Snapshot<'_>> {
        let group = self.group(record, host);
        group.map_or(Vec::new(), |group| group.snapshots(&record.identity))
    }

    /// The replica on a host, by its own account or else by that of a connected peer.
    pub fn replica(&self, record: &Record, host: &str) -> Option<Replica> {
        let replica = self.reported_replica(record, host)?;
        // Release 0.3.0 shows the flag only in its report, which may be older than a promotion.
        Some(match self.has_failed(record, host) && !replica.primary {
            true => replica.after_disk_failure(),
            false => replica,
        })
    }

    /// Whether a host reports that its replica is flagged, because its disk failed.
    pub(crate) fn has_failed(&self, record: &Record, host: &str) -> bool {
        let trouble = self.report(record, host).and_then(|r| r.trouble.as_ref());
        trouble.and_then(|message| Cause::of(message)) == Some(Cause::DiskFailed)
    }

    fn reported_replica(&self, record: &Record, host: &str) -> Option<Replica> {
        record.state.part(host)?;
        if let Some(inspection) = self.inspections.get(host) {
            return inspection.replica(record, host);
        }
        if let Some(report) = self.report(record, host) {
            let resource = report.resource.as_ref()?;
            return Some(Replica {
                disk: DiskState::named(&resource.disk)?,
                primary: resource.primary,
                connected: resource.peers.values().any(|peer| is_up(&peer.connection)),
            });
        }
        let other = replicas::peer(&record.state, host)?;
        let peer = (self.report(record, other)?.resource.as_ref()?.peers).get(host)?;
        // The report may be some seconds old.
        let inspected = self.inspections.get(other);
        let is_cut =
            inspected.is_some_and(|i| !i.replica(record, other).is_some_and(|r| r.connected));
        (is_up(&peer.connection) && !is_cut).then_some(Replica {
            disk: DiskState::named(&peer.disk)?,
            primary: peer.primary,
            connected: true,
        })
    }

    /// A host that can mount the volume with every acknowledged write, preferably the one that does.
    pub fn usable_on<'a>(&self, record: &'a Record) -> Option<&'a str> {
        decision::usable_on(&record.state, self.epoch, |host| self.replica(record, host))
    }

    /// Whether both replicas are connected and will become usable without the operator, after a recovery or a resync.
    pub fn is_converging(&self, record: &Record) -> bool {
        let replicas = record.state.copies().map(|h| self.replica(record, h));
        let Some(replicas) = replicas.collect::<Option<Vec<_>>>() else {
            return false;
        };
        let is_attached = |replica: &Replica| {
            replica.connected && !matches!(replica.disk, DiskState::Diskless | DiskState::Failed)
        };
        replicas.iter().all(is_attached)
            && replicas.iter().any(|r| r.disk == DiskState::UpToDate)
            && !self.is_forgotten(record)
    }

    /// Whether a member has seen a change of replicas that the recovered swarm does not know.
    pub(crate) fn is_forgotten(&self, record: &Record) -> bool {
        let mut groups = record.state.copies().filter_map(|h| self.group(record, h));
        groups.any(|group| repair::is_forgotten(record, self.epoch, group))
    }

    /// Whether both replicas are current and up to date.
    pub fn is_redundant(&self, record: &Record) -> bool {
        let lease = &record.state.lease;
        let is_current = |host: &str| {
            let replica = self.replica(record, host);
            lease.current.contains(host) && replica.is_some_and(|r| r.disk == DiskState::UpToDate)
        };
        lease.epoch == self.epoch && record.state.copies().all(is_current)
    }

    /// A host that runs `docker` commands for the swarm.
    pub(crate) fn manager(&self) -> &str {
        self.managers.first().map_or("MANAGER", String::as_str)
    }
}
