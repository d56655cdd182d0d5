//! `cargo xtask test`, `e2e` and `soak`: build the test programs, run a selection, report.

use std::collections::BTreeSet;
use std::process::ExitStatus;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{env, panic, thread};

use crate::architecture::Architecture;
use crate::build::NodeBinaries;
use crate::outcome::Outcome;
use crate::programs::{self, Program};
use crate::results::{self, Run};
use crate::slow_motion::CLUSTER_CORES;
use crate::step::{self, Parts, Result, cargo};
use crate::suites::{self, Selection};
use crate::{build, debian, dist, engine, slow_motion};

/// Packages whose tests start Docker engines or fill disks take longest, so they start first.
const LONG: [&str; 6] = ["tests", "appliance", "cli", "deploy", "disks", "ui"];

/// Test programs that run in parallel. They wait for engines most of the time.
const AT_ONCE: usize = 4;

/// Test programs that only compute. They run beside the first boot, which leaves a core idle.
const CPU_BOUND: [&str; 2] = ["membership integration", "site integration"];

const SMALLEST_CLI_TEST: &str = "cli network";

/// The variable with an optional deadline (Unix time). Volume test cases that might not finish by then are skipped.
pub const UNTIL: &str = "HIVE_UNTIL";

/// Runs all tests that need no VM, one bake and one boot.
pub fn run() -> Result {
    with_programs(&[], |parts, outcome, programs, node| {
        let (cpu_bound, others) = unit(programs)
            .into_iter()
            .partition(|program| CPU_BOUND.contains(&program.name().as_str()));
        parts.run("tests without VMs", || {
            programs::run(others, AT_ONCE, outcome)
        });
        thread::scope(|scope| {
            let boot = scope.spawn(|| execute(programs, &suites::FIRST_BOOT, ""));
            parts.run("CPU-bound tests", || programs::run(cpu_bound, 1, outcome));
            parts.run("doctests", || doctests(node));
            parts.run("waiting for bake and boot", || join(boot)?.record(outcome));
        });
    })
}

/// Runs the tests that need no VM.
pub fn without_machines() -> Result {
    with_programs(&[], |parts, outcome, programs, node| {
        parts.run("tests without VMs", || {
            programs::run(unit(programs), AT_ONCE, outcome)
        });
        parts.run("doctests", || doctests(node));
    })
}

/// Runs the tests of a suite whose names contain `filter`.
pub fn e2e(suite: &str, filter: &str) -> Result {
    let suite = suites::named(suite)?;
    debian::install(&[suite.packages])?;
    if suite.name == "packages" {
        dist::build(Architecture::NATIVE)?;
    }
    if suite.name == "arm64" {
        build::static_hive(Architecture::Arm64, "quick")?;
    }
    if ["failover", "docker"].contains(&suite.name) && debian::is_root()? {
        engine::install_others()?;
    }
    let commit = results::commit().filter(|_| filter.is_empty());
    let mut run = None;
    let result = run_and_measure(suite.tests, filter, &mut run);
    if let Some((run, commit)) = run.zip(commit) {
        let has_passed = result.is_ok();
        results::record(suite, Run { has_passed, ..run }, commit)?;
    }
    result
}

/// Runs the selected tests whose names contain `filter`.
pub fn run_selections(selections: &[Selection], filter: &str) -> Result {
    run_and_measure(selections, filter, &mut None)
}

/// Sets `run` unless the build fails.
fn run_and_measure(selections: &[Selection], filter: &str, run: &mut Option<Run>) -> Result {
    let needed = Vec::from_iter(selections.iter().map(|tests| tests.program));
    with_programs(&needed, |parts, outcome, programs, _| {
        let start = Instant::now();
        let is_empty = |tests| names(programs, tests, filter).is_ok_and(|names| names.is_empty());
        for group in selections.chunk_by(|tests, _| tests.overlaps_next) {
            thread::scope(|scope| {
                let running: Vec<_> = group
                    .iter()
                    .filter(|tests| !is_empty(tests))
                    .map(|tests| (tests, scope.spawn(|| execute(programs, tests, filter))))
                    .collect();
                for (index, (tests, thread)) in running.into_iter().enumerate() {
                    let prefix = if index == 0 { "" } else { "waiting for " };
                    let title = format!("{prefix}{} {}", tests.program, tests.filter);
                    parts.run(&title, || join(thread)?.record(outcome));
                }
            });
        }
        *run = Some(Run {
            has_passed: false,
            skipped: outcome.skipped(),
            duration: start.elapsed(),
        });
    })
}

