//! What hived does with the decisions of `hive_volumes`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use hive_inventory::volumes::Cause;
use hive_volumes::decision::{Decision, Input, decide};
use hive_volumes::health::takeover;
use hive_volumes::inspection::{Inspection, Inspections, Replica, Request};
use hive_volumes::peers::{self, LeaseQuery, Replication};
use hive_volumes::relocation::{self, Outage};
use hive_volumes::repair::{self, Action};
use hive_volumes::seen::DiskState;
use hive_volumes::storage::{self, Group, Kind, LogicalVolume, SnapshotName};
use hive_volumes::switch::{self, Metadata, Replaced};
use hive_volumes::upkeep::{self, BLANK, Backing, DockerVolume, Here, Mount, Next, Seen, Step};
use hive_volumes::{Birth, Part, Record, lease, replicas, resource};

use crate::drbd::Link;
use crate::world::{Fault, NAMES, VOLUME, Volume, World, Writes, index};

pub fn file(record: &Record) -> String {
    let addresses =
        (NAMES.iter().zip(1..)).map(|(name, n)| (name.to_string(), IpAddr::from([10, 0, 0, n])));
    resource::render(record, &addresses.collect(), "0123456789abcdef").unwrap()
}

impl World {
    pub fn group(&self, host: usize) -> Group {
        let host = &self.hosts[host];
        let pool = LogicalVolume {
            name: "pool".into(),
            bytes: 100 << 30,
            used: Some(if host.is_pool_full { 10_000 } else { 1000 }),
            ..LogicalVolume::default()
        };
        let volumes = host.volumes.iter().map(|volume| {
            let mut lvm = volume.lvm.clone();
            let is_forgetful = self.fault == Some(Fault::RepeatedClone);
            // The tag is still set once, or reconciliation would not end.
            if is_forgetful && host.replica().is_none() {
                lvm.tags.retain(|tag| !tag.starts_with("hive.cloned."));
            }
            lvm
        });
        Group(
            volumes
                .chain([pool])
                .filter(|_| !host.is_disk_failed || host.is_listed_when_failed)
                .collect(),
        )
    }

    pub fn seen(&self, host: usize, record: &Record) -> Seen {
        let me = &self.hosts[host];
        let size = record.state.size;
        Seen {
            backing: self.group(host).get(VOLUME).map(|volume| Backing {
                bytes: volume.bytes,
                tags: volume.tags.clone(),
                active: true,
            }),
            no_group: self.group(host).0.is_empty(),
            file: me.file.clone(),
            resource: self.resource(host, record),
            device: me.drbd.as_ref().map(|_| size),
            mount: me.is_mounted.then_some(Mount { grown_to: size }),
            users: me.is_mounted.into(),
            docker: match me.has_docker_volume {
                true => DockerVolume::Ours,
                false => DockerVolume::Absent,
            },
            ..Seen::default()
        }
    }

    pub fn is_made(&self, host: usize, record: &Record) -> bool {
        let backing = self.seen(host, record).backing;
        record.state.part(NAMES[host]).is_some()
            && backing.is_some_and(|backing| upkeep::is_made(record, NAMES[host], &backing))
    }

