//! When a manager campaigns before Raft's timer expires. No I/O.
//!
//! Raft is safe whenever an election starts. These rules only keep a working leader in its role, and avoid split votes.

use std::time::Duration;

/// Between the turns of two candidates. Their probes can be half of this apart.
pub(super) const STAGGER: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    Campaign,
    /// Another manager has become the leader.
    Elected,
}

/// One manager's part in replacing a silent leader.
#[derive(Debug, Clone)]
pub(super) struct Candidacy {
    lost: String,
    /// The silence at which this manager campaigns, unless it has done so.
    due: Option<Duration>,
}

impl Candidacy {
    /// The `survivors` campaign in turn from `threshold` on, by name, since voters refuse one with a shorter log.
    pub fn new<'a>(
        me: &str,
        lost: &str,
        survivors: impl IntoIterator<Item = &'a str>,
        threshold: Duration,
    ) -> Self {
        let earlier = survivors.into_iter().filter(|host| *host < me);
        Self {
            lost: lost.to_owned(),
            due: Some(earlier.fold(threshold, |due, _| due + STAGGER)),
        }
    }

    /// Whether the other managers are worth asking. `silence` is that of the leader's kernel.
    pub fn is_due(&self, silence: Duration) -> bool {
        self.due.is_some_and(|due| silence >= due)
    }

    /// `leader` must be newer than the majority's agreement, which can take seconds.
    pub fn step(&mut self, leader: Option<&str>, silence: Duration, has_majority: bool) -> Step {
        if leader.is_some_and(|leader| leader != self.lost) {
            return Step::Elected;
        }
        if !(has_majority && self.is_due(silence)) {
            return Step::Wait;
        }
        self.due = None;
        Step::Campaign
    }
}
