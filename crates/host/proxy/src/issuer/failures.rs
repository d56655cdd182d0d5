//! Remembers failed requests across restarts, and decides without I/O when a name may be requested again.
//!
//! A running Caddy repeats a request with growing pauses, and uses Let's Encrypt's staging CA for that. Only its first
//! attempt after a start counts against the limits, so the issuer controls those.

use std::collections::BTreeMap;
use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::probe::Obstacle;

/// Let's Encrypt allows five failed validations of a name, and one more after each such interval.
const REFILL: SignedDuration = SignedDuration::from_mins(12);
/// One is left for an attempt that a restart interrupts.
const BURST: i32 = 4;
/// After this long a probe's result is ignored: NAT or split DNS may hide from the issuer what the CA reaches.
const FIRST_PAUSE: SignedDuration = SignedDuration::from_mins(30);
/// Shorter pauses for weeks would make Let's Encrypt suspend the name.
const LAST_PAUSE: SignedDuration = SignedDuration::from_hours(6);
/// Let's Encrypt's longest limit lasts a week.
const MAX_BLOCK: SignedDuration = SignedDuration::from_hours(8 * 24);
const ACME_ERROR: &str = "urn:ietf:params:acme:error:";
/// The errors of RFC 8555 that mean that the CA did not find the issuer.
const UNREACHED: [&str; 5] = [
    "connection",
    "dns",
    "incorrectResponse",
    "tls",
    "unauthorized",
];

/// The failures of a name since its last certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Failure {
    /// The CAs that they concern.
    pub directories: Vec<String>,
    /// `None` while a new attempt is in progress.
    pub error: Option<String>,
    pub last: Timestamp,
    /// Whether a probe has failed since the last attempt.
    pub was_unreachable: bool,
    /// Whether the running Caddy leaves the name out.
    pub is_held: bool,
    attempts: u32,
    /// When the allowance of failures is whole again.
    refilled: Timestamp,
    /// The time that the CA named in refusing a request.
    blocked_until: Option<Timestamp>,
}

pub(super) type Failures = BTreeMap<String, Failure>;

/// Why a name is not requested now.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Wait {
    Ca(Timestamp),
    Allowance(Timestamp),
    Unreachable(Obstacle, Timestamp),
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Ca(time) | Self::Allowance(time) | Self::Unreachable(_, time)) = self;
        let time = (*time + SignedDuration::from_secs(59)).strftime("%F %R UTC");
        match self {
            Self::Ca(_) => write!(
                f,
                "the CA refuses requests until {time}, and hive tries again then"
            ),
            Self::Allowance(_) => write!(
                f,
                "CAs limit failed validations, so `hive apply` does not try again before {time}"
            ),
            Self::Unreachable(obstacle, _) => write!(
                f,
                "{obstacle}; hive tries again once that is fixed, and otherwise at {time}"
            ),
        }
    }
}

/// A line of Caddy's log.
#[derive(Deserialize)]
pub(super) struct Logged {
    pub identifier: String,
    error: String,
    msg: String,
    ts: f64,
}

impl Logged {
    /// `None` unless the line reports a failed request.
    pub fn parse(line: &str) -> Option<Self> {
        let logged: Self = serde_json::from_str(line).ok()?;
        (logged.msg == "could not get certificate from issuer").then_some(logged)
    }
}

impl Failure {
    pub fn record(&mut self, Logged { error, ts, .. }: Logged) {
        self.last = Timestamp::from_millisecond((ts * 1000.0) as i64).unwrap_or_default();
        if self.error.is_none() {
            self.attempts += 1;
            if error.contains(ACME_ERROR) || is_unreached(&error) {
                self.refilled = self.refilled.max(self.last) + REFILL;
            }
        }
        let named = retry_time(&error).map(|time| time.min(self.last + MAX_BLOCK));
        self.blocked_until = self.blocked_until.max(named);
        self.error = Some(error);
    }

    /// Notes that Caddy is about to make another attempt.
    pub fn release(&mut self) {
        (self.error, self.blocked_until) = (None, None);
        (self.was_unreachable, self.is_held) = (false, false);
    }

    /// Whether a probe can predict the next result.
    pub fn needs_probe(&self) -> bool {
        self.error.as_deref().is_some_and(is_unreached)
    }

    /// What keeps a deployment from requesting the name.
    pub fn wait(&self, obstacle: Option<&Obstacle>, now: Timestamp) -> Option<Wait> {
        let allowed = self.refilled - REFILL * (BURST - 1);
        match (self.blocked_until, obstacle) {
            _ if self.error.is_none() => None,
            (Some(time), _) if now < time => Some(Wait::Ca(time)),
            (_, Some(obstacle)) if self.needs_probe() && now < self.last + FIRST_PAUSE => {
                Some(Wait::Unreachable(obstacle.clone(), self.pause_end()))
            }
            _ => (now < allowed).then_some(Wait::Allowance(allowed)),
        }
    }

    /// Whether the issuer requests the name by itself. `is_reached` is the result of a current probe.
    pub fn is_due(&self, is_reached: bool, now: Timestamp) -> bool {
        let has_changed = match self.needs_probe() {
            true => is_reached && (self.was_unreachable || self.is_held),
            false => self.is_held || self.blocked_until.is_some(),
        };
        self.error.is_some()
            && self.wait(None, now).is_none()
            && (has_changed || now >= self.pause_end())
    }