    /// `is_promoting` adds the query that precedes a promotion.
    fn here<'a>(
        &self,
        host: usize,
        record: &Record,
        file: &'a str,
        is_promoting: bool,
    ) -> Here<'a> {
        let (me, seen) = (NAMES[host], self.seen(host, record));
        let theirs = |peer: &str| {
            self.resource(index(peer), record)
                .filter(|_| self.has_swarm(index(peer)))
        };
        let is_forgotten = |host| {
            self.fault != Some(Fault::ForgottenChange)
                && repair::is_forgotten(record, self.epoch, &self.group(host))
        };
        let confirms = |peer| {
            theirs(peer).is_some_and(|resource| peers::confirms(record, peer, me, &resource))
                && !is_forgotten(host)
                && !is_forgotten(index(peer))
        };
        let is_idle = |peer| {
            theirs(peer)
                .is_some_and(|resource| peers::replication(&resource, me) == Replication::Idle)
        };
        let query = peers::lease_query(record, me, self.epoch, &seen);
        let live = self.all().filter(|host| self.has_swarm(*host));
        let live = live.map(|host| NAMES[host].to_owned()).collect();
        Here {
            me,
            epoch: self.epoch,
            file,
            stranger: None,
            peer_agrees: matches!(query, Some(LeaseQuery::Confirmation(peer)) if confirms(peer))
                || peers::needs_own_confirmation(record, self.epoch)
                    && (!is_forgotten(host) || self.fault == Some(Fault::ForgottenPeer)),
            peer_is_met: matches!(query, Some(LeaseQuery::Replication(peer)) if is_idle(peer))
                || is_promoting && peers::up_to_date_peer(record, me, &seen).is_some_and(is_idle),
            holder_down: peers::is_holder_down(record, me, Some(&live)),
        }
    }

    pub fn read_record(&self, host: usize) -> Option<Record> {
        self.record.clone().filter(|_| self.has_swarm(host))
    }

    /// One step of reconciliation. Returns whether it changed anything.
    pub fn reconcile(&mut self, host: usize) -> bool {
        let Some(record) = self.read_record(host) else {
            return false;
        };
        let (seen, file) = (self.seen(host, &record), file(&record));
        let here = self.here(host, &record, &file, false);
        let decision = decide(&Input {
            record: &record,
            group: &self.group(host),
            seen: &seen,
            here: &here,
            facts: &self.facts(host, &record),
            is_stalled: self.hosts[host].is_disk_hung,
            is_identical_to_peer: self.is_identical_to_peer(host, &record),
            has_deletion_failed: false,
        });
        let decision = match decision {
            Decision::Repair(Action::SetAside) if self.fault == Some(Fault::NoSetAside) => {
                Decision::Reconcile(upkeep::next(&record, &here, &seen))
            }
            Decision::Repair(Action::Keep(name))
                if self.fault == Some(Fault::SupersededSnapshotDeleted) =>
            {
                Decision::Repair(Action::Delete(name))
            }
            decision => decision,
        };
        let result = match decision {
            Decision::Recover(action) => self.recover_replica(host, action).map(|()| true),
            Decision::Repair(action) => self.act(host, &action).map(|()| true),
            Decision::Reconcile(Next::Do(step)) => {
                self.act(host, &Action::Step(step)).map(|()| true)
            }
            Decision::Reconcile(Next::Stuck(why)) => Err(why),
            Decision::Reconcile(Next::Wait(_) | Next::Settled) => Ok(false),
        };
        let damage = (self.is_damaged && seen.resource.is_some())
            .then(|| Cause::FileSystemDamaged.message("XFS"));
        self.hosts[host].trouble = result.clone().err().or(damage);
        result == Ok(true)
    }

    pub fn reconcile_fully(&mut self, host: usize) {
        let is_done = (0..40).any(|_| !self.reconcile(host));
        self.assert(is_done, "reconciliation does not end");
    }

    fn act(&mut self, host: usize, action: &Action) -> Result<(), String> {
        let (record, now) = (self.record.clone().unwrap(), self.tick());
        let me = &mut self.hosts[host];
        let needs_down = matches!(
            action,
            Action::SetAside
                | Action::Retire(_)
                | Action::Initialize(_)
                | Action::Declare
                | Action::Step(Step::CreateMetaData)
        );
        assert!(
            !needs_down || me.drbd.is_none(),
            "{action} while the resource is up"
        );
        let needs_disk = match action {
            Action::Step(step) => matches!(step, Step::CreateMetaData | Step::RemoveBacking),
            _ => true,
        };
        if needs_disk && me.is_disk_failed {
            return Err("Input/output error".into());
        }
        match action {
            Action::Step(step) => self.step(host, &record, step)?,
            Action::SetAside => {
                let replica = me.replica_mut();
                let is_inconsistent = replica.disk == DiskState::Inconsistent;
                let tags = &mut replica.lvm.tags;
                tags.extend(is_inconsistent.then(|| storage::INCONSISTENT_TAG.into()));
                tags.push(storage::created_tag(now));
                replica.lvm.name =
                    SnapshotName::generated(Kind::Former, now).logical_volume(VOLUME);
            }
            Action::Keep(name) => {
                let mut volumes = me.volumes.iter_mut();
                let snapshot = volumes.find(|v| v.lvm.name == name.logical_volume(VOLUME));
                snapshot.unwrap().lvm.name = name.to_former().logical_volume(VOLUME);
            }
            Action::Tag(tag) => me.replica_mut().lvm.tags.push(tag.clone()),
            Action::Delete(name) => me
                .volumes
                .retain(|v| v.lvm.name != name.logical_volume(VOLUME)),
            Action::Clone(name) => {
                assert!(me.replica().is_none());
                let origin = me
                    .volumes
                    .iter()
                    .find(|v| v.lvm.name == name.logical_volume(VOLUME));
                let mut clone = Volume::blank(&record);
                clone.writes = origin.unwrap().writes.clone();
                let generation = storage::generation_tag(record.state.hosts[NAMES[host]].back);
                clone.lvm.tags.extend([BLANK.into(), generation]);
                me.volumes.push(clone);
            }
            Action::Retire(name) => me.replica_mut().lvm.name = name.logical_volume(VOLUME),
            Action::TagSnapshot(name, tag) => {
                let snapshot =
                    (me.volumes.iter_mut()).find(|it| it.lvm.name == name.logical_volume(VOLUME));
                snapshot.unwrap().lvm.tags.push(tag.clone());
            }
            Action::Initialize(metadata) => {
                me.file = Some(file(&record));
                let replica = me.replica_mut();
                replica.lvm.tags.retain(|tag| tag != BLANK);
                replica
                    .lvm
                    .tags
                    .extend(record.state.hosts[NAMES[host]].tag());
                (replica.disk, replica.uuids) = match metadata {
                    Metadata::Unrelated => (DiskState::UpToDate, vec![now]),
                    Metadata::Ahead(shared) => {
                        replica.bitmap = Some((shared.uuid, Writes::new()));
                        (DiskState::UpToDate, vec![shared.uuid, now])
                    }
                    Metadata::Behind(shared) => (DiskState::Outdated, vec![shared.uuid]),
                };
            }
            Action::Declare => {
                let replica = me.replica_mut();
                (replica.disk, replica.uuids, replica.bitmap) =
                    (DiskState::UpToDate, vec![now], None);
            }
            other => panic!("{other:?} is not simulated"),
        }
        self.note(host, action);
        Ok(())
    }

    pub fn step(&mut self, host: usize, record: &Record, step: &Step) -> Result<(), String> {
        let me = &mut self.hosts[host];
        match step {
            Step::CreateBacking { .. } if me.is_disk_failed => return Err("no volume group".into()),
            Step::CreateBacking { .. } => {
                me.volumes.push(Volume::blank(record));
                me.replica_mut().lvm.tags.push(BLANK.into());
            }
            Step::CreateMetaData => {
                let replica = me.replica_mut();
                (replica.disk, replica.uuids) = (DiskState::Inconsistent, Vec::new());
                (replica.bitmap, replica.is_partial) = (None, false);
                replica.lvm.tags.retain(|tag| tag != BLANK);
                replica
                    .lvm
                    .tags
                    .extend(record.state.part(NAMES[host]).and_then(Part::tag));
            }
            Step::WriteFile => {
                me.file = Some(file(record));
                if me.drbd.is_some() && !me.replica().is_some_and(|v| v.lvm.has_tag(BLANK)) {
                    self.adjust(host)?;
                }
            }
            Step::Adjust => self.adjust(host)?,
            Step::ConnectAndDiscard => self.connect_and_discard(host),
            Step::MakeAnew => {
                me.replica_mut().lvm.tags.push(BLANK.into());
                self.step(host, record, &Step::Down)?;
            }
            Step::Down if me.is_mounted => return Err("the device is held open".into()),
            Step::Down => {
                // A secondary that leaves a primary in order marks itself outdated.
                let is_left_behind = self.peer(host).is_some_and(|p| self.drbd(p).is_primary);
                if is_left_behind && self.disk(host) == DiskState::UpToDate {
                    self.hosts[host].replica_mut().disk = DiskState::Outdated;
                }
                self.disconnect(host);
                self.hosts[host].drbd = None;
            }
            Step::Demote => self.drbd(host).is_primary = false,
            Step::RemoveBacking => me.volumes.retain(|volume| volume.lvm.name != VOLUME),
            Step::RemoveFile => me.file = None,
            Step::CreateDockerVolume => me.has_docker_volume = true,
            Step::RemoveDockerVolume => me.has_docker_volume = false,
            Step::Mint => self.mint(host, record)?,
            Step::Promote => self.promote(host, record).then_some(()).ok_or("refused")?,
            Step::Format => {
                if !self.kept.is_empty() {
                    self.violate(format!("{} formats a volume with data", NAMES[host]));
                }
                self.write_record(record.state.changed(|next| next.birth = Birth::Formatted));
            }
            Step::Write(state) => self.write_record((**state).clone()),
            other => panic!("{other:?} is not simulated"),
        }
        Ok(())
    }

    pub fn connect_and_discard(&mut self, host: usize) {
        let drbd = self.drbd(host);
        (drbd.link, drbd.discards) = (Link::Trying, true);
    }

    /// DRBD's `fence-peer` handler.
    pub fn fence(&mut self, host: usize) {
        let is_suspended = (self.hosts[host].drbd.as_ref()).is_some_and(|d| d.is_suspended);
        if let Some(record) = self.read_record(host).filter(|_| is_suspended)
            && takeover::may_fence(&record.state, NAMES[host], &self.local(host, &record))
            && let Ok(state) = lease::fence(&record.state, NAMES[host], self.epoch)
        {
            self.note(host, "fences its peer");
            self.write_record(state);
            self.go_alone(host);
        }
    }

    /// Creates the first data generation.
    fn mint(&mut self, host: usize, record: &Record) -> Result<(), String> {
        let (uuid, is_single) = (self.tick(), replicas::is_single(&record.state));
        if self.hosts[host].is_disk_failed {
            return Err("Input/output error".into());
        }
        if is_single {
            self.step(host, record, &Step::Down)?;
        }
        for side in [host].into_iter().chain(self.peer(host)) {
            let replica = self.hosts[side].replica_mut();
            (replica.disk, replica.uuids) = (DiskState::UpToDate, vec![uuid]);
            replica.is_unmet = is_single;
            if let Some(drbd) = &mut self.hosts[side].drbd {
                drbd.is_only_consistent = false;
            }
        }
        Ok(())
    }

    /// Returns whether the host is primary afterwards.
    fn promote(&mut self, host: usize, record: &Record) -> bool {
        let (seen, file) = (self.seen(host, record), file(record));
        let view = upkeep::view(record, &self.here(host, record, &file, true), &seen);
        let Some(Ok(state)) = view.map(|view| lease::acquire(&record.state, &view)) else {
            return false;
        };
        let me = &self.hosts[host];
        if self.is_damaged || me.is_flagged || me.is_disk_hung || self.drbd(host).is_suspended {
            return false;
        }
        self.write_record(state);
        self.drbd(host).is_primary = true;
        self.drbd(host).is_suspended = self.peer(host).is_none();
        self.fence(host);
        true
    }

    /// The volume driver mounts the volume. Returns whether it did.
    pub fn start(&mut self, host: usize) -> bool {
        let is_ready = |r: &Record| r.state.birth == Birth::Formatted && self.is_made(host, r);
        let record = self.read_record(host).filter(is_ready);
        if !record.is_some_and(|record| self.promote(host, &record)) {
            return false;
        }
        self.note(host, "mounts");
        self.hosts[host].is_mounted = true;
        self.hosts[host].replica_mut().is_superseded = false;
        self.check_complete(host);
        true
    }

    pub fn inspections(&self) -> Inspections {
        let inspect = |host: usize| {
            let me = &self.hosts[host];
            let record = me
                .stored
                .as_ref()
                .filter(|r| r.state.part(NAMES[host]).is_some());
            let resource = record.and_then(|record| self.resource(host, record));
            let shows_flag = me.is_flagged && !me.is_old && self.fault != Some(Fault::HiddenFlag);
            let replica = resource.as_ref().map(Replica::from);
            let replica = replica.map(|r| {
                if shows_flag {
                    r.after_disk_failure()
                } else {
                    r
                }
            });
            let inspection = Inspection {
                epoch: me.epoch,
                groups: BTreeMap::from([("vg".into(), self.group(host))]),
                replicas: BTreeMap::from_iter(replica.map(|replica| (VOLUME.into(), replica))),
            };
            (NAMES[host].to_owned(), inspection)
        };
        self.all()
            .filter(|host| self.responds(*host))
            .map(inspect)
            .collect()
    }

    /// The leader's check for a replica to replace.
    pub fn replace_overdue(&mut self) {
        let Some(mut record) = self.record.clone().filter(|_| self.has_quorum()) else {
            return;
        };
        let missing = self
            .all()
            .filter(|host| !self.has_swarm(*host))
            .map(|host| {
                let gone_for = Duration::from_secs(self.clock - self.hosts[host].last_seen);
                (NAMES[host].to_owned(), gone_for)
            });
        let outage = Outage {
            missing: missing.collect(),
            is_maintenance: false,
        };
        if self.fault == Some(Fault::StaleSurvivor) {
            record.state.lease.current = record.state.copies().map(str::to_owned).collect();
        }
        let hosts = self.inspections();
        if let Some(lost) = outage.overdue(&self.policy)
            && let Some((_, planned)) =
                relocation::replacement([&record].into_iter(), lost, &hosts, &self.policy)
        {
            self.note(index(lost), format!("is replaced by {}", planned.to));
            self.write_record(planned.state);
        }
    }

    /// `hived volumes request`. The daemon dies after `limit` actions.
    pub fn request(&mut self, host: usize, request: &Request, limit: usize) -> Result<(), String> {
        match request {
            Request::Accept { snapshot, .. } => {
                self.accept(host, snapshot.as_ref(), Replaced::Keep, limit)?
            }
            Request::Switch { snapshot, .. } => {
                self.accept(host, Some(snapshot), Replaced::Delete, limit)?
            }
            Request::CreateSnapshot { snapshot, .. } => self.snapshot(host, snapshot),
            Request::DeleteSnapshot { snapshot, .. } => {
                self.act(host, &Action::Delete(snapshot.clone()))?;
                self.hosts[host].is_pool_full = false;
                self.forget_destroyed();
            }
            other => panic!("{other:?} is not simulated"),
        }
        Ok(())
    }

    fn accept(
        &mut self,
        host: usize,
        snapshot: Option<&SnapshotName>,
        replaced: Replaced,
        limit: usize,
    ) -> Result<(), String> {
        let record = self.read_record(host).ok_or("no swarm")?;
        let (seen, group, me) = (self.seen(host, &record), self.group(host), NAMES[host]);
        let actions = match snapshot {
            None => repair::accept(&record, me, self.epoch, &seen),
            Some(name) => switch::start(&record, me, self.epoch, &seen, &group, name, replaced),
        };
        let mut actions = actions.map_err(|refusal| refusal.to_string())?;
        for action in actions.iter_mut().take(limit) {
            if let Action::Step(Step::Write(state)) = action {
                self.give_up_writes(host, snapshot);
                self.hosts[host].is_flagged = false;
                if let Some(origin) = &mut state.origin
                    && self.fault == Some(Fault::UnboundedReplacement)
                {
                    origin.replaces_since = Some(0);
                }
            }
            self.act(host, action)?;
        }
        match limit < actions.len() {
            true => Err("interrupted".into()),
            false => Ok(()),
        }
    }

    /// The operator has agreed to lose what the accepted data lacks.
    pub fn give_up_writes(&mut self, host: usize, snapshot: Option<&SnapshotName>) {
        let name = snapshot.map_or(VOLUME.to_owned(), |name| name.logical_volume(VOLUME));
        for (index, other) in self.hosts.iter_mut().enumerate() {
            for volume in &mut other.volumes {
                volume.is_superseded = index != host || volume.lvm.name != name;
                if !volume.is_superseded {
                    self.required = &self.required & &volume.writes;
                }
            }
        }
    }
}
