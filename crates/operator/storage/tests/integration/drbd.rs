//! DRBD 8.4: connections, the comparison of UUIDs, resyncs and writes.

use std::collections::BTreeMap;

use hive_volumes::seen::{Connection, DiskState, Peer, Resource};
use hive_volumes::storage::{self, Kind, SnapshotName};
use hive_volumes::{Record, replicas};

use crate::world::{Fault, NAMES, VOLUME, Volume, World};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Link {
    #[default]
    Trying,
    StandAlone,
    Connected(usize),
    SyncTarget(usize),
}

/// A resource that is up.
#[derive(Debug, Clone, Default)]
pub struct Drbd {
    /// The file that it was last adjusted to.
    pub config: String,
    pub link: Link,
    pub is_attached: bool,
    pub is_primary: bool,
    pub is_suspended: bool,
    /// It has neither met nor fenced its peer since it attached.
    pub is_only_consistent: bool,
    /// It has fenced its peer, or lost one that was resyncing.
    pub is_peer_outdated: bool,
    pub is_verifying: bool,
    pub discards: bool,
}

impl Drbd {
    fn names(&self, host: usize) -> bool {
        self.config.contains(&format!("on \"{}\"", NAMES[host]))
    }

    fn secret(&self) -> Option<&str> {
        self.config.lines().find(|l| l.contains("shared-secret"))
    }
}

impl World {
    pub fn drbd(&mut self, host: usize) -> &mut Drbd {
        self.hosts[host].drbd.as_mut().unwrap()
    }

    pub fn peer(&self, host: usize) -> Option<usize> {
        match self.hosts[host].drbd.as_ref()?.link {
            Link::Connected(peer) | Link::SyncTarget(peer) => Some(peer),
            Link::Trying | Link::StandAlone => None,
        }
    }

    fn attached(&self, host: usize) -> Option<&Volume> {
        let host = &self.hosts[host];
        host.replica()
            .filter(|_| host.drbd.as_ref().is_some_and(|d| d.is_attached))
    }

    pub fn disk(&self, host: usize) -> DiskState {
        let is_unsure = (self.hosts[host].drbd.as_ref()).is_some_and(|d| d.is_only_consistent);
        match self.attached(host).map(|volume| volume.disk) {
            None => DiskState::Diskless,
            Some(DiskState::UpToDate) if is_unsure => DiskState::Consistent,
            Some(disk) => disk,
        }
    }

    /// `/proc/drbd`. It does not name the peer, so hived takes the name from the record.
    pub fn resource(&self, host: usize, record: &Record) -> Option<Resource> {
        let drbd = self.hosts[host].drbd.as_ref()?;
        let other = self.peer(host).and_then(|p| self.hosts[p].drbd.as_ref());
        let peer = Peer {
            connection: match drbd.link {
                Link::Trying => Connection::Trying,
                Link::StandAlone => Connection::StandAlone,
                Link::SyncTarget(_) => Connection::SyncTarget,
                _ if other?.link == Link::SyncTarget(host) => Connection::SyncSource,
                Link::Connected(_) if drbd.is_verifying => Connection::Verifying,
                Link::Connected(_) => Connection::Connected,
            },
            primary: other.is_some_and(|other| other.is_primary),
            disk: self.peer(host).map_or(DiskState::Unknown, |p| self.disk(p)),
            out_of_sync: 0,
            carried: 0,
        };
        let stranger = (drbd.link != Link::StandAlone).then_some("another host");
        let name = replicas::peer(&record.state, NAMES[host]).or(stranger);
        Some(Resource {
            primary: drbd.is_primary,
            disk: self.disk(host),
            suspended: drbd.is_suspended,
            quorum: true,
            peers: BTreeMap::from_iter(name.map(|name| (name.to_owned(), peer))),
        })
    }

    pub fn disconnect(&mut self, host: usize) {
        let Some(peer) = self.peer(host) else { return };
        for (side, other) in [(host, peer), (peer, host)] {
            let is_peer_outdated = self.disk(other) == DiskState::Inconsistent;
            let is_usable = self.disk(side) == DiskState::UpToDate;
            let drbd = self.drbd(side);
            (drbd.link, drbd.is_peer_outdated) = (Link::Trying, is_peer_outdated);
            drbd.is_verifying = false;
            drbd.is_suspended = drbd.is_primary && !(is_peer_outdated && is_usable);
        }
    }

    /// `drbdadm disconnect --force`.
    pub fn stand_alone(&mut self, host: usize) {
        self.disconnect(host);
        self.drbd(host).link = Link::StandAlone;
    }

    /// Starts an online verify if DRBD allows one. It lasts until the connection ends.
    pub fn verify(&mut self, host: usize) {
        let Some(peer) = self.peer(host) else { return };
        if [host, peer].map(|side| self.disk(side)) == [DiskState::UpToDate; 2] {
            self.note(host, "starts a verify");
            self.drbd(host).is_verifying = true;
            self.drbd(peer).is_verifying = true;
        }
    }

