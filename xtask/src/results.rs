//! The last result of each slow test case, with the code that was tested. Only the runner writes it, after every case.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use crate::step::{self, Result};
use crate::suites::{SUITES, Suite};

/// One line for each case: suite, case, verdict, commit, code and seconds, separated by tabs.
const RECORD: &str = "tests/results.tsv";
const PAGE: &str = "docs/reference/suites.md";
const HEADER: &str = "# Test suites

`cargo xtask e2e` generates this page from `tests/results.tsv`, where it records the last result of each test case. The minutes
exclude compiling. The [support matrix](../support.md) says what is tested and what is not.

| Suite | Result | Commits | Minutes | Contents |
|---|---|---|---|---|
";

/// Variables with which a run does not stand for its case.
const NARROWING: [&str; 6] = [
    "HIVE_BOXES",
    "HIVE_CLUSTER",
    "HIVE_SEED",
    "HIVE_UNTIL",
    "HIVE_DRBD_DEB",
    "HIVE_IMAGE_DEBS",
];
const CHANGES: &str = " with changes";

/// How a case has ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Verdict {
    /// It has not run to its end.
    #[default]
    Pending,
    Passed,
    /// It passed without some of its checks.
    Partial,
    /// A prerequisite was missing.
    Skipped,
    Failed,
}

impl Verdict {
    const ALL: [Self; 5] = [
        Self::Pending,
        Self::Passed,
        Self::Partial,
        Self::Skipped,
        Self::Failed,
    ];

    fn has_passed(self) -> bool {
        matches!(self, Self::Passed | Self::Partial)
    }
}

/// What is being tested.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Code {
    commit: String,
    /// Git's hash of the working tree without the manual and the results, so that committing results does not change it.
    tree: String,
}

impl Code {
    /// That of the workspace. There is none in CI, for a narrowed run, and outside a clone.
    pub fn current() -> Option<Self> {
        let mut variables = NARROWING.iter().chain(&["CI"]);
        match variables.any(|name| env::var_os(name).is_some()) {
            true => None,
            false => Self::of(&step::root()).ok(),
        }
    }

    fn of(root: &Path) -> Result<Self> {
        let git = |arguments: &[&str]| {
            let mut git = step::program("git", arguments);
            git.current_dir(root);
            git
        };
        let excluded = format!(":!{RECORD}");
        let paths = ["--", ".", ":!*.md", &excluded];
        let head = step::read(&mut git(&["rev-parse", "--short=8", "HEAD"]))?;
        let changes = step::read(git(&["status", "--porcelain"]).args(paths))?;
        let name = format!("xtask-index-{}", std::process::id());
        let index = root.join(step::read(&mut git(&["rev-parse", "--git-path", &name]))?.trim());
        let tree = step::read(
            git(&["add", "--all"])
                .args(paths)
                .env("GIT_INDEX_FILE", &index),
        )
        .and_then(|_| step::read(git(&["write-tree"]).env("GIT_INDEX_FILE", &index)));
        drop(fs::remove_file(index));
        Ok(Self {
            commit: head.trim().to_owned() + if changes.is_empty() { "" } else { CHANGES },
            tree: tree?.chars().take(12).collect(),
        })
    }

