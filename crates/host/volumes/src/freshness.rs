//! Whether a replica has every acknowledged write, judged from the hosts' status reports.
//!
//! A disk state alone does not show that: a disconnected secondary stays `UpToDate` while the primary writes. Everything
//! that selects a backup's source, allows a restart or a deletion, or reports a volume's health asks [`Replicas`].
//!
//! DRBD notices a lost peer only after a timeout. Until then a replica whose peer does not report is judged current,
//! unless the lease says otherwise.

use std::collections::BTreeMap;

use hive_inventory::volumes::{Cause, ResourceReport, VolumePeerReport, VolumeReport};

use crate::lease::Lease;
use crate::seen::{Connection, DiskState};

/// What is known about the data of one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// It has every acknowledged write.
    Current,
    /// It is `UpToDate`, but a host that it cannot reach may have written since.
    Unconfirmed,
    /// It lacks writes, its disk is faulty, or the host has no replica attached.
    Stale,
    /// The host does not report, and no host that does is connected to it.
    Unknown,
}

impl Freshness {
    /// Whether it is `UpToDate`, and nothing is known to be newer.
    pub fn is_up_to_date(self) -> bool {
        matches!(self, Self::Current | Self::Unconfirmed)
    }
}

/// The reports of one volume, collected from pairs of a short host name and that host's report.
#[derive(Debug, Clone, Default)]
pub struct Replicas<'a> {
    reports: BTreeMap<&'a str, &'a VolumeReport>,
    lease: Option<&'a Lease>,
}

impl<'a> FromIterator<(&'a str, &'a VolumeReport)> for Replicas<'a> {
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a VolumeReport)>>(reports: I) -> Self {
        Self {
            reports: reports.into_iter().collect(),
            lease: None,
        }
    }
}

impl<'a> Replicas<'a> {
    /// Adds the lease of the swarm's record. It only rules replicas out, since it may predate a swarm recovery.
    #[must_use]
    pub fn with_lease(self, lease: Option<&'a Lease>) -> Self {
        Self { lease, ..self }
    }

    /// Judges the replica on `host`.
    pub fn freshness(&self, host: &str) -> Freshness {
        let disk = match self.reports.get(host) {
            Some(report) => report.resource.as_ref().map(|own| &own.disk),
            None => match self.views_of(host).find(|(_, view)| is_up(view)) {
                Some((_, view)) => Some(&view.disk),
                None => return Freshness::Unknown,
            },
        };
        if !disk.is_some_and(|disk| is_up_to_date(disk)) || self.is_ruled_out(host) {
            return Freshness::Stale;
        }
        let is_writing = self.resource(host).is_some_and(is_writing);
        match (self.is_overtaken(host), is_writing) {
            (true, false) => Freshness::Stale,
            (true, true) => Freshness::Unconfirmed,
            (false, true) => Freshness::Current,
            (false, false) if self.is_confirmed(host) => Freshness::Current,
            (false, false) => Freshness::Unconfirmed,
        }
    }

    /// Whether the replica on `host` has every acknowledged write.
    pub fn is_current(&self, host: &str) -> bool {
        self.freshness(host) == Freshness::Current
    }

    /// The reporting hosts to read the volume from: the primary if it is current, or else all that are.
    pub fn sources(&self) -> Vec<&'a str> {
        let current = self.resources().filter(|(host, _)| self.is_current(host));
        let (primary, others): (Vec<_>, Vec<_>) = current.partition(|(_, own)| own.primary);
        let best = if primary.is_empty() { others } else { primary };
        best.into_iter().map(|(host, _)| host).collect()
    }

    /// Whether `host`, with or without a replica, is connected to an up-to-date one on `peer`, without a resync.
    pub fn reaches(&self, host: &str, peer: &str) -> bool {
        self.freshness(peer).is_up_to_date() && self.both_see(host, peer, is_established)
    }

    /// Whether two replicas are up to date, and connected without a resync.
    pub fn are_in_sync(&self, a: &str, b: &str) -> bool {
        self.freshness(a).is_up_to_date()
            && self.reaches(a, b)
            && self.both_see(a, b, |view| is_up_to_date(&view.disk))
    }

    /// Whether the replica on `host` is current and in sync with another one.
    pub fn is_redundant(&self, host: &str) -> bool {
        self.is_current(host)
            && self
                .peers(host)
                .any(|(peer, _)| self.are_in_sync(host, peer))
    }

    /// Whether `host`, with or without a replica, is connected to all its peers without a resync, and completes I/O.
    pub fn is_fully_connected(&self, host: &str) -> bool {
        self.resource(host).is_some_and(|own| !own.suspended)
            && self.peers(host).all(|(_, view)| is_established(view))
    }

    /// Whether `host` has a connection with a current peer that is known to differ, as an online verify finds.
    pub fn differs(&self, host: &str) -> bool {
        self.peers(host).any(|(_, view)| {
            Connection::named(&view.connection) == Some(Connection::Connected)
                && is_up_to_date(&view.disk)
                && view.out_of_sync > 0
        })
    }

    fn resource(&self, host: &str) -> Option<&'a ResourceReport> {
        self.reports.get(host)?.resource.as_ref()
    }

    fn resources(&self) -> impl Iterator<Item = (&'a str, &'a ResourceReport)> {
        (self.reports.iter()).filter_map(|(host, report)| Some((*host, report.resource.as_ref()?)))
    }

    fn peers(&self, host: &str) -> impl Iterator<Item = (&'a String, &'a VolumePeerReport)> {
        self.resource(host).into_iter().flat_map(|own| &own.peers)
    }

    /// How the other hosts see `host`.
    fn views_of(
        &self,
        host: &str,
    ) -> impl Iterator<Item = (&'a ResourceReport, &'a VolumePeerReport)> {
        (self.resources()).filter_map(move |(_, other)| Some((other, other.peers.get(host)?)))
    }

    /// Whether at least one of two hosts reports, and each that does has such a view of the other.
    fn both_see(&self, a: &str, b: &str, test: impl Fn(&VolumePeerReport) -> bool) -> bool {
        let sees = |from: &str, to: &str| {
            let own = self.reports.get(from)?.resource.as_ref();
            Some(own.and_then(|own| own.peers.get(to)).is_some_and(&test))
        };
        let views = [sees(a, b), sees(b, a)];
        views.contains(&Some(true)) && !views.contains(&Some(false))
    }

    /// DRBD cannot record the failure of a disk on that disk, and DRBD 8.4 does not know the lease.
    fn is_ruled_out(&self, host: &str) -> bool {
        let trouble = self.reports.get(host).and_then(|r| r.trouble.as_deref());
        let is_faulty = matches!(
            trouble.and_then(Cause::of),
            Some(Cause::DiskHung | Cause::DiskFailed)
        );
        // The lease of a DRBD 9 volume is empty.
        let current = self.lease.map(|lease| &lease.current);
        is_faulty || current.is_some_and(|hosts| !hosts.is_empty() && !hosts.contains(host))
    }

    /// Whether another host writes without `host`, or has done so.
    fn is_overtaken(&self, host: &str) -> bool {
        let mut others = self.resources().filter(|(other, _)| *other != host);
        others.any(|(_, other)| {
            let view = other.peers.get(host);
            (is_writing(other) && !view.is_some_and(|view| is_up_to_date(&view.disk)))
                || (is_up_to_date(&other.disk) && view.is_some_and(is_outdated))
        })
    }

    /// Whether no other host can have written without `host`, which does not write itself.
    fn is_confirmed(&self, host: &str) -> bool {
        let Some(own) = self.resource(host) else {
            return (self.views_of(host)).any(|(other, view)| other.quorum && is_up(view));
        };
        let is_connected = |peer: &String| self.both_see(host, peer, is_up);
        !own.suspended
            && (own.peers.values().all(is_outdated)
                || (own.quorum && own.peers.keys().any(is_connected)))
    }
}

