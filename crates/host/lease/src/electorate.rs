//! The managers whose votes count, across promotions and demotions.
//!
//! A host may rely on a list of managers for 6 s after it has changed. During that time the others need a majority of
//! the former list too, or wait if they may have missed a list.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How long a lease outlives the list that granted it, so that new managers can be asked.
pub(crate) const CARRY_OVER: Duration = Duration::from_secs(1);
/// The 6 s and [`CARRY_OVER`].
const TRANSITION: Duration = Duration::from_secs(7);
/// A hung holder keeps its address for one more term.
const OVERLAP: Duration = TRANSITION.saturating_add(crate::LONG_TERM);
/// A longer gap between two observations may hide a list.
const GAP: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Electorate {
    pub current: BTreeSet<String>,
    /// Each with the time until which it counts.
    former: Vec<(BTreeSet<String>, Duration)>,
    observed: Duration,
    /// No lease is acquired earlier.
    pub settled: Duration,
}

impl Electorate {
    pub fn observe(&mut self, at: Duration, managers: BTreeSet<String>) {
        if managers != self.current {
            if self.current.is_empty() || at > self.observed + GAP {
                self.settled = at + TRANSITION;
            }
            let former = std::mem::replace(&mut self.current, managers);
            if !former.is_empty() {
                self.former.push((former, at + OVERLAP));
            }
        }
        self.observed = at;
    }

    pub fn expire(&mut self, now: Duration) {
        self.former.retain(|(_, until)| now < *until);
    }

    pub fn lists(&self) -> impl Iterator<Item = &BTreeSet<String>> {
        let former = self.former.iter().map(|(list, _)| list);
        former.chain([&self.current])
    }

    /// The highest value that a majority of every list reaches. A voter without a value counts as the lowest.
    pub fn majority<T: Ord>(&self, value: impl Fn(&str) -> Option<T>) -> Option<T> {
        let of_list = |list: &BTreeSet<String>| {
            let mut values: Vec<_> = list.iter().map(|voter| value(voter)).collect();
            values.sort_unstable_by(|a, b| b.cmp(a));
            values.into_iter().nth(list.len() / 2).flatten()
        };
        self.lists().map(of_list).min().flatten()
    }
}
