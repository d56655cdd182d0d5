//! Hosts, the swarm, a service that writes, and the invariants.

use std::collections::BTreeSet;

use hive_volumes::relocation::Policy;
use hive_volumes::seen::DiskState;
use hive_volumes::storage::LogicalVolume;
use hive_volumes::{Record, State};

use crate::drbd::Drbd;

pub const VOLUME: &str = "db";
pub const NAMES: [&str; 4] = ["a", "b", "c", "d"];
pub const A: usize = 0;
pub const B: usize = 1;
pub const C: usize = 2;

pub type Writes = BTreeSet<u64>;

/// A rule that is deliberately broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A replica is replaced although the other one is stale.
    StaleSurvivor,
    /// All generations use the same DRBD secret.
    SharedSecret,
    /// A former replica is overwritten rather than set aside.
    NoSetAside,
    /// A recovered record is confirmed although a disk has seen a later generation.
    ForgottenChange,
    /// A resync starts without a snapshot.
    NoResyncSnapshot,
    /// A replica whose disk failed is not flagged.
    NoFlag,
    /// Neither the peer nor the CLI learns of the flag.
    HiddenFlag,
    /// Two flagged replicas count as identical without being compared.
    NoComparison,
    /// The snapshot of an unfinished resync is deleted although other data was accepted.
    SupersededSnapshotDeleted,
    /// A host reboots itself whatever that does to the quorum.
    BlindReboot,
    /// A hung disk is handed over to a peer whose disk has not been checked.
    BlindHandover,
    /// A recovered record of one replica is trusted although the disk has seen a peer.
    ForgottenPeer,
    /// The first peer starts no generation, so no disk shows it.
    UntaggedPeer,
    /// A single replica gets a peer before it is confirmed.
    UnconfirmedGrowth,
    /// A volume counts as single because the inventory has one host.
    SingleByInventory,
    /// Snapshots are twins although a write came between them.
    UnverifiedTwin,
    /// A snapshot is cloned again in the same generation.
    RepeatedClone,
    /// A switch deletes the replicas of all earlier generations.
    UnboundedReplacement,
    /// The snapshots of all attempts get the same twin.
    ConstantTwin,
}

/// A logical volume with its content and DRBD metadata.
#[derive(Debug, Clone)]
pub struct Volume {
    pub lvm: LogicalVolume,
    pub writes: Writes,
    pub disk: DiskState,
    /// DRBD's UUIDs, the current one last.
    pub uuids: Vec<u64>,
    /// The operator has accepted other data, so its writes are no longer the volume's.
    pub is_superseded: bool,
    /// It was initialized alone and has not met a peer, so its metadata calls the peer outdated.
    pub is_unmet: bool,
    /// The UUID that it shares with a twin, and its writes that have not been sent since.
    pub bitmap: Option<(u64, Writes)>,
    /// Its resync gets only the writes in that bitmap.
    pub is_partial: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Host {
    pub is_on: bool,
    pub is_isolated: bool,
    pub is_disk_failed: bool,
    /// Its disk completes no request.
    pub is_disk_hung: bool,
    /// LVM still lists the failed disk, as when only one logical volume fails.
    pub is_listed_when_failed: bool,
    /// The flag of a failed disk, which survives a reboot.
    pub is_flagged: bool,
    /// It runs release 0.3.0, whose inspections do not show the flag, and which compares no replicas.
    pub is_old: bool,
    pub is_pool_full: bool,
    pub volumes: Vec<Volume>,
    pub file: Option<String>,
    pub drbd: Option<Drbd>,
    pub is_mounted: bool,
    pub has_docker_volume: bool,
    pub trouble: Option<String>,
    pub epoch: u64,
    /// Its copy of Raft.
    pub stored: Option<Record>,
    /// When it last had quorum.
    pub last_seen: u64,
}

impl Host {
    pub fn replica(&self) -> Option<&Volume> {
        self.volumes.iter().find(|volume| volume.lvm.name == VOLUME)
    }

