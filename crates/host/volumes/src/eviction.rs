//! When a manager considers a host dead, before Swarm marks it down. No lease depends on this being right.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::record::State;

/// The interval and the timeout of a probe. Silence is counted in probes, so a pause of the probing host adds none.
pub const PROBE: Duration = Duration::from_millis(500);

/// How long each peer that has responded before has been unreachable.
#[derive(Debug, Default)]
pub struct Silences(BTreeMap<String, Duration>);

impl Silences {
    /// Records the result of a probe, in a stage of so many `hosts`.
    pub fn record(&mut self, peer: &str, has_responded: bool, hosts: usize) {
        if has_responded {
            self.0.insert(peer.to_owned(), Duration::ZERO);
        } else if let Some(silence) = self.0.get_mut(peer) {
            *silence += PROBE;
        }
        // After a network outage hosts return at different times, so its length counts against none of them.
        let silent = self.0.values().filter(|silence| !silence.is_zero()).count();
        if silent > 1 && 2 * silent >= hosts {
            for silence in self.0.values_mut() {
                *silence = PROBE.min(*silence);
            }
        }
    }

    /// Treats the peer as one that has never responded.
    pub fn forget(&mut self, peer: &str) {
        self.0.remove(peer);
    }

    /// Zero for a peer that responds, or never has.
    pub fn of(&self, peer: &str) -> Duration {
        self.0.get(peer).copied().unwrap_or_default()
    }
}

/// Whether a host that has observed this `silence` agrees to an eviction. Its probes may lag behind the leader's.
pub fn agrees(silence: Duration, threshold: Duration) -> bool {
    silence + 2 * PROBE >= threshold
}

/// Whether `me` mounts a volume of the evicted `peer` before a task asks for it. The lease applies as for any mount.
///
/// `silence` is that of the peer's kernel, by this host's own probes. A peer that still responds may be serving
/// clients, and keeps the volume until a task needs it.
pub fn may_mount_early(
    state: &State,
    me: &str,
    peer: &str,
    silence: Duration,
    threshold: Duration,
) -> bool {
    agrees(silence, threshold)
        && state
            .lease
            .holder
            .as_ref()
            .is_none_or(|holder| holder == peer)
        && state.lease.current.contains(me)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_counts_only_for_a_known_peer_while_most_hosts_respond() {
        let mut silences = Silences::default();
        let mut rounds = |count, a, b| {
            for _ in 0..count {
                silences.record("a", a, 3);
                silences.record("b", b, 3);
            }
            silences.0.get("a").copied()
        };
        assert_eq!(rounds(20, false, true), None);
        assert_eq!(rounds(1, true, true), Some(Duration::ZERO));
        assert_eq!(rounds(20, false, false), Some(PROBE));
        assert_eq!(rounds(4, false, true), Some(4 * PROBE));
        assert_eq!(rounds(1, true, true), Some(Duration::ZERO));
    }

    #[test]
    fn a_manager_that_still_reaches_the_host_does_not_agree() {
        let limit = Duration::from_secs(17);
        assert!(!agrees(Duration::ZERO, limit) && agrees(limit - PROBE, limit));
    }
}
