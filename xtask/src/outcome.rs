//! Results of a test run, parsed from libtest's output, and the policy for skipped tests.

use std::collections::BTreeSet;

use crate::step::Result;

/// Skip reasons that CI accepts. Any other skip means that CI failed to install something.
const ALLOWED_IN_CI: [&str; 4] = [
    // Depends on the CI machine's kernel. The smoke test creates real thin pools.
    "this kernel has no dm-thin-pool",
    // Optional inputs from Debian's kernel packages. The boot test uses the same files.
    "HIVE_TEST_MODULES",
    "HIVE_TEST_STUB",
    // DRBD 9 is not in Debian; the smoke test uses the in-tree module.
    "HIVE_DRBD_DEB",
];

/// A test, or a part of one, that did not run.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Skip {
    /// Program and test name.
    pub test: String,
    /// The reason that the test reported.
    pub reason: String,
}

/// Totals of a run.
#[derive(Debug, Default)]
pub struct Outcome {
    passed: usize,
    failed: usize,
    /// The cases that were not repeated, since their pass is recorded.
    recorded: usize,
    skips: BTreeSet<Skip>,
    /// Tests marked `#[ignore = "suite NAME"]`.
    deferred: BTreeSet<Skip>,
}

impl Outcome {
    /// Adds the output of a program run with `--show-output`, or with `--nocapture` on one thread.
    /// Returns the number of its tests that ran without a skip.
    pub fn add(&mut self, program: &str, output: &str) -> usize {
        let mut current = "";
        let mut skipped = BTreeSet::new();
        let (mut passed, mut failed) = (0, 0);
        for line in output.lines() {
            let skip = |test: &str, reason: &str| Skip {
                test: format!("{program} {test}"),
                reason: reason.to_owned(),
            };
            if let Some(counts) = line.strip_prefix("test result: ") {
                // The last line counts: a test may run its own program again in a namespace.
                (passed, failed) = (count(counts, " passed"), count(counts, " failed"));
            } else if let Some(header) = line.strip_prefix("---- ") {
                current = header.trim_end_matches(" stdout ----");
            } else if let Some((name, rest)) = line
                .strip_prefix("test ")
                .and_then(|l| l.split_once(" ... "))
            {
                current = name;
                if let Some(reason) = rest.strip_prefix("ignored") {
                    let reason = reason
                        .strip_prefix(", ")
                        .unwrap_or("ignored without a reason");
                    let suite = reason.strip_prefix("suite ");
                    match suite.is_some_and(|suite| crate::suites::includes(suite, program)) {
                        true => self.deferred.insert(skip(name, reason)),
                        false => self.skips.insert(skip(name, reason)),
                    };
                }
            }
            // The unit test of the checklist prints a simulated skip.
            if let Some((case, reason)) = line.split_once("SKIPPED: ")
                && reason != "simulated skip"
            {
                // A checklist prints the title of the test case first, and its other cases still run.
                if let Some(case) = case.strip_suffix(": ") {
                    self.skips.insert(skip(case, reason));
                } else {
                    skipped.insert(current);
                    self.skips.insert(skip(current, reason));
                }
            }
        }
        // libtest counts a test that returned early as passed.
        let passed = passed.saturating_sub(skipped.len());
        self.passed += passed;
        self.failed += failed;
        passed + failed
    }

    /// Counts cases whose recorded pass stands for this run.
    pub fn add_recorded(&mut self, count: usize) {
        self.recorded += count;
    }

    /// Counts a case that ended before it printed a result.
    pub fn add_killed(&mut self) {
        self.failed += 1;
    }

    /// Adds the totals of another thread.
    pub fn extend(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.recorded += other.recorded;
        self.skips.extend(other.skips);
        self.deferred.extend(other.deferred);
    }

    /// Prints the tests that lacked a prerequisite, then the totals.
    pub fn print(&self) {
        println!();
        for Skip { test, reason } in &self.skips {
            println!("SKIPPED {test}: {reason}");
        }
        if !self.deferred.is_empty() {
            let count = self.deferred.len();
            println!("{count} slow tests belong to the suites that `cargo xtask e2e` lists");
        }
        if self.recorded > 0 {
            println!("{} cases had already passed", self.recorded);
        }
        let skipped = self.skips.len() + self.deferred.len();
        println!(
            "{} passed, {} failed, {skipped} skipped",
            self.passed, self.failed
        );
    }

    /// Fails if no test ran or, in CI, if a skip is not on the allowlist.
    pub fn check(&self, in_ci: bool) -> Result {
        if self.passed + self.failed + self.recorded == 0 {
            return Err(
                "no test ran: the filter matches nothing, or all tests were skipped".into(),
            );
        }
        let is_allowed = |skip: &Skip| ALLOWED_IN_CI.iter().any(|text| skip.reason.contains(text));
        let rejected = self.skips.iter().filter(|skip| in_ci && !is_allowed(skip));
        let rejected: Vec<&str> = rejected.map(|skip| skip.test.as_str()).collect();
        match rejected.is_empty() {
            true => Ok(()),
            false => Err(format!(
                "CI does not allow skipping: {}",
                rejected.join(", ")
            )),
        }
    }
}

/// The number before `label` in "ok. 3 passed; 0 failed; …".
fn count(counts: &str, label: &str) -> usize {
    let number = counts
        .split_once(label)
        .and_then(|(before, _)| before.rsplit(' ').next()?.parse().ok());
    number.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(body: &str, passed: usize) -> Outcome {
        let mut outcome = Outcome::default();
        let output = format!("{body}\ntest result: ok. {passed} passed; 0 failed; 0 ignored\n");
        outcome.add("tests boot", &output);
        outcome
    }

    #[test]
    fn a_skip_is_attributed_to_its_test_and_fails_only_ci() {
        for body in [
            "test a ... ok\ntest b ... ok\n---- a stdout ----\nSKIPPED: not root",
            "test a ... SKIPPED: not root\nok\ntest b ... ok",
        ] {
            let outcome = outcome(body, 2);
            let skip = outcome.skips.first().unwrap();
            assert_eq!((&*skip.test, &*skip.reason), ("tests boot a", "not root"));
            assert_eq!(outcome.passed, 1);
            assert_eq!(outcome.check(false), Ok(()));
            assert!(outcome.check(true).unwrap_err().contains("tests boot a"));
        }
    }

    #[test]
    fn a_test_with_a_skipped_case_counts_as_run() {
        let outcome = outcome("test a ... DRBD 9: SKIPPED: HIVE_DRBD_DEB is not set", 1);
        assert_eq!((outcome.passed, outcome.skips.len()), (1, 1));
        assert_eq!(outcome.check(true), Ok(()));
    }

    #[test]
    fn a_run_without_a_completed_test_fails() {
        assert!(outcome("", 0).check(false).is_err());
        assert!(
            outcome("test a ... SKIPPED: no QEMU", 1)
                .check(false)
                .is_err()
        );
    }

    #[test]
    fn ci_accepts_the_allowlist_and_tests_that_a_suite_runs() {
        let accepts = |line| outcome(line, 2).check(true).is_ok();
        assert!(accepts("test a ... SKIPPED: HIVE_TEST_STUB is not set"));
        assert!(accepts("test a ... ignored, suite boot"));
        assert!(!accepts("test a ... ignored, suite swarm"));
        assert!(!accepts("test a ... ignored"));
    }
}