    pub fn replica_mut(&mut self) -> &mut Volume {
        let mut volumes = self.volumes.iter_mut();
        volumes.find(|volume| volume.lvm.name == VOLUME).unwrap()
    }
}

#[derive(Debug, Clone, Default)]
pub struct World {
    pub hosts: Vec<Host>,
    /// Pairs of hosts between which DRBD cannot connect.
    pub cut: BTreeSet<(usize, usize)>,
    pub record: Option<Record>,
    pub epoch: u64,
    pub policy: Policy,
    pub is_damaged: bool,
    /// Keeps a resync from finishing.
    pub is_resync_slow: bool,
    /// Seconds. It also numbers writes and UUIDs.
    pub clock: u64,
    /// The writes that whoever mounts the volume must find.
    pub required: Writes,
    /// The writes that some disk must still have.
    pub kept: Writes,
    pub fault: Option<Fault>,
    pub violation: Option<String>,
    pub trace: Vec<String>,
}

pub fn index(name: &str) -> usize {
    NAMES.iter().position(|other| *other == name).unwrap()
}

impl World {
    /// The service runs on A, B has the other replica, and all hosts are managers.
    pub fn new(hosts: usize, fault: Option<Fault>) -> Self {
        let identity = r#"{"version":1,"name":"db","birthmark":"0000000000000002","id":2,"file_system":"xfs",
            "group":"vg","pool":"pool","module":"drbd84","peers":1,"secret":"hive.volume-secret"}"#;
        let state = r#"{"turn":5,"size":1073741824,"on_no_quorum":"io-error","birth":"formatted",
            "hosts":{"a":{"node_id":0,"kind":"copy"},"b":{"node_id":1,"kind":"copy"}},
            "lease":{"holder":null,"current":["a","b"],"epoch":0}}"#;
        let record = Record {
            identity: serde_json::from_str(identity).unwrap(),
            state: serde_json::from_str(state).unwrap(),
            config: String::new(),
            version: 0,
        };
        let replica = Volume {
            disk: DiskState::UpToDate,
            uuids: vec![0],
            ..Volume::blank(&record)
        };
        let host = |index| Host {
            is_on: true,
            volumes: Vec::from_iter((index <= B).then(|| replica.clone())),
            ..Host::default()
        };
        let mut world = Self {
            hosts: (0..hosts).map(host).collect(),
            record: Some(record),
            fault,
            ..Self::default()
        };
        world.settle();
        assert_eq!(world.serve(), Some(A));
        world
    }

    pub fn all(&self) -> std::ops::Range<usize> {
        0..self.hosts.len()
    }

    pub fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    pub fn note(&mut self, host: usize, what: impl std::fmt::Display) {
        self.trace.push(format!("{}: {what}", NAMES[host]));
    }

    pub fn violate(&mut self, what: String) {
        self.trace.push(format!("VIOLATION: {what}"));
        self.violation.get_or_insert(what);
    }

    pub fn responds(&self, host: usize) -> bool {
        self.hosts[host].is_on && !self.hosts[host].is_isolated
    }

    /// Whether the host can read and write the record.
    pub fn has_swarm(&self, host: usize) -> bool {
        let members = || self.all().filter(|h| self.hosts[*h].epoch == self.epoch);
        let responding = members().filter(|h| self.responds(*h)).count();
        self.responds(host)
            && self.hosts[host].epoch == self.epoch
            && responding * 2 > members().count()
    }

    pub fn has_quorum(&self) -> bool {
        self.all().any(|host| self.has_swarm(host))
    }

    pub fn state(&self) -> &State {
        &self.record.as_ref().unwrap().state
    }

    pub fn write_record(&mut self, state: State) {
        assert!(self.has_quorum() && state.turn == self.state().turn + 1);
        self.trace.push(format!("  {:?}", state.lease));
        self.record.as_mut().unwrap().state = state;
        self.replicate();
    }

    pub fn replicate(&mut self) {
        for host in self.all() {
            if self.has_swarm(host) {
                self.hosts[host].stored = self.record.clone();
                self.hosts[host].last_seen = self.clock;
            }
        }
    }

    /// A host of an earlier epoch joins the recovered swarm.
    pub fn join(&mut self, host: usize) {
        if self.responds(host) && self.has_quorum() {
            self.hosts[host].epoch = self.epoch;
        }
        self.replicate();
    }

    pub fn power_off(&mut self, host: usize) {
        self.note(host, "powers off");
        self.disconnect(host);
        let host = &mut self.hosts[host];
        (host.is_on, host.is_mounted, host.drbd) = (false, false, None);
    }

    /// DRBD comes up from its old configuration before the host reaches the swarm.
    pub fn power_on(&mut self, host: usize) {
        if !std::mem::replace(&mut self.hosts[host].is_on, true) {
            self.note(host, "boots");
            let me = &self.hosts[host];
            if !me.is_flagged && me.stored.as_ref().is_some_and(|r| self.is_made(host, r)) {
                drop(self.adjust(host));
            }
            self.connect_all();
        }
    }

    pub fn isolate(&mut self, host: usize) {
        self.note(host, "is isolated");
        self.hosts[host].is_isolated = true;
        self.disconnect(host);
    }

    pub fn cut_link(&mut self, a: usize, b: usize) {
        self.note(a, format!("loses its link to {}", NAMES[b]));
        self.cut.extend([(a, b), (b, a)]);
        if self.peer(a) == Some(b) {
            self.disconnect(a);
        }
    }

    pub fn mend_network(&mut self) {
        self.trace.push("the network is mended".into());
        self.cut.clear();
        for host in &mut self.hosts {
            host.is_isolated = false;
        }
    }

    /// Powers the host off and destroys its disks.
    pub fn destroy(&mut self, host: usize) {
        self.power_off(host);
        self.note(host, "loses its disks");
        self.hosts[host] = Host {
            epoch: self.hosts[host].epoch,
            last_seen: self.hosts[host].last_seen,
            ..Host::default()
        };
        self.forget_destroyed();
    }

    /// The writes on any disk that holds a whole file system.
    fn on_disks(&self) -> Writes {
        let volumes = self.hosts.iter().flat_map(|host| &host.volumes);
        let whole = volumes.filter(|volume| volume.disk != DiskState::Inconsistent);
        whole.flat_map(|volume| &volume.writes).copied().collect()
    }

    /// After the operator or an accident has destroyed data.
    pub fn forget_destroyed(&mut self) {
        self.kept = &self.kept & &self.on_disks();
    }

    pub fn check_disks(&mut self) {
        for (host, peer) in Vec::from_iter(self.all().filter_map(|it| Some((it, self.peer(it)?)))) {
            let [own, other] = [host, peer].map(|it| self.hosts[it].replica().map(|it| &it.writes));
            let is_cloned = self.state().origin.is_some()
                && !self.hosts[host].is_flagged
                && !self.hosts[peer].is_flagged;
            if is_cloned
                && [self.disk(host), self.disk(peer)] == [DiskState::UpToDate; 2]
                && own != other
            {
                self.violate("DRBD calls replicas equal that differ".into());
            }
        }
        if let Some(write) = (&self.kept - &self.on_disks()).first() {
            self.violate(format!("hive destroyed the last copy of write {write}"));
        }
    }

    /// Lets everything happen that needs neither an operator nor much time.
    pub fn settle(&mut self) {
        for _ in 0..32 {
            let events = self.trace.len();
            for host in self.all() {
                self.join(host);
                self.watch(host);
                self.fence(host);
                self.reconcile(host);
                self.finish_resync(host);
            }
            self.connect_all();
            if self.trace.len() == events {
                break;
            }
        }
        self.check_disks();
    }

    /// Lets time pass, in which the leader may replace a replica.
    pub fn wait(&mut self, minutes: u64) {
        self.settle();
        self.clock += minutes * 60;
        self.replace_overdue();
        self.settle();
    }

    /// Keeps the service running as the swarm would, and returns the host that acknowledges its next write.
    pub fn serve(&mut self) -> Option<usize> {
        let is_running =
            |world: &Self, h: &usize| world.hosts[*h].is_mounted && world.has_swarm(*h);
        for host in self.all() {
            if is_running(self, &host) && self.hosts[host].replica().is_none_or(|v| v.is_superseded)
            {
                self.stop(host);
            }
        }
        let running = self.all().find(|host| is_running(self, host));
        // Swarm replaces the task on a host that has lost its label.
        let is_labeled = |h: &usize| self.state().lease.current.contains(NAMES[*h]);
        let running = running.filter(|h| !self.hosts[*h].is_disk_hung || is_labeled(h));
        let host = running.or_else(|| self.all().find(|host| self.start(*host)))?;
        self.write(host).then_some(host)
    }

    pub fn stop(&mut self, host: usize) {
        let me = &self.hosts[host];
        if me.is_mounted && !me.is_disk_hung && !me.drbd.as_ref().unwrap().is_suspended {
            self.note(host, "unmounts");
            self.hosts[host].is_mounted = false;
        }
    }

    pub fn stop_service(&mut self) {
        self.all().for_each(|host| self.stop(host));
        self.settle();
    }

    #[track_caller]
    pub fn assert(&self, condition: bool, what: &str) {
        let tail = &self.trace[self.trace.len().saturating_sub(150)..];
        assert!(condition, "{}\n{what}", tail.join("\n"));
    }

    #[track_caller]
    pub fn assert_sound(&self) {
        self.assert(self.violation.is_none(), &format!("{:?}", self.violation));
    }

    /// The service runs on two current replicas.
    #[track_caller]
    pub fn assert_redundant(&mut self) {
        self.settle();
        let is_served = self.serve().is_some();
        self.assert_sound();
        self.assert(is_served, "the service does not run");
        let state = self.state();
        let has_all = |name: &String| {
            let replica = self.hosts[index(name)].replica();
            self.responds(index(name))
                && replica.is_some_and(|v| v.writes.is_superset(&self.required))
        };
        let current = &state.lease.current;
        self.assert(
            current.len() == 2 && current.iter().all(has_all),
            "not redundant",
        );
    }
}

impl Volume {
    pub fn blank(record: &Record) -> Self {
        Self {
            lvm: LogicalVolume {
                name: VOLUME.into(),
                bytes: record.identity.backing_size(record.state.size),
                tags: vec![record.identity.tag()],
                pool: Some("pool".into()),
                used: Some(5000),
                metadata_used: None,
            },
            writes: Writes::new(),
            disk: DiskState::Inconsistent,
            uuids: Vec::new(),
            is_superseded: false,
            is_unmet: false,
            bitmap: None,
            is_partial: false,
        }
    }
}