/// Installs the prerequisites, builds the `needed` test programs, passes them to `run` and prints the summary.
fn with_programs(
    needed: &[&str],
    run: impl FnOnce(&mut Parts, &mut Outcome, &[Program], &NodeBinaries),
) -> Result {
    install()?;
    let (mut parts, mut outcome) = (Parts::default(), Outcome::default());
    let mut products = None;
    parts.run("build", || {
        let node = match needed.contains(&suites::ARM64.program) {
            true => build::node_binaries(&Architecture::ALL)?,
            false => build::node_programs()?,
        };
        products = Some((built(&node, needed)?, node));
        Ok(())
    });
    if let Some((programs, node)) = products {
        run(&mut parts, &mut outcome, &programs, &node);
    }
    let result = parts.finish();
    outcome.print();
    result.and(outcome.check(env::var_os("CI").is_some()))
}

fn install() -> Result {
    debian::install(&[debian::TO_RUN, debian::TO_TEST, debian::FOR_STORIES])?;
    if debian::is_root()? {
        debian::install(&[debian::FOR_ENGINES])?;
        engine::install()?;
    }
    debian::subordinate_ids()
}

/// Builds the `needed` test programs, or all if there are none, and the CLI with the node binaries in `node`.
///
/// This is one cargo invocation: for a subset of the packages, shared crates would get other features and be rebuilt.
fn built(node: &NodeBinaries, needed: &[&str]) -> Result<Vec<Program>> {
    let json = "--message-format=json-render-diagnostics";
    let mut build = cargo(&["test", "--workspace", "--locked", "--no-run", json]);
    build.args(targets(needed));
    programs::built(build.envs(node.clone()))
}

/// cargo's options for these test programs. Selecting an integration test of the CLI also builds its binary.
fn targets(needed: &[&str]) -> BTreeSet<String> {
    let option = |program: &&str| match program.split_once(' ').unwrap_or_default().1 {
        library if library.starts_with("hive_") => "--lib".to_owned(),
        test => format!("--test={test}"),
    };
    let cli = needed.first().map(|_| &SMALLEST_CLI_TEST);
    needed.iter().chain(cli).map(option).collect()
}

/// The programs that need no VM, in starting order.
fn unit(programs: &[Program]) -> Vec<&Program> {
    let mut quick: Vec<&Program> = programs
        .iter()
        .filter(|p| !suites::is_suite_only(&p.name()))
        .collect();
    quick.sort_by_key(|program| (!LONG.contains(&program.package.as_str()), program.name()));
    quick
}

fn join<T>(thread: thread::ScopedJoinHandle<T>) -> T {
    thread.join().unwrap_or_else(|e| panic::resume_unwind(e))
}

fn doctests(node: &NodeBinaries) -> Result {
    let mut docs = cargo(&["test", "--workspace", "--locked", "--doc", "--quiet"]);
    // With other node binaries the CLI would be rebuilt.
    step::run(docs.envs(node.clone()))
}

fn find<'a>(programs: &'a [Program], name: &str) -> Result<&'a Program> {
    let found = programs.iter().find(|program| program.name() == name);
    found.ok_or_else(|| format!("cargo built no test program `{name}`"))
}

/// The names of the selected tests that contain `filter`. A selection that is itself empty is an error.
fn names(programs: &[Program], tests: &Selection, filter: &str) -> Result<Vec<String>> {
    let mut list = find(programs, tests.program)?.command();
    let list = step::read(list.args(["--list", tests.filter]))?;
    let names = list.lines().filter_map(|line| line.strip_suffix(": test"));
    let mut names: Vec<String> = names.map(str::to_owned).collect();
    if names.is_empty() {
        return Err(format!(
            "no test of `{}` matches `{}`",
            tests.program, tests.filter
        ));
    }
    let is_excluded = |name: &str| tests.excluded.iter().any(|it| name.starts_with(it));
    names.retain(|name| name.contains(filter) && !is_excluded(name));
    Ok(names)
}

