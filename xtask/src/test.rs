//! `cargo xtask test`, `e2e` and `soak`: build the test programs, run a selection, report.

use std::collections::BTreeSet;
use std::{env, panic, thread};

use crate::architecture::Architecture;
use crate::build::NodeBinaries;
use crate::cases::{Resume, Runner};
use crate::outcome::Outcome;
use crate::programs::{self, Program, find};
use crate::slow_motion::CLUSTER_CORES;
use crate::step::{self, Parts, Result, cargo};
use crate::suites::{self, SUITES, Selection};
use crate::{build, debian, dist, engine, slow_motion};

/// Packages whose tests start Docker engines or fill disks take longest, so they start first.
const LONG: [&str; 6] = ["tests", "appliance", "cli", "deploy", "disks", "ui"];

/// Test programs that run in parallel. They wait for engines most of the time.
const AT_ONCE: usize = 4;

/// Test programs that only compute. They run beside the first boot, which leaves a core idle.
const CPU_BOUND: [&str; 2] = ["membership integration", "site integration"];

const SMALLEST_CLI_TEST: &str = "cli network";

/// The suite that `--all` leaves out.
pub const SOAK: &str = "soak";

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
            let boot = scope.spawn(|| {
                let (mut parts, mut outcome) = (Parts::default(), Outcome::default());
                let result =
                    unrecorded(programs, "").run(&[suites::FIRST_BOOT], &mut parts, &mut outcome);
                (parts, outcome, result)
            });
            parts.run("CPU-bound tests", || programs::run(cpu_bound, 1, outcome));
            parts.run("doctests", || doctests(node));
            let (boot_parts, boot_outcome, result) =
                boot.join().unwrap_or_else(|it| panic::resume_unwind(it));
            parts.extend(boot_parts);
            outcome.extend(boot_outcome);
            result
        })
    })
}

/// Runs the tests that need no VM.
pub fn without_machines() -> Result {
    with_programs(&[], |parts, outcome, programs, node| {
        parts.run("tests without VMs", || {
            programs::run(unit(programs), AT_ONCE, outcome)
        });
        parts.run("doctests", || doctests(node));
        Ok(())
    })
}

/// Runs every suite except `soak`, without the cases that have passed with this code or since the commit `since`.
pub fn all(since: Option<&str>) -> Result {
    if let Some(commit) = since {
        step::read(&mut step::program(
            "git",
            &[
                "rev-parse",
                "--verify",
                "--end-of-options",
                &format!("{commit}^{{commit}}"),
            ],
        ))?;
    }
    let mut parts = Parts::default();
    for suite in SUITES.iter().filter(|suite| suite.name != SOAK) {
        parts.run(&format!("suite {}", suite.name), || {
            e2e(suite.name, "", Resume::Since(since))
        });
    }
    parts.finish()
}

/// Runs the tests of a suite whose names contain `filter`.
pub fn e2e(suite: &str, filter: &str, resume: Resume<'_>) -> Result {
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
    with_programs(&needed(suite.tests), |parts, outcome, programs, _| {
        let runner = Runner {
            programs,
            suite: Some(suite.name),
            filter,
            resume,
        };
        runner.run(suite.tests, parts, outcome)
    })
}

/// Runs the selected tests whose names contain `filter`, and records no result.
pub fn run_selections(selections: &[Selection], filter: &str) -> Result {
    with_programs(&needed(selections), |parts, outcome, programs, _| {
        unrecorded(programs, filter).run(selections, parts, outcome)
    })
}

fn unrecorded<'a>(programs: &'a [Program], filter: &'a str) -> Runner<'a> {
    Runner {
        programs,
        suite: None,
        filter,
        resume: Resume::Never,
    }
}

fn needed(selections: &[Selection]) -> Vec<&str> {
    selections.iter().map(|tests| tests.program).collect()
}

/// Installs the prerequisites, builds the `needed` test programs, passes them to `run` and prints the summary.
fn with_programs(
    needed: &[&str],
    run: impl FnOnce(&mut Parts, &mut Outcome, &[Program], &NodeBinaries) -> Result,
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
    let result = products.map_or(Ok(()), |(programs, node)| {
        run(&mut parts, &mut outcome, &programs, &node)
    });
    let result = result.and(parts.finish());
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

fn doctests(node: &NodeBinaries) -> Result {
    let mut docs = cargo(&["test", "--workspace", "--locked", "--doc", "--quiet"]);
    // With other node binaries the CLI would be rebuilt.
    step::run(docs.envs(node.clone()))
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

/// Prints the outage of PostgreSQL at native speed, beside release 0.5.0 and plain Swarm.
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
    run_selections(&[faults], "")?;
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
