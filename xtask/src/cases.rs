//! Runs slow tests. Each case has its own process, time limit and log, and a failure does not stop the others.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{env, thread};

use crate::outcome::Outcome;
use crate::programs::{self, Program, locked};
use crate::results::{Code, Results, Verdict};
use crate::step::{self, Parts, Result};
use crate::suites::Selection;
use crate::{slow_motion, test};

/// The variable with an optional deadline (Unix time). Volume test cases that might not finish by then are skipped.
pub const UNTIL: &str = "HIVE_UNTIL";
/// The variable with the time limit of a case, as timeout(1) reads it.
const LIMIT: &str = "HIVE_CASE_LIMIT";
const DEFAULT_LIMIT: &str = "4h";
/// The exit status of timeout(1) after the limit.
const TIMED_OUT: i32 = 124;

/// Which recorded passes are not repeated.
#[derive(Debug, Clone, Copy)]
pub enum Resume<'a> {
    /// Every case runs.
    Never,
    /// Those with the current code, and those at this commit or a later one.
    Since(Option<&'a str>),
}

/// One run of tests.
pub struct Runner<'a> {
    pub programs: &'a [Program],
    /// The suite under which the results are recorded, if any.
    pub suite: Option<&'a str>,
    /// A substring of the names of the tests to run.
    pub filter: &'a str,
    pub resume: Resume<'a>,
}

impl Runner<'_> {
    /// Runs the cases of each selection one at a time, because emulated hosts starve each other.
    pub fn run(
        &self,
        selections: &[Selection],
        parts: &mut Parts,
        outcome: &mut Outcome,
    ) -> Result {
        let mut all = Vec::new();
        for tests in selections {
            all.push((tests, names(self.programs, tests)?));
        }
        let recording = self.suite.zip(Code::current());
        let mut results = Results::load()?;
        if let Some((suite, _)) = recording {
            let cases = all
                .iter()
                .flat_map(|(tests, names)| names.iter().map(|it| title(tests, it)));
            results.list(suite, cases);
        }
        for (tests, names) in &mut all {
            names.retain(|name| name.contains(self.filter));
            if let (Some((suite, code)), Resume::Since(since)) = (&recording, self.resume) {
                let count = names.len();
                names.retain(|name| !results.has_passed(suite, &title(tests, name), code, since));
                outcome.add_recorded(count - names.len());
            }
        }
        let shared = Mutex::new((results, parts, outcome));
        let run = |tests: &Selection, name: &str| {
            let (title, start) = (title(tests, name), Instant::now());
            eprintln!("\n== {title}");
            let ended = self.execute(tests, name);
            let (results, parts, outcome) = &mut *locked(&shared);
            let (verdict, mut result) = judge(tests.program, ended, outcome);
            if let Some((suite, code)) = &recording {
                results.insert(suite, &title, verdict, code, start.elapsed().as_secs());
                result = result.and(results.save());
            }
            parts.add(&title, start.elapsed(), result);
        };
        for group in all.chunk_by(|(tests, _), _| tests.overlaps_next) {
            thread::scope(|scope| {
                for (tests, names) in group {
                    scope.spawn(|| names.iter().for_each(|name| run(tests, name)));
                }
            });
        }
        Ok(())
    }

    fn execute(&self, tests: &Selection, name: &str) -> Result<Ended> {
        let mut command = programs::find(self.programs, tests.program)?.command();
        command.args([
            "--nocapture",
            "--test-threads=1",
            "--include-ignored",
            "--exact",
            name,
        ]);
        let defaults = tests.environment.iter().copied();
        command.envs(defaults.filter(|(name, _)| env::var_os(name).is_none()));
        let limit = env::var(LIMIT).unwrap_or_else(|_| match self.suite {
            Some(test::SOAK) => "0".into(),
            _ => DEFAULT_LIMIT.into(),
        });
        // In the foreground, Ctrl-C still reaches the test.
        command = step::wrapped(
            "timeout",
            &["--foreground", "--kill-after=60", &limit],
            &command,
        );
        if let Some(cores) = tests.cores {
            command = slow_motion::fitting(command, cores, until()?)?;
        }
        let directory = step::target().join("e2e");
        let log = directory.join(title(tests, name).replace([' ', ':'], "-") + ".log");
        let file = fs::create_dir_all(&directory).and_then(|()| File::create(&log));
        let file = file.map_err(|error| format!("creating {}: {error}", log.display()))?;
        let (status, output) =
            programs::tee(command, file).map_err(|error| format!("running {name}: {error}"))?;
        Ok(Ended {
            status,
            output,
            log,
        })
    }
}

/// A case whose process has exited.
struct Ended {
    status: ExitStatus,
    output: String,
    log: PathBuf,
}

fn judge(program: &str, ended: Result<Ended>, outcome: &mut Outcome) -> (Verdict, Result) {
    let Ended {
        status,
        output,
        log,
    } = match ended {
        Ok(ended) => ended,
        Err(error) => return (Verdict::Failed, Err(error)),
    };
    let has_run = outcome.add(program, &output) > 0;
    let cause = match status.code() {
        Some(0) if !has_run => return (Verdict::Skipped, Ok(())),
        Some(0) if output.contains("SKIPPED: ") => return (Verdict::Partial, Ok(())),
        Some(0) => return (Verdict::Passed, Ok(())),
        Some(TIMED_OUT) => format!("exceeded its time limit, which {LIMIT} sets"),
        _ => format!("failed ({status})"),
    };
    if !has_run {
        outcome.add_killed();
    }
    (
        Verdict::Failed,
        Err(format!("{cause}; see {}", log.display())),
    )
}

fn title(tests: &Selection, name: &str) -> String {
    format!("{} {name}", tests.program)
}

/// The names of the selected tests. A selection that is empty is an error.
fn names(programs: &[Program], tests: &Selection) -> Result<Vec<String>> {
    let mut list = programs::find(programs, tests.program)?.command();
    let list = step::read(list.args(["--list", tests.filter]))?;
    let names = list.lines().filter_map(|line| line.strip_suffix(": test"));
    let names = names.filter(|name| !tests.excluded.iter().any(|it| name.starts_with(it)));
    match Vec::from_iter(names.map(str::to_owned)) {
        names if names.is_empty() => Err(format!(
            "no test of `{}` matches `{}`",
            tests.program, tests.filter
        )),
        names => Ok(names),
    }
}

fn until() -> Result<Option<SystemTime>> {
    let Ok(text) = env::var(UNTIL) else {
        return Ok(None);
    };
    let seconds = text
        .parse()
        .map_err(|error| format!("{UNTIL} is {text:?}, not a Unix time: {error}"))?;
    Ok(Some(UNIX_EPOCH + Duration::from_secs(seconds)))
}