    /// `drbdadm attach`. A new resource has no connection.
    pub fn attach(&mut self, host: usize) -> Result<(), String> {
        if self.hosts[host].is_disk_failed || self.hosts[host].replica().is_none() {
            return Err("cannot open the backing device".into());
        }
        let is_unmet = self.hosts[host].replica_mut().is_unmet;
        let drbd = self.hosts[host].drbd.get_or_insert_with(|| Drbd {
            link: Link::StandAlone,
            is_peer_outdated: is_unmet,
            ..Drbd::default()
        });
        if !std::mem::replace(&mut drbd.is_attached, true) {
            drbd.is_only_consistent = !drbd.is_peer_outdated;
            drbd.is_suspended &= !drbd.is_peer_outdated;
            // A reattached disk is compared as in a new connection.
            self.disconnect(host);
        }
        Ok(())
    }

    /// `drbdadm adjust`.
    pub fn adjust(&mut self, host: usize) -> Result<(), String> {
        let config = self.hosts[host].file.clone().ok_or("no such resource")?;
        self.attach(host)?;
        if self.hosts[host].is_flagged {
            self.violate(format!("{} connects a flagged replica", NAMES[host]));
        }
        if self.drbd(host).config != config {
            self.disconnect(host);
        }
        let drbd = self.drbd(host);
        drbd.config = config;
        if drbd.config.matches("\ton ").count() == 1 {
            drbd.link = Link::StandAlone;
        } else if drbd.link == Link::StandAlone {
            (drbd.link, drbd.discards) = (Link::Trying, false);
        }
        Ok(())
    }

    pub fn connect_all(&mut self) {
        // Starts elsewhere each time, so that no host always wins.
        let start = self.tick() as usize;
        let count = self.hosts.len();
        for (a, b) in (0..count * count).map(|n| ((n + start) / count % count, (n + start) % count))
        {
            self.connect(a, b);
        }
    }

    /// `a` dials `b`, which accepts any peer that knows its secret.
    fn connect(&mut self, a: usize, b: usize) {
        let trying = |h: usize| {
            self.hosts[h]
                .drbd
                .as_ref()
                .filter(|d| d.link == Link::Trying)
        };
        let is_reachable = self.responds(a) && self.responds(b) && !self.cut.contains(&(a, b));
        let (Some(x), Some(y), true) = (trying(a), trying(b), is_reachable && a != b) else {
            return;
        };
        if !x.names(b) {
            return;
        }
        let is_authentic = x.secret() == y.secret() || self.fault == Some(Fault::SharedSecret);
        let is_stranger = !y.names(a);
        let source = match is_authentic && !(x.is_primary && y.is_primary) {
            true => self.compare(a, b),
            false => Err(()),
        };
        for (side, other) in [(a, b), (b, a)] {
            let drbd = self.drbd(side);
            drbd.discards = false;
            drbd.link = source.map_or(Link::StandAlone, |_| Link::Connected(other));
            drbd.is_suspended &= source.is_err();
            drbd.is_peer_outdated &= source.is_err();
        }
        self.note(a, format!("dials {}: source {source:?}", NAMES[b]));
        let Ok(source) = source else { return };
        for side in [a, b] {
            if self.attached(side).is_some() {
                self.hosts[side].replica_mut().is_unmet = false;
            }
        }
        if is_stranger {
            self.violate(format!("{} took {} for its peer", NAMES[b], NAMES[a]));
        }
        let is_whole = |h| {
            self.attached(h)
                .is_some_and(|v| v.disk != DiskState::Inconsistent)
        };
        let upgraded = match source {
            Some(source) => vec![source],
            None if is_whole(a) && is_whole(b) => vec![a, b],
            None => Vec::new(),
        };
        for side in upgraded {
            self.drbd(side).is_only_consistent = false;
            self.hosts[side].replica_mut().disk = DiskState::UpToDate;
        }
        if let Some(source) = source {
            self.begin_resync(source, a + b - source);
        }
    }

    /// The source of the resync if one is needed, or an error if the connection is refused.
    fn compare(&self, a: usize, b: usize) -> Result<Option<usize>, ()> {
        let (Some(x), Some(y)) = (self.attached(a), self.attached(b)) else {
            // A diskless primary only takes a peer with the data that it has served.
            let has_primary = [a, b].iter().any(|h| {
                self.attached(*h).is_none() && self.hosts[*h].drbd.as_ref().unwrap().is_primary
            });
            return if has_primary { Err(()) } else { Ok(None) };
        };
        let drbd = |host: usize| self.hosts[host].drbd.as_ref().unwrap();
        let knows = |x: &Volume, y: &Volume| y.uuids.last().is_some_and(|u| x.uuids.contains(u));
        let is_unrelated = x
            .uuids
            .first()
            .zip(y.uuids.first())
            .is_some_and(|(x, y)| x != y);
        let is_whole = |volume: &Volume| volume.disk != DiskState::Inconsistent;
        let source = match (is_whole(x), is_whole(y), knows(x, y), knows(y, x)) {
            _ if is_unrelated => return Err(()),
            (false, false, ..) | (true, true, true, true) => return Ok(None),
            (true, false, ..) | (true, true, true, false) => a,
            (false, true, ..) | (true, true, false, true) => b,
            _ if drbd(a).discards == drbd(b).discards => return Err(()),
            _ if drbd(a).discards => b,
            _ => a,
        };
        match drbd(a + b - source).is_primary {
            true => Err(()),
            false => Ok(Some(source)),
        }
    }

