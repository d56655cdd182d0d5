//! When to retry a step of reconciliation, and when its failure needs the operator.

use std::fmt::Display;
use std::time::Duration;

use crate::upkeep::Step;

const MAX_DELAY: Duration = Duration::from_secs(60);
/// These failures span 30 s, which outlasts the election of a new leader.
const REPORTED_FAILURES: u32 = 5;
/// A step that succeeds without effect may be waiting for a peer. These repetitions span about the same time.
const REPORTED_REPETITIONS: u32 = 7;

/// The attempts at a volume's next step.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Backoff {
    /// `None` while observing the host is what fails.
    step: Option<Step>,
    attempts: u32,
    error: Option<String>,
}

impl Backoff {
    /// Records an attempt, and returns the delay before the next step.
    pub fn attempted(&mut self, step: &Step, result: Result<(), impl Display>) -> Duration {
        if !self.is_retrying(step) {
            *self = Self {
                step: Some(step.clone()),
                ..Self::default()
            };
        }
        self.attempts += 1;
        let had_failed = self.error.is_some();
        self.error = result.err().map(|error| error.to_string());
        match (&self.error, self.attempts) {
            (None, 1) => Duration::ZERO,
            (None, _) if had_failed => Duration::ZERO,
            (None, attempts) => delay(attempts - 2),
            (Some(_), attempts) => delay(attempts),
        }
    }

    /// Records that the host could not be observed, and returns the delay before the next attempt.
    pub fn observation_failed(&mut self, error: impl Display) -> Duration {
        if self.step.is_some() {
            self.reset();
        }
        self.attempts += 1;
        self.error = Some(error.to_string());
        delay(self.attempts)
    }

    /// Whether this step was the last one attempted.
    pub fn is_retrying(&self, step: &Step) -> bool {
        self.step.as_ref() == Some(step)
    }

    /// Forgets all attempts.
    pub fn reset(&mut self) {
        *self = Self::default();
    }

    /// Why the attempts have made no progress.
    pub fn message(&self) -> Option<String> {
        match (&self.step, &self.error) {
            (Some(step), Some(error)) => Some(format!("{step}: {error}")),
            (Some(step), None) if self.attempts > 1 => Some(format!(
                "{step}: done {} times, and nothing changed",
                self.attempts
            )),
            (Some(_), None) => None,
            (None, error) => error.clone(),
        }
    }

    /// Whether the lack of progress has lasted long enough to report.
    pub fn is_persistent(&self) -> bool {
        match self.error {
            Some(_) => self.attempts >= REPORTED_FAILURES,
            None => self.attempts >= REPORTED_REPETITIONS,
        }
    }
}

fn delay(exponent: u32) -> Duration {
    Duration::from_secs(1 << exponent.min(6)).min(MAX_DELAY)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAILURE: Result<(), &str> = Err("lvcreate: no");
    const SUCCESS: Result<(), &str> = Ok(());

    #[test]
    fn failures_back_off_and_are_reported_after_30_s() {
        let mut backoff = Backoff::default();
        let step = Step::CreateBacking { bytes: 1 };
        let mut delays = Vec::new();
        for _ in 0..8 {
            let elapsed: u64 = delays.iter().sum();
            delays.push(backoff.attempted(&step, FAILURE).as_secs());
            assert_eq!(backoff.is_persistent(), elapsed >= 30, "after {elapsed} s");
        }
        assert_eq!(delays, [2, 4, 8, 16, 32, 60, 60, 60]);
        let message = backoff.message().unwrap();
        assert_eq!(message, "creating the logical volume: lvcreate: no");
    }

    #[test]
    fn a_success_after_a_failure_has_no_delay() {
        let mut backoff = Backoff::default();
        backoff.attempted(&Step::Adjust, FAILURE);
        assert!(backoff.message().is_some() && !backoff.is_persistent());
        assert_eq!(backoff.attempted(&Step::Adjust, SUCCESS), Duration::ZERO);
        assert!(!backoff.is_persistent());
        assert_eq!(backoff.attempted(&Step::Adjust, SUCCESS).as_secs(), 2);
        backoff.reset();
        assert_eq!(backoff, Backoff::default());
    }

    #[test]
    fn failed_observations_back_off_and_are_reported() {
        let mut backoff = Backoff::default();
        backoff.attempted(&Step::Adjust, FAILURE);
        let delays = [(); 5].map(|()| backoff.observation_failed("lvs: no").as_secs());
        assert_eq!(delays, [2, 4, 8, 16, 32]);
        assert!(backoff.is_persistent());
        assert_eq!(backoff.message().as_deref(), Some("lvs: no"));
    }

    #[test]
    fn only_a_step_without_effect_is_delayed() {
        let mut backoff = Backoff::default();
        for step in [Step::WriteFile, Step::CreateMetaData, Step::Adjust] {
            assert_eq!(backoff.attempted(&step, SUCCESS), Duration::ZERO);
            assert_eq!(backoff.message(), None);
        }
        let delays = [(); 6].map(|()| backoff.attempted(&Step::Adjust, SUCCESS).as_secs());
        assert_eq!(delays, [1, 2, 4, 8, 16, 32]);
        assert!(backoff.is_persistent());
        assert!(backoff.message().unwrap().contains("7 times"));
        assert_eq!(backoff.attempted(&Step::Mint, SUCCESS), Duration::ZERO);
    }
}