    fn pause_end(&self) -> Timestamp {
        let doublings = self.attempts.saturating_sub(1).min(8);
        self.last + (FIRST_PAUSE * (1_i32 << doublings)).min(LAST_PAUSE)
    }
}

/// Whether the CA did not find the issuer.
fn is_unreached(error: &str) -> bool {
    let mut kinds = error.split(ACME_ERROR).skip(1);
    // Caddy 2.6 reports only that it has no other challenge to try.
    let offered = error
        .split_once("no solvers available")
        .and_then(|(_, rest)| rest.split_once("offered=["));
    offered.is_some_and(|(_, challenges)| challenges.contains("http-01"))
        || kinds.any(|kind| UNREACHED.iter().any(|known| kind.starts_with(known)))
}

/// Reads `retry after 2027-01-04 19:00:00 UTC`, or the same in RFC 3339.
fn retry_time(error: &str) -> Option<Timestamp> {
    let (_, rest) = error.split_once("retry after ")?;
    format!("{}Z", rest.get(..19)?).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const REFUSED: &str = "HTTP 400 urn:ietf:params:acme:error:connection - refused";
    const DOWN: Option<&Obstacle> = Some(&Obstacle::NoAddress);

    fn minute(number: i64) -> Timestamp {
        "2030-01-01T00:00:00Z".parse::<Timestamp>().unwrap() + SignedDuration::from_mins(number)
    }

    fn fail(failure: &mut Failure, error: &str, at: i64) {
        let line = serde_json::json!({
            "ts": minute(at).as_second() as f64, "identifier": "a", "error": error,
            "msg": "could not get certificate from issuer",
        });
        failure.record(Logged::parse(&line.to_string()).unwrap());
    }

    fn failed(error: &str) -> Failure {
        let mut failure = Failure::default();
        fail(&mut failure, error, 0);
        failure
    }

    #[test]
    fn a_name_is_requested_again_once_it_reaches_the_proxy() {
        let mut failure = failed(REFUSED);
        let wait = failure.wait(DOWN, minute(1)).unwrap().to_string();
        assert!(wait.starts_with("DNS has no") && wait.ends_with("2030-01-01 00:30 UTC"));
        assert_eq!(failure.wait(None, minute(1)), None);
        // The CA cannot reach what the issuer can, so another attempt is pointless.
        assert!(!failure.is_due(true, minute(1)));
        failure.was_unreachable = true;
        assert!(failure.is_due(true, minute(1)) && !failure.is_due(false, minute(29)));
        // The issuer may be unable to reach what the CA can.
        assert!(failure.is_due(false, minute(30)));
        assert_eq!(failure.wait(DOWN, minute(30)), None);
    }

    #[test]
    fn a_failed_validation_is_recognized_in_the_error_of_caddy_2_6() {
        let error = |offered: &str| {
            format!(
                "no solvers available for remaining challenges (configured=[http-01] offered=[{offered}] remaining=[dns-01])"
            )
        };
        assert!(failed(&error("http-01 dns-01")).needs_probe());
        // A wildcard.
        assert!(!failed(&error("dns-01")).needs_probe());
    }

    #[test]
    fn the_time_that_the_ca_names_is_kept() {
        for time in ["2030-01-01 03:22:00 UTC: see", "2030-01-01T03:22:00Z"] {
            let error = format!("HTTP 429 {ACME_ERROR}rateLimited - too many, retry after {time}");
            let failure = failed(&error);
            assert_eq!(failure.wait(None, minute(201)), Some(Wait::Ca(minute(202))));
            assert!(!failure.is_due(true, minute(201)) && failure.is_due(false, minute(202)));
        }
        let failure = failed("retry after 9999-01-01 00:00:00 UTC");
        assert!(failure.is_due(false, minute(8 * 24 * 60)));
    }

    #[test]
    fn a_ca_that_was_down_is_queried_at_any_deployment() {
        let mut failure = Failure::default();
        for _ in 0..10 {
            failure.release();
            fail(&mut failure, "dial tcp: connection refused", 0);
            assert_eq!(failure.wait(DOWN, minute(0)), None);
        }
    }

    #[test]
    fn no_sequence_of_deployments_and_probes_exceeds_the_allowance() {
        for seed in 0..50 {
            let mut random = fastrand::Rng::with_seed(seed);
            let (mut failure, mut allowance, mut attempts) = (failed(REFUSED), 4.0_f64, 0);
            for now in 1..600 {
                allowance = (allowance + 1.0 / 12.0).min(5.0);
                let is_reached = random.bool();
                failure.was_unreachable |= !is_reached;
                let obstacle = DOWN.filter(|_| !is_reached);
                let is_deployed = random.bool() && failure.wait(obstacle, minute(now)).is_none();
                if is_deployed || failure.is_due(is_reached, minute(now)) {
                    failure.release();
                    fail(&mut failure, REFUSED, now);
                    (allowance, attempts) = (allowance - 1.0, attempts + 1);
                    assert!(allowance > 0.9, "seed {seed}, minute {now}");
                }
            }
            assert!(attempts > 40, "seed {seed}");
        }
    }

    #[test]
    fn a_name_that_never_works_is_requested_four_times_a_day() {
        let (mut failure, mut attempts) = (failed(REFUSED), 0);
        for now in (0..365 * 24 * 60).step_by(10) {
            if failure.is_due(true, minute(now)) {
                failure.release();
                fail(&mut failure, REFUSED, now);
                attempts += 1;
            }
        }
        assert!((365 * 4 - 5..365 * 4 + 5).contains(&attempts), "{attempts}");
    }
}
