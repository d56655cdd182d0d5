//! The steps of a run: phases, scripts, power cuts.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use hive_context::error::{Result, Usage};
use hive_context::output;
use hive_qemu::Vm;
use hive_site::{Host, Stage};
use tokio::time::timeout;

use crate::copy::TestCopy;
use crate::failover::{Cut, probe};
use crate::report::{Case, Outcome, Report};
use crate::{diagnostics, failover, fault, process, scripts};

/// The exit status with which a test skips itself, as in Automake.
const SKIP: i32 = 77;
pub(crate) const LOG: &str = "output.log";
/// How much of a log goes into the report, and how much of that is printed after a failure.
const TAIL_BYTES: u64 = 64 << 10;
const TAIL_LINES: usize = 40;

/// A run on a prepared copy.
#[derive(Debug)]
pub struct Run<'a> {
    /// The copy.
    pub copy: &'a TestCopy,
    /// Its stage.
    pub stage: &'a Stage,
    /// The subcommands that deploy it, after `bake`.
    pub phases: &'a [&'a str],
    /// File names in `tests/`.
    pub scripts: &'a [String],
    /// Whether to cut the power of each host after the scripts.
    pub failover: bool,
    /// The limit of a script or a recovery.
    pub timeout: Duration,
    /// The limit of a phase or a boot.
    pub phase_timeout: Duration,
    /// The CLI that bakes the host image.
    pub baker: PathBuf,
    /// The build cache, unless it is the default.
    pub cache: Option<PathBuf>,
    /// Whether to show all output as it is written.
    pub verbose: bool,
    /// Whether the results outlast the run.
    pub keeps_logs: bool,
}