/// Whether the host is a primary that acknowledges writes.
fn is_writing(resource: &ResourceReport) -> bool {
    resource.primary && !resource.suspended && resource.quorum
}

fn is_up_to_date(disk: &str) -> bool {
    DiskState::named(disk) == Some(DiskState::UpToDate)
}

fn is_outdated(view: &VolumePeerReport) -> bool {
    DiskState::named(&view.disk) == Some(DiskState::Outdated)
}

fn is_up(view: &VolumePeerReport) -> bool {
    Connection::named(&view.connection).is_some_and(Connection::is_up)
}

fn is_established(view: &VolumePeerReport) -> bool {
    Connection::named(&view.connection).is_some_and(Connection::is_established)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Freshness::{Current, Stale, Unconfirmed, Unknown};
    use super::*;

    /// `DISK FLAGS PEER:CONNECTION:DISK...`. The flags are `p`rimary, `s`uspended, `m`inority and `h`ung.
    fn report(text: &str) -> VolumeReport {
        let words: Vec<_> = text.split(' ').collect();
        let peers = words[2..].iter().map(|peer| {
            let parts: Vec<_> = peer.split(':').collect();
            let view = json!({"connection": parts[1], "primary": false, "disk": parts[2], "out_of_sync": 0});
            (parts[0], view)
        });
        let has = |flag| words[1].contains(flag);
        let volume = json!({
            "turn": 1, "birthmark": "", "size": 1, "minor": 1, "file_system": "xfs", "settled": true, "part": "copy",
            "trouble": has('h').then(|| Cause::DiskHung.message("")),
            "resource": {
                "primary": has('p'), "disk": words[0], "suspended": has('s'), "quorum": !has('m'),
                "peers": peers.collect::<BTreeMap<_, _>>(),
            },
        });
        serde_json::from_value(volume).unwrap()
    }

    /// The states that the simulation of DRBD 8.4 lacks.
    #[test]
    fn judges_single_replicas_quorum_and_hung_disks() {
        for (text, expected) in [
            ("UpToDate -", [Current, Unknown]),
            ("UpToDate ph b:Connected:UpToDate", [Stale, Current]),
            ("UpToDate ps b:Trying:DUnknown", [Unconfirmed, Unknown]),
            ("UpToDate pm b:Trying:DUnknown", [Unconfirmed, Unknown]),
            ("UpToDate - b:Trying:Outdated", [Current, Unknown]),
            ("Diskless p b:Connected:UpToDate", [Stale, Current]),
            ("Marvellous - b:Sideways:UpToDate", [Stale, Unknown]),
            (
                "UpToDate - b:Trying:DUnknown c:Connected:Diskless",
                [Current, Unknown],
            ),
            (
                "UpToDate m b:Connected:UpToDate c:Trying:DUnknown",
                [Unconfirmed, Unconfirmed],
            ),
        ] {
            let report = report(text);
            let replicas = Replicas::from_iter([("a", &report)]);
            let judged = ["a", "b"].map(|host| replicas.freshness(host));
            assert_eq!(judged, expected, "{text}");
        }
    }

    #[test]
    fn the_lease_rules_out_a_replica_that_has_not_noticed_its_fence() {
        let report = report("UpToDate - b:Connected:UpToDate");
        let lease = Lease {
            current: ["b".to_owned()].into(),
            ..Lease::default()
        };
        let replicas = Replicas::from_iter([("a", &report)]);
        assert_eq!(replicas.sources(), ["a"]);
        assert!(replicas.with_lease(Some(&lease)).sources().is_empty());
    }
}
