//! Faults of disks, and what DRBD's handler, the watcher and the recovery in `hived` do about them.

use hive_volumes::Record;
use hive_volumes::decision;
use hive_volumes::health::recovery::{self, Action, Facts};
use hive_volumes::health::takeover::{self, Handover, Local, Step};
use hive_volumes::lease::{self, View};
use hive_volumes::replicas;
use hive_volumes::seen::DiskState;
use hive_volumes::storage::{Kind, SnapshotName};
use hive_volumes::upkeep::{self, BLANK};

use crate::drbd::Link;
use crate::hived::file;
use crate::world::{Fault, NAMES, VOLUME, World, index};

impl World {
    /// One disk fails, and the peer acknowledges a last write.
    pub fn fail_disk(&mut self, host: usize) {
        self.fail_disks(&[host], &Vec::from_iter(self.peer(host)));
    }

    /// The disks of `hosts` fail. Until a handler has disconnected, each of `last_writes` acknowledges a write alone.
    pub fn fail_disks(&mut self, hosts: &[usize], last_writes: &[usize]) {
        for &side in last_writes {
            let is_in_sync = |world: &Self, host| world.disk(host) == DiskState::UpToDate;
            if let Some(other) = self.peer(side).filter(|other| hosts.contains(other))
                && [side, other].iter().all(|h| is_in_sync(self, *h))
                && [side, other].iter().any(|h| self.hosts[*h].is_mounted)
            {
                self.acknowledge(&[side]);
            }
        }
        let attached = hosts
            .iter()
            .filter(|h| self.disk(**h) != DiskState::Diskless);
        let handlers = Vec::from_iter(attached.map(|&host| (host, self.may_be_behind(host))));
        for &host in hosts {
            self.note(host, "has a disk failure");
            self.hosts[host].is_disk_failed = true;
        }
        for (host, is_behind) in handlers {
            self.hosts[host].is_flagged |= is_behind && self.fault != Some(Fault::NoFlag);
            self.stand_alone(host);
            let drbd = self.drbd(host);
            (drbd.is_attached, drbd.is_suspended) = (false, drbd.is_primary);
        }
    }

    /// Whether DRBD shows the peer's disk as `UpToDate` or `DUnknown`.
    fn may_be_behind(&self, host: usize) -> bool {
        match self.peer(host) {
            Some(peer) => self.disk(peer) == DiskState::UpToDate,
            None => !self.hosts[host].drbd.as_ref().unwrap().is_peer_outdated,
        }
    }

    pub fn restore_disks(&mut self) {
        self.trace.push("all disks work again".into());
        for host in &mut self.hosts {
            (host.is_disk_failed, host.is_disk_hung) = (false, false);
        }
    }

    pub fn local(&self, host: usize, record: &Record) -> Local {
        let me = &self.hosts[host];
        let drbd = me.drbd.as_ref();
        let peer = replicas::peer(&record.state, NAMES[host]);
        Local {
            is_primary: drbd.is_some_and(|drbd| drbd.is_primary),
            is_suspended: drbd.is_some_and(|drbd| drbd.is_suspended),
            is_standalone: drbd.is_some_and(|drbd| drbd.link == Link::StandAlone),
            is_stalled: me.is_disk_hung,
            has_failed: me.is_flagged,
            is_diskless: drbd.is_some_and(|drbd| !drbd.is_attached),
            is_peer_live: peer.is_some_and(|peer| self.has_swarm(index(peer))),
            ..Local::default()
        }
    }

    /// One check of the watcher.
    pub fn watch(&mut self, host: usize) {
        let me = &self.hosts[host];
        let Some(cached) = me.stored.clone().filter(|_| me.is_on) else {
            return;
        };
        let fresh = self.read_record(host);
        let record = fresh.as_ref().unwrap_or(&cached);
        let resource = self.resource(host, record);
        let peer = resource.as_ref().and_then(|r| r.peers.values().next());
        let view = View {
            me: NAMES[host],
            epoch: self.epoch,
            link: peer.map_or(lease::Link::Cut, Into::into),
            up_to_date: self.disk(host) == DiskState::UpToDate,
            peer_agrees: false,
            peer_is_met: false,
            holder_down: false,
        };
        let local = self.local(host, record);
        let works = |peer: &str| {
            let peer = &self.hosts[index(peer)];
            !(peer.is_disk_hung || peer.is_disk_failed || peer.is_flagged)
        };
        let is_due = replicas::peer(&record.state, NAMES[host]).is_some_and(works);
        let handover = match is_due || self.fault == Some(Fault::BlindHandover) {
            true => Handover::Due,
            false => Handover::Wait,
        };
        let step = takeover::urgent(&record.state, &view, &local)
            .or_else(|| takeover::decide(&fresh.as_ref()?.state, &view, &local, handover));
        match step {
            None => {}
            Some(Step::Disconnect) => {
                self.note(host, "disconnects");
                self.stand_alone(host);
            }
            Some(Step::Withdraw(state)) => {
                self.note(host, "withdraws");
                self.write_record(*state);
            }
            Some(Step::Surrender) if self.may_reboot(host) => self.reboot(host),
            Some(Step::Surrender | Step::Abort) => self.abort(host),
            Some(Step::Resume(_)) => panic!("the fence handler never dies here"),
        }
    }

