//! `cargo xtask test`: every test there is, and how long each part took.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::build;
use crate::debian;
use crate::programs::{self, Program};
use crate::slow_motion;
use crate::step::{self, Parts, Result, cargo};

/// Everything.
pub fn run() -> Result {
    let mut parts = Parts::default();
    parts.run("what tests need", install);
    let mut tests = Tests::default();
    parts.run("build", || {
        tests = built(Some(&build::node_programs()?))?;
        Ok(())
    });
    if parts.all_well() {
        parts.run("unit and integration tests", || {
            unit(tests.unit, tests.made)
        });
        match env::var_os(ONLY_THREE) {
            None => parts.run("one machine each", || alone(&tests.alone, &[])),
            Some(_) => println!("SKIPPED: one machine each, because of {ONLY_THREE}"),
        }
        match parts.all_well() {
            true => parts.run("three machines", || together(&tests.together, &[])),
            false => println!("SKIPPED: three machines, because of the failures above"),
        }
    }
    parts.finish()
}

fn install() -> Result {
    let mut needs = vec![debian::TO_RUN, debian::TO_TEST, debian::FOR_STORIES];
    if debian::is_root()? {
        needs.push(debian::FOR_ENGINES);
    }
    debian::install(&needs)?;
    debian::subordinate_ids()
}

/// The variable that leaves the time to stories of three machines, where it is bounded.
const ONLY_THREE: &str = "HIVE_ONLY_THREE";

/// The package with stories.
const STORIES: &str = "tests";

/// Its targets with stories of one machine, or none, in their order.
const ALONE: [&str; 4] = ["boot", "bake", "prober", "oracle"];

/// The target whose stories run last: they repeat things as long as there is time.
const LAST: &str = "services";

/// Packages whose tests start Docker engines or fill disks take longest, so theirs begin first.
const LONG: [&str; 5] = ["appliance", "cli", "deploy", "disks", "ui"];

/// Programs with unit tests that run at once: they wait for engines most of the time.
const AT_ONCE: usize = 4;

/// Test programs by what they need.
#[derive(Debug, Default)]
struct Tests {
    /// No machine.
    unit: Vec<Program>,
    /// A machine at a time, or none.
    alone: Vec<Program>,
    /// The whole computer, for several machines.
    together: Vec<Program>,
    /// The programs of the node that they were built with.
    made: Option<PathBuf>,
}

/// Builds all tests, and the command with the programs of the node that lie in `made`.
///
/// One call of cargo does it: for some of the packages alone, the crates that they share would have other features and
/// be compiled once more.
fn built(made: Option<&Path>) -> Result<Tests> {
    let json = "--message-format=json-render-diagnostics";
    let mut build = cargo(&["test", "--workspace", "--locked", "--no-run", json]);
    build.envs(made.map(|made| (build::NODE_PROGRAMS, made)));
    let all = programs::built(&mut build)?;
    let (stories, mut unit): (Vec<_>, _) = all.into_iter().partition(|p| p.package == STORIES);
    unit.sort_by_key(|program| !LONG.contains(&program.package.as_str()));
    let place = |program: &Program| ALONE.iter().position(|target| program.target == *target);
    let (mut alone, mut together): (Vec<_>, Vec<_>) = stories
        .into_iter()
        .partition(|program| place(program).is_some());
    alone.sort_by_key(place);
    together.sort_by_key(|program| program.target == LAST);
    Ok(Tests {
        unit,
        alone,
        together,
        made: made.map(Path::to_owned),
    })
}

/// Tests that need no machine, for who does not run the others.
pub fn without_machines() -> Result {
    unit(built(None)?.unit, None)
}

fn unit(programs: Vec<Program>, made: Option<PathBuf>) -> Result {
    let tests = programs::run(programs, AT_ONCE, |command| {
        with_tools(command);
    });
    let mut docs = cargo(&["test", "--workspace", "--locked", "--doc", "--quiet"]);
    // With other programs of the node the builder would be compiled once more.
    docs.envs(made.map(|made| (build::NODE_PROGRAMS, made)));
    tests.and(step::run(with_tools(&mut docs)))
}