impl Run<'_> {
    /// Runs all steps, with these power cuts. If there are none, each host is cut once. `report` is valid even if the
    /// future is dropped.
    pub async fn execute(&self, cuts: &[Cut], report: &mut Report) -> Result<()> {
        let phases = [&["bake"], self.phases].concat();
        let deploy =
            async |report: &mut Report| self.deploy(&mut report.cases, &phases, true).await;
        self.execute_after(deploy, cuts, report).await
    }

    /// Runs these phases, unless an earlier step has failed. Returns whether all have passed.
    pub async fn deploy(
        &self,
        cases: &mut Vec<Case>,
        phases: &[&str],
        mut can_run: bool,
    ) -> Result<bool> {
        for phase in phases {
            // A copy that is reused would otherwise get newer images than the stage.
            let locked = (*phase == "deploy-services").then_some("--locked");
            let arguments = Vec::from_iter([*phase].into_iter().chain(locked));
            let work = async |directory: &Path| self.hive(&arguments, directory).await;
            can_run = self.case(cases, "phases", phase, can_run, work).await?;
        }
        Ok(can_run)
    }

    /// Like [`Self::execute`], with `deploy` in place of the phases. That returns whether it has passed.
    pub async fn execute_after(
        &self,
        deploy: impl AsyncFnOnce(&mut Report) -> Result<bool>,
        cuts: &[Cut],
        report: &mut Report,
    ) -> Result<()> {
        let probes = match self.failover {
            true => probe::scripts(&self.copy.root())?,
            false => Vec::new(),
        };
        for cut in cuts {
            if let Cut::Host(name) = cut
                && !self.hosts().contains(&name.as_str())
            {
                let hosts = self.hosts().join(", ");
                let message =
                    format!("cannot cut `{name}`; use leader, follower or one of {hosts}");
                return Err(Usage(message).into());
            }
        }
        // A reused copy may still have faults.
        for host in self.stage.hosts() {
            let context = self.copy.context();
            if fault::reconnect(&context, host.short_name())?
                && Vm::runs_in(&context.machine(host.short_name()))?
            {
                fault::undo(&context, host).await?;
            }
        }
        let deployed = deploy(report).await?;
        let Report {
            cases,
            failover: outages,
        } = report;
        for name in self.scripts {
            let work = async |directory: &Path| self.script(name, directory).await;
            self.case(cases, "tests", name, deployed, work).await?;
        }
        if !self.failover {
            return Ok(());
        }
        let (context, mut done) = (self.copy.context(), Vec::new());
        let each = Cut::each_of(self.hosts().len());
        for cut in if cuts.is_empty() { &each } else { cuts } {
            let cut = if deployed { cut } else { &Cut::Next };
            let host = &failover::choose(&context, self.stage, cut, &done).await;
            done.push(host.clone());
            let name = match done.iter().filter(|earlier| *earlier == host).count() {
                1 => host.clone(),
                count => format!("{host}-{count}"),
            };
            let work = async |directory: &Path| {
                self.restore(directory).await?;
                let (stage, limit) = (self.stage, self.timeout);
                let outage =
                    failover::measure(&context, stage, host, &probes, directory, limit).await?;
                fs::write(directory.join(LOG), outage.text())?;
                if self.verbose {
                    output::say(&outage.text());
                }
                let outcome = outage.failure().map_or(Outcome::Passed, Outcome::Failed);
                outages.push(outage);
                Ok(outcome)
            };
            self.case(cases, "failover", &name, deployed, work).await?;
        }
        Ok(())
    }

    pub(crate) fn hosts(&self) -> Vec<&str> {
        self.stage.hosts().iter().map(Host::short_name).collect()
    }

    /// Runs and records a step. Returns whether it passed.
    pub async fn case(
        &self,
        cases: &mut Vec<Case>,
        group: &'static str,
        name: &str,
        can_run: bool,
        work: impl AsyncFnOnce(&Path) -> Result<Outcome>,
    ) -> Result<bool> {
        let (index, start) = (cases.len(), Instant::now());
        cases.push(Case {
            group,
            name: name.into(),
            outcome: Outcome::Failed("interrupted".into()),
            seconds: 0.0,
            output: String::new(),
        });
        let case = &mut cases[index];
        if !can_run {
            case.outcome = Outcome::Skipped("a phase failed".into());
            return Ok(false);
        }
        output::say(&format!("RUN  {group}/{name}"));
        let directory = self.copy.results().join(group).join(name);
        fs::create_dir_all(&directory)
            .with_context(|| format!("creating {}", directory.display()))?;
        case.outcome = work(&directory).await.unwrap_or_else(|error| {
            Outcome::Failed(error.text().trim_start_matches("error: ").trim_end().into())
        });
        case.seconds = start.elapsed().as_secs_f64();
        case.output = tail(&directory.join(LOG)).unwrap_or_default();
        output::say(&case.line());
        if let Outcome::Failed(_) = case.outcome {
            let hidden = case.output.lines().count().saturating_sub(TAIL_LINES);
            if !self.verbose {
                case.output
                    .lines()
                    .skip(hidden)
                    .for_each(|line| output::say(&format!("   | {line}")));
            }
            if self.keeps_logs {
                diagnostics::save(&self.copy.context(), self.stage, &directory).await;
                output::say(&format!("Logs: {}", directory.display()));
            }
        }
        Ok(case.outcome == Outcome::Passed)
    }

    async fn script(&self, name: &str, directory: &Path) -> Result<Outcome> {
        self.restore(directory).await?;
        let program = self.copy.root().join(scripts::DIRECTORY).join(name);
        self.program(&program, &[], directory, self.timeout).await
    }

    /// Undoes the faults that the previous step left.
    pub(crate) async fn restore(&self, directory: &Path) -> Result<()> {
        let (context, mut had_faults) = (self.copy.context(), false);
        for host in self.hosts() {
            had_faults |= fault::reconnect(&context, host)?;
        }
        if had_faults {
            let restored = async {
                let restore = [&["fault", "restore"][..], &self.hosts()].concat();
                self.program(&self.copy.hive(), &restore, directory, self.phase_timeout)
                    .await?;
                failover::wait_until_stable(&context, self.stage, self.timeout).await
            };
            restored
                .await
                .map_err(|error| error.about("restoring the hosts after the previous step"))?;
        }
        Ok(())
    }

    /// Runs the CLI in the copy, with its output in `directory`.
    pub async fn hive(&self, arguments: &[&str], directory: &Path) -> Result<Outcome> {
        let program = if arguments == ["bake"] {
            &self.baker
        } else {
            &self.copy.hive()
        };
        self.program(program, arguments, directory, self.phase_timeout)
            .await
    }

    pub(crate) async fn program(
        &self,
        program: &Path,
        arguments: &[&str],
        directory: &Path,
        limit: Duration,
    ) -> Result<Outcome> {
        let mut command = self.copy.command(program);
        command
            .args(arguments)
            .env("HIVE_TEST_HOSTS", self.hosts().join(" "))
            .env("HIVE_TEST_RESULTS", directory)
            .envs(self.cache.iter().map(|cache| ("HIVE_CACHE", cache)));
        let finished = timeout(
            limit,
            process::run(command, &directory.join(LOG), self.verbose),
        )
        .await;
        let status = finished.map_err(|_| anyhow!("timed out after {} s", limit.as_secs()))??;
        match status.code() {
            Some(0) => Ok(Outcome::Passed),
            Some(SKIP) => Ok(Outcome::Skipped(status.to_string())),
            _ => Err(anyhow!("{status}").into()),
        }
    }
}

fn tail(log: &Path) -> io::Result<String> {
    let (mut file, mut bytes) = (File::open(log)?, Vec::new());
    file.seek(SeekFrom::Start(
        file.metadata()?.len().saturating_sub(TAIL_BYTES),
    ))?;
    file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