    /// Whether it is exactly `base` or a later commit.
    fn is_since(&self, base: &str) -> bool {
        let mut git = step::program("git", &["merge-base", "--is-ancestor", base, &self.commit]);
        !self.commit.ends_with(CHANGES) && git.output().is_ok_and(|it| it.status.success())
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Case {
    verdict: Verdict,
    code: Code,
    seconds: u64,
}

/// The cases by suite and name.
#[derive(Debug)]
pub struct Results {
    root: PathBuf,
    suites: BTreeMap<String, BTreeMap<String, Case>>,
}

impl Results {
    /// Reads those of the workspace.
    pub fn load() -> Result<Self> {
        Self::read(step::root())
    }

    fn read(root: PathBuf) -> Result<Self> {
        let text = match fs::read_to_string(root.join(RECORD)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            text => text.map_err(|error| format!("reading {RECORD}: {error}"))?,
        };
        let parse = |line: &str| {
            let [suite, name, verdict, commit, tree, seconds] =
                Vec::from_iter(line.split('\t'))[..]
            else {
                return None;
            };
            let case = Case {
                verdict: Verdict::ALL
                    .into_iter()
                    .find(|it| format!("{it:?}") == verdict)?,
                code: Code {
                    commit: commit.into(),
                    tree: tree.into(),
                },
                seconds: seconds.parse().ok()?,
            };
            Some((suite.to_owned(), name.to_owned(), case))
        };
        let mut suites = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (number, line) in (1..).zip(text.lines()) {
            let invalid = || {
                format!("{RECORD}:{number}: not a result; delete the line to run its case again")
            };
            let (suite, name, case) = parse(line).ok_or_else(invalid)?;
            suites.entry(suite).or_default().insert(name, case);
        }
        Ok(Self { root, suites })
    }

    /// Sets which cases a suite has. The results of those that it had before stay.
    pub fn list(&mut self, suite: &str, cases: impl IntoIterator<Item = String>) {
        let mut old = self.suites.remove(suite).unwrap_or_default();
        let cases = cases.into_iter().map(|name| {
            let case = old.remove(&name).unwrap_or_default();
            (name, case)
        });
        self.suites.insert(suite.to_owned(), cases.collect());
    }

    /// Whether a case has passed with this code, or at the commit `since` or a later one.
    pub fn has_passed(&self, suite: &str, name: &str, code: &Code, since: Option<&str>) -> bool {
        let case = self.suites.get(suite).and_then(|cases| cases.get(name));
        case.is_some_and(|case| {
            case.verdict.has_passed()
                && (case.code.tree == code.tree
                    || since.is_some_and(|base| case.code.is_since(base)))
        })
    }

    /// Replaces the result of a case.
    pub fn insert(&mut self, suite: &str, name: &str, verdict: Verdict, code: &Code, seconds: u64) {
        let case = Case {
            verdict,
            code: code.clone(),
            seconds,
        };
        self.suites
            .entry(suite.to_owned())
            .or_default()
            .insert(name.to_owned(), case);
    }

    /// How long the suite takes, if all its cases have passed.
    pub fn minutes(&self, suite: &Suite) -> Option<u64> {
        let cases = self.suites.get(suite.name)?.values();
        let seconds = cases.map(|case| case.verdict.has_passed().then_some(case.seconds));
        Some(seconds.sum::<Option<u64>>()?.div_ceil(60))
    }

    fn row(&self, suite: &Suite) -> String {
        let cases = Vec::from_iter(
            self.suites
                .get(suite.name)
                .into_iter()
                .flat_map(BTreeMap::values),
        );
        let count = |verdict| cases.iter().filter(|case| case.verdict == verdict).count();
        let (all, passed) = (
            cases.len(),
            count(Verdict::Passed) + count(Verdict::Partial),
        );
        let result = match (count(Verdict::Failed), count(Verdict::Partial)) {
            _ if count(Verdict::Pending) == all => "Not run".to_owned(),
            (failed @ 1.., _) => format!("**{failed} of {all} cases failed**"),
            _ if passed < all => format!("Incomplete: {passed} of {all} cases passed"),
            (_, 0) => "Passed".to_owned(),
            (_, partial) => format!("Passed; {partial} of {all} cases skipped a check"),
        };
        let ended = cases.iter().filter(|case| case.verdict != Verdict::Pending);
        let commits = BTreeSet::from_iter(ended.map(|case| case.code.commit.as_str()));
        let commits = Vec::from_iter(commits).join(", ");
        let minutes = self
            .minutes(suite)
            .map(|it| it.to_string())
            .unwrap_or_default();
        format!(
            "| `{}` | {result} | {commits} | {minutes} | {} |\n",
            suite.name, suite.about
        )
    }

    fn page(&self) -> String {
        let mut suites = Vec::from_iter(SUITES);
        suites.sort_by_key(|suite| suite.name);
        HEADER.to_owned() + &String::from_iter(suites.into_iter().map(|suite| self.row(suite)))
    }

    /// Writes the record and the page. A killed run leaves each of them whole.
    pub fn save(&self) -> Result {
        let mut record = String::new();
        for (suite, cases) in &self.suites {
            for (
                name,
                Case {
                    verdict,
                    code,
                    seconds,
                },
            ) in cases
            {
                record += &format!(
                    "{suite}\t{name}\t{verdict:?}\t{}\t{}\t{seconds}\n",
                    code.commit, code.tree
                );
            }
        }
        for (name, text) in [(RECORD, record), (PAGE, self.page())] {
            let (path, new) = (
                self.root.join(name),
                self.root.join(name).with_extension("new.md"),
            );
            (fs::write(&new, text).and_then(|()| fs::rename(&new, path)))
                .map_err(|error| format!("writing {name}: {error}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_that_of_the_record() {
        let page = fs::read_to_string(step::root().join(PAGE)).unwrap();
        assert!(
            Results::load().unwrap().page() == page,
            "{PAGE} is stale; run `cargo xtask docs --no-build`"
        );
    }

    #[test]
    fn a_clone_resumes_after_the_cases_that_passed_with_its_code() {
        let directory = env::temp_dir().join(format!("xtask-results-{}", std::process::id()));
        let shell = |script: &str| {
            let script = format!(
                "commit() {{ git add -A; git -c user.name=a -c user.email=a@a.test commit -qm a; }}; {script}"
            );
            step::read(step::program("sh", &["-ec", &script]).current_dir(&directory)).unwrap();
        };
        fs::create_dir(&directory).unwrap();
        shell(
            "git init -q first; cd first; mkdir -p tests docs/reference; echo 1 >code.rs; commit",
        );
        let (first, second, suite) = (
            directory.join("first"),
            directory.join("second"),
            &SUITES[0],
        );
        let names = ["a", "b", "c"].map(String::from);
        let (mut results, code) = (
            Results::read(first.clone()).unwrap(),
            Code::of(&first).unwrap(),
        );
        results.list(suite.name, names.clone());
        results.insert(suite.name, "a", Verdict::Passed, &code, 61);
        assert!(
            results
                .row(suite)
                .contains("Incomplete: 1 of 3 cases passed")
        );
        results.insert(suite.name, "b", Verdict::Failed, &code, 1);
        results.save().unwrap();

        shell("cd first; echo text >README.md; commit; git clone -q . ../second");
        let mut results = Results::read(second.clone()).unwrap();
        let due = |results: &Results| {
            let code = Code::of(&second).unwrap();
            String::from_iter(
                names
                    .iter()
                    .filter(|it| !results.has_passed(suite.name, it, &code, None))
                    .cloned(),
            )
        };
        assert_eq!(due(&results), "bc");
        assert!(results.row(suite).contains("**1 of 3 cases failed**"));
        results.list(suite.name, ["a".to_owned()]);
        assert!(
            results
                .row(suite)
                .contains(&format!("| Passed | {} | 2 |", code.commit))
        );
        shell("echo 2 >second/new.rs");
        assert_eq!(due(&results), "abc");
        assert!(Code::of(&second).unwrap().commit.ends_with(CHANGES));
        fs::remove_dir_all(directory).unwrap();
    }
}