/// Tests with whole machines, of the command built now.
pub fn e2e(words: &[&str]) -> Result {
    install()?;
    let tests = built(Some(&build::node_programs()?))?;
    let alone = alone(&tests.alone, words);
    alone.and(together(&tests.together, words))
}

/// The story of three hosts with this name, which measures and prints. What it measures runs on the hosts, so the
/// command that tests have will do.
pub fn benchmark(name: &str, clocks: Clocks) -> Result {
    debian::install(&[debian::TO_RUN, debian::FOR_STORIES])?;
    debian::subordinate_ids()?;
    let tests = built(Some(&build::node_programs()?))?;
    let program = tests.together.iter().find(|p| p.target == LAST);
    let program = program.ok_or_else(|| format!("cargo built no tests named {LAST}"))?;
    let mut command = story(program, "1", &["--ignored", "--exact", name]);
    command.env("HIVE_BENCH", "1");
    step::run(&mut clocks(command, None))
}

/// Gives a command its clocks; the moment is that by which it has to have ended.
pub type Clocks = fn(Command, Option<SystemTime>) -> Command;

/// The clocks of this computer.
pub fn real_time(command: Command, _: Option<SystemTime>) -> Command {
    command
}

fn alone(programs: &[Program], words: &[&str]) -> Result {
    stories(programs, "2", words, real_time)
}

fn together(programs: &[Program], words: &[&str]) -> Result {
    stories(programs, "1", words, slow_motion::fitting)
}

/// What the stories of a target take on a slow computer. Those that repeat things look at the time themselves, once
/// their machines are a swarm.
fn takes(target: &str) -> Duration {
    let minutes = match target {
        "boot" => 35,
        LAST => 15,
        "bake" | "prober" | "oracle" => 10,
        _ => 0,
    };
    Duration::from_secs(minutes * 60)
}

/// Runs stories in front of everybody's eyes, so many at once; all run, whatever fails, but none that
/// may not end before `HIVE_UNTIL`.
fn stories(programs: &[Program], at_once: &str, words: &[&str], clocks: Clocks) -> Result {
    let until = until()?;
    let mut outcome = Ok(());
    for program in programs {
        let takes = takes(&program.target);
        if until.is_some_and(|until| until < SystemTime::now() + takes) {
            println!(
                "SKIPPED: {STORIES} {}: it takes up to {} minutes, and {UNTIL} is nearer",
                program.target,
                takes.as_secs() / 60
            );
            continue;
        }
        let ran = step::run(&mut clocks(story(program, at_once, words), until));
        outcome = outcome.and(ran);
    }
    outcome
}

/// The variable by which a machine says that its time is bounded: seconds since 1970, when all has to have ended.
pub const UNTIL: &str = "HIVE_UNTIL";

fn until() -> Result<Option<SystemTime>> {
    let Ok(text) = env::var(UNTIL) else {
        return Ok(None);
    };
    let seconds = text
        .parse()
        .map_err(|e| format!("{UNTIL} is {text:?}, not seconds since 1970: {e}"))?;
    Ok(Some(UNIX_EPOCH + Duration::from_secs(seconds)))
}

/// A program with stories, with what it has to know: the command that was built with it, and how many run at once.
/// Emulated machines make each other late.
fn story(program: &Program, at_once: &str, words: &[&str]) -> Command {
    let threads = env::var_os("RUST_TEST_THREADS").unwrap_or_else(|| OsString::from(at_once));
    let mut command = program.command();
    with_tools(&mut command)
        .env("HIVE", step::target().join("debug/hive"))
        .env("RUST_TEST_THREADS", threads)
        .arg("--nocapture")
        .args(words);
    command
}

/// Tools for file systems are not in an ordinary user's path.
fn with_tools(command: &mut Command) -> &mut Command {
    let path = env::var("PATH").unwrap_or_default();
    command.env("PATH", format!("{path}:/usr/sbin:/sbin"))
}
