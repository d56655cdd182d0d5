//! The longest time without a successful request. Pure.

use serde::Serialize;

use super::probe::Probe;

/// Seconds without a success after which a probe counts as failing. A script's attempt may take 5.
const FAILING: f64 = 7.0;

/// What one probe saw.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Gap {
    /// The request.
    #[serde(flatten)]
    pub probe: Probe,
    /// The longest time without a success since the power cut. `None` if the probe already failed before.
    pub longest_gap_seconds: Option<f64>,
    /// Whether it succeeded at the end.
    pub responding: bool,
    #[serde(skip)]
    last_success: f64,
}

impl Gap {
    pub(super) fn new(probe: Probe, worked_before: bool) -> Self {
        Self {
            probe,
            longest_gap_seconds: worked_before.then_some(0.0),
            responding: worked_before,
            last_success: 0.0,
        }
    }

    pub(super) fn succeed(&mut self, seconds: f64) {
        self.advance(seconds);
        self.last_success = self.last_success.max(seconds);
        self.responding = true;
    }

    pub(super) fn advance(&mut self, seconds: f64) {
        let open = seconds - self.last_success;
        self.longest_gap_seconds = self.longest_gap_seconds.map(|gap| gap.max(open));
        self.responding &= open < FAILING;
    }

    pub(super) fn has_failed(&self) -> bool {
        self.longest_gap_seconds.is_some() && !self.responding
    }

    pub(super) fn text(&self) -> String {
        match self.longest_gap_seconds {
            None => "not measured: it did not respond before the cut".into(),
            Some(_) if self.has_failed() => {
                format!("failed: no success after {:.0} s", self.last_success)
            }
            Some(seconds) => format!("{seconds:.1} s"),
        }
    }
}