    fn may_reboot(&self, host: usize) -> bool {
        let managers = self.all().filter(|h| self.hosts[*h].epoch == self.epoch);
        let others_up = self.all().filter(|h| *h != host && self.has_swarm(*h));
        takeover::may_reboot(&self.record, NAMES[host], &[], 0)
            && (takeover::keeps_quorum(managers.count(), others_up.count())
                || self.fault == Some(Fault::BlindReboot))
    }

    fn reboot(&mut self, host: usize) {
        self.power_off(host);
        if !self.has_quorum() {
            self.violate(format!("the reboot of {} cost the quorum", NAMES[host]));
        }
        self.power_on(host);
    }

    fn abort(&mut self, host: usize) {
        // Requests to a hung disk cannot be aborted.
        if self.hosts[host].is_disk_hung {
            return;
        }
        self.note(host, "fails its suspended I/O");
        self.stand_alone(host);
        let drbd = self.drbd(host);
        (drbd.is_attached, drbd.is_suspended) = (false, false);
    }

    pub fn facts(&self, host: usize, record: &Record) -> Facts {
        let peer = replicas::peer(&record.state, NAMES[host]);
        let inspections = self.inspections();
        let replica = |name: &str| {
            let inspection = inspections.get(name).filter(|_| Some(name) == peer)?;
            inspection.replica(record, name)
        };
        Facts {
            has_failed: self.hosts[host].is_flagged,
            has_source: decision::usable_on(&record.state, self.epoch, replica).is_some(),
            ..Facts::default()
        }
    }

    pub fn is_identical_to_peer(&self, host: usize, record: &Record) -> bool {
        let checksum = |host: usize| {
            let (me, seen) = (&self.hosts[host], self.seen(host, record));
            let is_comparable = recovery::is_comparable(record, NAMES[host], &seen, me.is_flagged);
            let is_available = is_comparable && self.has_swarm(host) && !me.is_old;
            is_available.then(|| &me.replica().unwrap().writes)
        };
        let peer = replicas::peer(&record.state, NAMES[host]).map(index);
        (checksum(host).zip(peer.and_then(checksum)))
            .is_some_and(|(own, theirs)| own == theirs || self.fault == Some(Fault::NoComparison))
    }

    /// Executes an action of [`recovery`].
    pub fn recover_replica(&mut self, host: usize, action: Action) -> Result<(), String> {
        let record = self.record.clone().unwrap();
        match action {
            Action::Unmount | Action::Remount => self.hosts[host].is_mounted = false,
            Action::Demote => self.drbd(host).is_primary = false,
            Action::Attach => {
                self.hosts[host].file = Some(file(&record));
                self.attach(host)?;
            }
            Action::Recreate => {
                self.hosts[host].file = Some(file(&record));
                self.step(host, &record, &upkeep::Step::Down)?;
                if self.hosts[host].is_disk_failed {
                    return Err("Input/output error".into());
                }
                if self.hosts[host].replica_mut().disk != DiskState::Inconsistent
                    && self.group(host).has_space_for_resync(VOLUME, u64::MAX)
                {
                    let name = SnapshotName::generated(Kind::Resync, self.tick());
                    self.snapshot(host, &name);
                }
                self.hosts[host].replica_mut().lvm.tags.push(BLANK.into());
            }
            Action::ClearFailure => {
                if self.is_identical_to_peer(host, &record) {
                    self.note(host, "finds the replicas identical");
                }
                self.hosts[host].is_flagged = false;
            }
        }
        self.note(host, action);
        Ok(())
    }
}
