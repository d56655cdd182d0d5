//! The last result of each suite. The page in the manual is also where the results are stored.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{env, fs};

use crate::step::{self, Result};
use crate::suites::{SUITES, Suite};

const PAGE: &str = "docs/reference/suites.md";
const HEADER: &str = "# Test suites

`cargo xtask e2e SUITE` writes its result here when it has run a whole suite. The minutes are those of the last run that passed, on
two cores without KVM, and exclude compiling. A release instead of a commit means a run on the way to that release, possibly in parts.
The [support matrix](../support.md) says what is tested and what is not.

| Suite | Result | Commit | Minutes | Contents |
|---|---|---|---|---|
";

/// Variables with which a run does not stand for its suite.
const NARROWING: [&str; 5] = [
    "HIVE_BOXES",
    "HIVE_SEED",
    "HIVE_UNTIL",
    "HIVE_DRBD_DEB",
    "HIVE_IMAGE_DEBS",
];

/// A complete run of a suite.
#[derive(Debug, Clone, Copy)]
pub struct Run {
    pub has_passed: bool,
    pub skipped: usize,
    pub duration: Duration,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Row {
    result: String,
    commit: String,
    minutes: Option<u64>,
}

/// The rows by suite.
#[derive(Debug, Default)]
pub struct Results(BTreeMap<String, Row>);

impl Results {
    /// A missing page has no results.
    pub fn load() -> Self {
        Self::parse(&fs::read_to_string(step::root().join(PAGE)).unwrap_or_default())
    }

    fn parse(page: &str) -> Self {
        let row = |line: &str| {
            let mut cells = line.strip_prefix("| `")?.split('|').map(str::trim);
            let name = cells.next()?.strip_suffix('`')?.to_owned();
            let row = Row {
                result: cells.next()?.to_owned(),
                commit: cells.next()?.to_owned(),
                minutes: cells.next()?.parse().ok(),
            };
            Some((name, row))
        };
        Self(page.lines().filter_map(row).collect())
    }

    /// How long the suite's last passing run took.
    pub fn minutes(&self, suite: &Suite) -> Option<u64> {
        self.0.get(suite.name)?.minutes
    }

    fn insert(&mut self, suite: &Suite, run: Run, commit: String) {
        let row = self.0.entry(suite.name.to_owned()).or_default();
        row.commit = commit;
        row.result = match (run.has_passed, run.skipped) {
            (false, _) => "**Failed**".into(),
            (true, 0) => "Passed".into(),
            (true, skipped) => format!("Passed, {skipped} skipped"),
        };
        if run.has_passed {
            row.minutes = Some(run.duration.as_secs().div_ceil(60));
        }
    }

    fn page(&self) -> String {
        let mut suites = Vec::from_iter(SUITES);
        suites.sort_by_key(|suite| suite.name);
        let line = |suite: &Suite| {
            let row = self.0.get(suite.name).cloned().unwrap_or_else(|| Row {
                result: "Not run".into(),
                ..Row::default()
            });
            let minutes = row.minutes.map(|it| it.to_string()).unwrap_or_default();
            let (name, about) = (suite.name, suite.about);
            let Row { result, commit, .. } = row;
            format!("| `{name}` | {result} | {commit} | {minutes} | {about} |\n")
        };
        HEADER.to_owned() + &String::from_iter(suites.into_iter().map(line))
    }

    /// Writes the page, with a row for every suite.
    pub fn save(&self) -> Result {
        fs::write(step::root().join(PAGE), self.page()).map_err(|e| format!("writing {PAGE}: {e}"))
    }
}

/// The commit to which a run that starts now is attributed. There is none in CI, for a narrowed run, and outside a clone.
pub fn commit() -> Option<String> {
    let mut variables = NARROWING.iter().chain(&["CI"]);
    if variables.any(|name| env::var_os(name).is_some()) {
        return None;
    }
    let git = |arguments: &[&str]| step::read(&mut step::program("git", arguments)).ok();
    let head = git(&["rev-parse", "--short=8", "HEAD"])?;
    let changes = git(&["status", "--porcelain", "--", ":!*.md"])?;
    let suffix = match changes.trim() {
        "" => "",
        _ => " with changes",
    };
    Some(format!("{}{suffix}", head.trim()))
}

/// Replaces the suite's row.
pub fn record(suite: &Suite, run: Run, commit: String) -> Result {
    let mut results = Results::load();
    results.insert(suite, run, commit);
    results.save()?;
    println!("Recorded in {PAGE}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_has_every_suite() {
        let page = fs::read_to_string(step::root().join(PAGE)).unwrap();
        assert!(
            Results::parse(&page).page() == page,
            "{PAGE} is stale; run `cargo xtask docs --no-build`"
        );
    }

    #[test]
    fn a_failure_replaces_the_result_and_keeps_the_duration() {
        let (mut results, suite) = (Results::default(), &SUITES[0]);
        let mut run = |has_passed, seconds, commit: &str| {
            let run = Run {
                has_passed,
                skipped: 2,
                duration: Duration::from_secs(seconds),
            };
            results.insert(suite, run, commit.into());
            results = Results::parse(&results.page());
            let row = &results.0[suite.name];
            format!("{} {} {:?}", row.result, row.commit, row.minutes)
        };
        assert_eq!(run(true, 601, "a1"), "Passed, 2 skipped a1 Some(11)");
        assert_eq!(run(false, 5, "b2"), "**Failed** b2 Some(11)");
        assert_eq!(results.0[SUITES[1].name].result, "Not run");
    }
}