/// Runs tests one at a time, because emulated hosts starve each other, and shows their output.
fn execute(programs: &[Program], tests: &Selection, filter: &str) -> Result<Finished> {
    let mut command = find(programs, tests.program)?.command();
    command.args([
        "--nocapture",
        "--test-threads=1",
        "--include-ignored",
        "--exact",
    ]);
    command.args(names(programs, tests, filter)?);
    let defaults = tests.environment.iter().copied();
    command.envs(defaults.filter(|(name, _)| env::var_os(name).is_none()));
    if let Some(cores) = tests.cores {
        command = slow_motion::fitting(command, cores, until()?)?;
    }
    let (status, output) =
        programs::tee(command).map_err(|e| format!("running {}: {e}", tests.program))?;
    Ok(Finished {
        program: tests.program,
        status,
        output,
    })
}

/// A test program that has exited.
struct Finished {
    program: &'static str,
    status: ExitStatus,
    output: String,
}

impl Finished {
    fn record(self, outcome: &mut Outcome) -> Result {
        match (
            self.status.success(),
            outcome.add(self.program, &self.output),
        ) {
            (false, _) => Err(format!("tests failed ({})", self.status)),
            (true, 0) => Err("all tests were skipped".into()),
            (true, _) => Ok(()),
        }
    }
}

/// Runs the three-host benchmark with this name. The measured code runs on the hosts, so the debug CLI is enough.
pub fn benchmark(name: &str) -> Result {
    benchmark_of(suites::SERVICES.program, name)
}

/// The same for a benchmark of another test program.
pub fn benchmark_of(program: &str, name: &str) -> Result {
    debian::install(&[debian::TO_RUN, debian::FOR_STORIES])?;
    debian::subordinate_ids()?;
    let programs = built(&build::node_programs()?, &[program])?;
    let mut command = find(&programs, program)?.command();
    command.args(["--nocapture", "--ignored", "--exact", name]);
    command.env("HIVE_BENCH", "1");
    step::run(&mut slow_motion::fitting(command, CLUSTER_CORES, None)?)
}

/// Prints the outage of PostgreSQL at native speed, beside release 0.4.0 and plain Swarm.
pub fn native_failover_benchmark() -> Result {
    debian::install(&[debian::FOR_FAILOVER_BENCHMARK])?;
    run_selections(&[suites::NATIVE_FAILOVER], "")
}

/// Prints the outage of PostgreSQL for each fault, and compares power failures with the hosts of `HIVE_BASELINE`.
pub fn failover_benchmark() -> Result {
    let faults = Selection {
        program: "tests failover",
        filter: "sick::",
        excluded: &[],
        // Hosts that are running already keep the clock that `hive run` gave them.
        cores: (env::var_os("HIVE_CLUSTER").is_none()).then_some(CLUSTER_CORES),
        overlaps_next: false,
        environment: &[("HIVE_BOXES", "O3,O4,hived,link,O5,O6,follower,leader")],
    };
    with_programs(&[faults.program], |parts, outcome, programs, _| {
        parts.run("faults", || execute(programs, &faults, "")?.record(outcome));
    })?;
    if env::var_os("HIVE_BASELINE").is_some() {
        let power_failures = Selection {
            filter: "postgresql::",
            cores: Some(suites::LOADED_CLUSTER_CORES),
            environment: &[],
            ..faults
        };
        return run_selections(&[power_failures], "");
    }
    println!("For a baseline, set HIVE_BASELINE to the absolute path of an older hive.");
    Ok(())
}

fn until() -> Result<Option<SystemTime>> {
    let Ok(text) = env::var(UNTIL) else {
        return Ok(None);
    };
    let seconds = text
        .parse()
        .map_err(|e| format!("{UNTIL} is {text:?}, not a Unix time: {e}"))?;
    Ok(Some(UNIX_EPOCH + Duration::from_secs(seconds)))
}