    fn begin_resync(&mut self, source: usize, target: usize) {
        let name = SnapshotName::generated(Kind::Resync, self.tick());
        if self.hosts[target].replica_mut().disk != DiskState::Inconsistent
            && self.fault != Some(Fault::NoResyncSnapshot)
        {
            self.snapshot(target, &name);
        }
        let from = self.hosts[source].replica_mut();
        // Any resync clears bits as it goes, and DRBD still accepts the shared UUID until it has ended.
        let sent = from
            .bitmap
            .as_mut()
            .map(|(uuid, writes)| (*uuid, std::mem::take(writes)));
        let uuids = from.uuids.clone();
        let replica = self.hosts[target].replica_mut();
        let sent =
            sent.filter(|(uuid, _)| replica.is_partial || replica.uuids.last() == Some(uuid));
        replica.is_partial = sent.is_some();
        replica
            .writes
            .extend(sent.into_iter().flat_map(|(_, writes)| writes));
        (replica.disk, replica.uuids) = (DiskState::Inconsistent, uuids);
        self.drbd(target).link = Link::SyncTarget(source);
    }

    pub fn snapshot(&mut self, host: usize, name: &SnapshotName) {
        let mut snapshot = self.hosts[host].replica_mut().clone();
        snapshot.lvm.name = name.logical_volume(VOLUME);
        snapshot
            .lvm
            .tags
            .retain(|tag| tag.starts_with("hive.volume."));
        snapshot.lvm.tags.push(storage::created_tag(self.tick()));
        self.hosts[host].volumes.push(snapshot);
    }

    pub fn finish_resync(&mut self, target: usize) {
        let link = self.hosts[target].drbd.as_ref().map(|drbd| drbd.link);
        let (Some(Link::SyncTarget(source)), false) = (link, self.is_resync_slow) else {
            return;
        };
        let (Some(data), Some(_)) = (self.attached(source).cloned(), self.attached(target)) else {
            return;
        };
        let unsent = self.hosts[source].replica_mut().bitmap.take();
        let replica = self.hosts[target].replica_mut();
        let (writes, how) = match unsent.filter(|_| replica.is_partial) {
            Some((_, unsent)) => (&replica.writes | &unsent, "has resynced from its twin"),
            None => (data.writes.clone(), "has resynced in full"),
        };
        *replica = Volume {
            lvm: replica.lvm.clone(),
            writes,
            bitmap: None,
            is_partial: false,
            ..data
        };
        self.note(target, how);
        self.drbd(target).link = Link::Connected(source);
        self.drbd(target).is_only_consistent = false;
    }

    /// Continues without the peer.
    pub fn go_alone(&mut self, host: usize) {
        let uuid = self.tick();
        let drbd = self.drbd(host);
        (drbd.is_suspended, drbd.is_only_consistent) = (false, false);
        drbd.is_peer_outdated = true;
        self.hosts[host].replica_mut().uuids.push(uuid);
    }

    /// Returns whether the write is acknowledged.
    pub fn write(&mut self, host: usize) -> bool {
        let sides = [Some(host), self.peer(host)].into_iter().flatten();
        let disks: Vec<usize> = sides
            .filter(|h| self.disk(*h) == DiskState::UpToDate)
            .collect();
        if !self.hosts[host].is_mounted
            || self.drbd(host).is_suspended
            || disks.is_empty()
            || (disks.iter()).any(|h| self.hosts[*h].is_pool_full || self.hosts[*h].is_disk_hung)
        {
            return false;
        }
        let write = self.acknowledge(&disks);
        if let [alone] = disks[..] {
            self.hosts[alone].replica_mut().uuids.push(write);
        }
        if !self.hosts[disks[0]].replica_mut().is_superseded {
            self.check_complete(disks[0]);
        }
        true
    }

    /// Acknowledges a write that only these disks have.
    pub fn acknowledge(&mut self, disks: &[usize]) -> u64 {
        let write = self.tick();
        self.note(disks[0], format!("writes {write} to {disks:?}"));
        for side in disks {
            let replica = self.hosts[*side].replica_mut();
            replica.writes.insert(write);
            if let Some((_, unsent)) = &mut replica.bitmap {
                unsent.insert(write);
            }
        }
        self.kept.insert(write);
        if !self.hosts[disks[0]].replica_mut().is_superseded {
            self.required.insert(write);
        }
        write
    }

    pub fn check_complete(&mut self, host: usize) {
        let missing = &self.required - &self.hosts[host].replica().unwrap().writes;
        if let Some(write) = missing.first() {
            self.violate(format!("{} serves without write {write}", NAMES[host]));
        }
    }
}
