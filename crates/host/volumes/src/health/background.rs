//! Limits the resyncs and schedules the online verifies of one host.

use std::collections::{BTreeMap, BTreeSet};

use crate::seen::{Connection, DiskState, Resource};

/// The resyncs that write to one host at a time.
const MAX_RESYNCS: usize = 2;
/// Between two verifies of a volume, in seconds.
pub const VERIFY_INTERVAL: u64 = 30 * 24 * 3600;

/// The minors whose resyncs should be paused. Those with the least data left run first, which never changes their order.
pub fn paused_resyncs(resources: &BTreeMap<u8, Resource>) -> BTreeSet<u8> {
    let peers = (resources.iter()).flat_map(|(minor, r)| r.peers.values().map(move |p| (minor, p)));
    let targets = peers.filter(|(_, peer)| peer.connection == Connection::SyncTarget);
    let targets = BTreeSet::from_iter(targets.map(|(minor, peer)| (peer.out_of_sync, *minor)));
    let waiting = targets.into_iter().skip(MAX_RESYNCS);
    waiting.map(|(_, minor)| minor).collect()
}

/// Whether a volume that was last verified at Unix time `last` is due.
///
/// Each minor has its own time in the interval, so that the volumes of a stage are verified one after the other
/// without coordination.
pub fn is_verify_due(minor: u8, last: u64, now: u64) -> bool {
    // Bit reversal spreads the usual, low minors evenly.
    let offset = VERIFY_INTERVAL / 256 * u64::from(minor.reverse_bits());
    let period = |time: u64| time.saturating_sub(offset) / VERIFY_INTERVAL;
    period(now) > period(last)
}

/// Whether a verify of `resource` can start, given `all` resources of this host.
pub fn may_verify<'a>(resource: &Resource, all: impl IntoIterator<Item = &'a Resource>) -> bool {
    let mut peers = all.into_iter().flat_map(|other| other.peers.values());
    let is_idle = peers.all(|p| !p.connection.is_up() || p.connection == Connection::Connected);
    is_idle && is_in_step(resource)
}

/// Whether all replicas are connected and up to date, with no resync or verify running.
pub fn is_in_step(resource: &Resource) -> bool {
    let mut peers = resource.peers.values();
    resource.disk == DiskState::UpToDate
        && !resource.peers.is_empty()
        && peers.all(|peer| {
            let is_usable = matches!(peer.disk, DiskState::UpToDate | DiskState::Diskless);
            peer.connection == Connection::Connected && is_usable
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seen::proc_drbd;

    fn resources(states: &[(&str, u64)]) -> BTreeMap<u8, Resource> {
        let lines = states.iter().zip(1..).map(|((state, kib), minor)| {
            format!(" {minor}: cs:{state} ro:Secondary/Primary ds:UpToDate/UpToDate C r-----\n oos:{kib}\n")
        });
        proc_drbd::read(&lines.collect::<String>(), |_| "peer".into()).unwrap()
    }

    #[test]
    fn the_two_smallest_resyncs_run() {
        let all = resources(&[
            ("SyncTarget", 900),
            ("PausedSyncT", 5),
            ("SyncSource", 1),
            ("SyncTarget", 70),
            ("SyncTarget", 70),
        ]);
        assert_eq!(paused_resyncs(&all), [1, 5].into());
    }

    #[test]
    fn each_volume_is_verified_once_per_interval_and_at_its_own_hour() {
        let (start, mut hours) = (1_800_000_000, BTreeSet::new());
        for minor in 1..=255 {
            let (mut last, mut count) = (start, 0);
            for now in (start..=start + 2 * VERIFY_INTERVAL).step_by(3600) {
                if is_verify_due(minor, last, now) {
                    (last, count) = (now, count + 1);
                    assert!(hours.insert(now), "minor {minor}");
                }
            }
            assert_eq!(count, 2);
        }
    }

    #[test]
    fn a_verify_waits_for_other_background_work() {
        for (other, expected) in [
            ("Connected", true),
            ("WFConnection", true),
            ("VerifyT", false),
        ] {
            let all = resources(&[("Connected", 0), (other, 0)]);
            assert_eq!(may_verify(&all[&1], all.values()), expected, "{other}");
        }
        let all = resources(&[("WFConnection", 0)]);
        assert!(!may_verify(&all[&1], all.values()));
    }
}
