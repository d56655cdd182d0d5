//! `hive test`: the site's tests on a temporary copy of a stage.

mod prepare;
mod restore;

use std::fs;
use std::path::{PathBuf, absolute};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::value_parser;
use hive_operations::invocation::args::Global;
use hive_operations::invocation::variables::Variables;
use hive_operations::invocation::variables::definition::PHASES;
use hive_operations::site::site_folder;
use hive_operations::swarm::cluster::session;
use hive_runner::chaos::{Chaos, Scenario};
use hive_runner::copy::{Settings, TestCopy};
use hive_runner::failover::Cut;
use hive_runner::fault::Kind;
use hive_runner::report::{Case, Outcome, Report};
use hive_runner::run::Run;
use hive_runner::scripts;

use crate::error::{Result, Usage};
use crate::output;

const WEEK: u64 = 7 * 24 * 3600;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Bakes and deploys a copy of the stage with its own keys and state, then runs each \
     executable in tests/. In a test, `hive` commands address the copy. Logs are saved in \
     .hive/test/STAGE/results; -v also prints them. Exits with status 1 if a phase or test fails."
)]
pub struct Test {
    /// Tests by file name, with or without extension [default: all; none with --failover or --chaos]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Cut the power of each host in turn, and report how long services and clients' requests take to recover
    #[arg(long)]
    failover: bool,
    /// Cut only this host: `leader`, `follower` or a name; repeat it for several cuts in order
    #[arg(long, value_name = "HOST", requires = "failover")]
    cut: Vec<String>,
    /// Check that ordinary work disturbs no service, and that after faults no write is lost, services return and the status is true
    #[arg(long, conflicts_with_all = ["clean", "list"])]
    chaos: bool,
    /// Repeat the faults of an earlier run [default: random]
    #[arg(long, value_name = "N", requires = "chaos")]
    seed: Option<u32>,
    /// Number of rounds; every third has two faults [default: each fault once, and every scenario]
    #[arg(long, value_name = "N", requires = "chaos", value_parser = value_parser!(u16).range(1..=1000))]
    rounds: Option<u16>,
    /// Use only these subcommands of `hive fault`, comma-separated
    #[arg(long, value_name = "NAME", requires = "chaos", value_delimiter = ',')]
    fault: Vec<Kind>,
    /// Run these named rounds, comma-separated, such as `busy`, `election` or `both-disks-fail`
    #[arg(long, value_name = "NAME", requires = "chaos", value_delimiter = ',')]
    scenario: Vec<Scenario>,
    /// Restore the stage's newest off-site backup in the copy, and apply the working tree to it before the tests
    #[arg(long, conflicts_with_all = ["online", "reuse", "clean", "list"])]
    pub restore: bool,
    /// Leave these mirrored volumes empty, comma-separated
    #[arg(
        long,
        value_name = "VOLUME",
        requires = "restore",
        value_delimiter = ','
    )]
    without: Vec<String>,
    /// Use this many hosts, all of them swarm nodes
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..=32))]
    hosts: Option<u8>,
    /// Memory of each host [default: as defined for qemu and vagrant, else 2048]
    #[arg(long, value_name = "MB", value_parser = value_parser!(u64).range(512..=1 << 20))]
    memory: Option<u64>,
    /// Let the hosts reach whatever this machine reaches, such as public registries
    #[arg(long)]
    online: bool,
    /// Time limit of each test and each recovery
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = value_parser!(u64).range(1..=WEEK))]
    timeout: u64,
    /// Time limit of each phase
    #[arg(long, value_name = "SECONDS", default_value_t = 3600, value_parser = value_parser!(u64).range(1..=WEEK))]
    phase_timeout: u64,
    /// Write a JUnit XML report
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Leave the copy running, unless the run is interrupted
    #[arg(long)]
    keep: bool,
    /// Deploy the current files to the copy that --keep left, instead of creating one
    #[arg(long, conflicts_with_all = ["hosts", "memory", "online"])]
    reuse: bool,
    /// Stop and delete the copy, and run nothing
    #[arg(long, conflicts_with_all = ["names", "failover", "keep", "reuse", "list", "junit", "json"])]
    clean: bool,
    /// List the tests, and run nothing
    #[arg(long, conflicts_with_all = ["failover", "keep", "reuse", "junit", "json"])]
    list: bool,
    /// Bake the host image with another build of hive, to compare the two
    #[arg(long, value_name = "PROGRAM", hide = true)]
    bake_with: Option<PathBuf>,
}

impl Test {
    /// Runs the tests and removes the copy.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        // The real inventory is not evaluated: its lookups could create passwords in the real stage.
        let real = site_folder::variables(global)?;
        if Settings::of(real.root())?.is_some() {
            return Err(
                Usage("this site is a test copy; run `hive test` in the original".into()).into(),
            );
        }
        let scripts = match self.clean || (self.injects_faults() && self.names.is_empty()) {
            true => Vec::new(),
            false => scripts::select(real.root(), &self.names)?,
        };
        if self.list {
            output::data(
                &scripts
                    .into_iter()
                    .map(|name| name + "\n")
                    .collect::<String>(),
            )?;
            return Ok(ExitCode::SUCCESS);
        }
        let copy = TestCopy::open(real.root(), real.stage())?;
        if self.clean {
            return copy.remove().map(|()| ExitCode::SUCCESS);
        }
        if scripts.is_empty() && !self.injects_faults() {
            output::warn("tests/ has no executables; only the phases are tested");
        }
        let mut report = Report::default();
        // Fails early on a bad path, and replaces the report of an earlier run.
        self.write_junit(&report, &real)?;
        let settings = self.settings(&copy, &real)?;
        let chaos = self
            .chaos
            .then(|| Chaos::new(real.root(), self.seed, self.rounds, &self.fault))
            .transpose()?
            .map(|chaos| chaos.with_scenarios(&self.scenario));
        let work = self.execute(
            &copy,
            &settings,
            &real,
            global,
            (&scripts, chaos.as_ref()),
            &mut report,
        );
        let mut keep = self.keep;
        let result = session::run_part(work, || {
            keep = false;
            "interrupted; the test copy and its VMs were removed".into()
        });
        if keep {
            let (root, stage) = (copy.root(), real.stage());
            output::say(&format!(
                "Kept the copy in {}; run `hive` there.\nRemove it with `hive -s {stage} test --clean`.",
                root.display()
            ));
        } else {
            copy.remove()?;
        }
        if let Err(error) = &result
            && report.failed() == 0
        {
            report.cases.push(Case {
                group: "phases",
                name: "prepare".into(),
                outcome: Outcome::Failed(error.last_cause()),
                seconds: 0.0,
                output: error.text(),
            });
        }
        self.write_junit(&report, &real)?;
        result?;
        let needs_network = |case: &Case| {
            matches!(case.outcome, Outcome::Failed(_)) && PHASES[1..].contains(&case.name.as_str())
        };
        if self.restore && !keep && report.failed() > 0 {
            output::say(
                "hint: the logs were removed with the copy, since they may quote real data; --keep leaves both",
            );
        }
        if !settings.online && !self.restore && report.cases.iter().any(needs_network) {
            output::say(
                "hint: the hosts have no route out; if they pull images or packages, use --online",
            );
        }
        match (self.json, chaos) {
            (true, None) => output::json("test", &report)?,
            (true, Some(chaos)) => output::data(&output::json_members([
                ("test", serde_json::to_value(&report)?),
                ("chaos", serde_json::to_value(&chaos)?),
            ])?)?,
            (false, _) => output::data(&report.text())?,
        }
        Ok(ExitCode::from(u8::from(report.failed() > 0)))
    }

    /// The settings of the kept copy with `--reuse`. Otherwise, removes that copy and returns new ones.
    fn settings(&self, copy: &TestCopy, real: &Variables) -> Result<Settings> {
        let stage = real.stage().to_string();
        if self.reuse {
            let none =
                || format!("stage {stage} has no test copy; create one with `hive test --keep`");
            return Ok(Settings::of(&copy.root())?.with_context(none)?);
        }
        copy.remove()?;
        Ok(Settings {
            stage,
            hosts: self.hosts.map(usize::from),
            memory_mb: self.memory,
            online: self.online,
        })
    }

    async fn execute(
        &self,
        copy: &TestCopy,
        settings: &Settings,
        real: &Variables,
        global: &Global,
        (scripts, chaos): (&[String], Option<&Chaos>),
        report: &mut Report,
    ) -> Result<()> {
        let working_tree = || prepare::copy(copy, settings, (real, real), global);
        let download = || restore::Recovery::download(copy, global, &self.without);
        let recovery = self.restore.then(download).transpose()?;
        let folder = match &recovery {
            Some(recovery) => recovery.prepare(copy, settings, real, global)?,
            None => working_tree()?,
        };
        copy.clear_results()?;
        let stage = folder.stage(global)?;
        let managers = stage.hosts().iter().filter(|host| host.may_manage).count();
        if self.injects_faults() && managers < 3 {
            let option = if self.chaos { "--chaos" } else { "--failover" };
            return Err(Usage(format!("{option} needs 3 managers to keep quorum, and the copy has {managers}; use --hosts 3, or raise `number_of_managers`")).into());
        }
        let run = Run {
            copy,
            stage,
            phases: PHASES,
            scripts,
            failover: self.failover,
            timeout: Duration::from_secs(self.timeout),
            phase_timeout: Duration::from_secs(self.phase_timeout),
            baker: self
                .bake_with
                .as_ref()
                .map_or_else(|| Ok(copy.hive()), absolute)?,
            cache: global.cache.as_ref().map(absolute).transpose()?,
            verbose: real.is_true("verbose"),
            keeps_logs: self.keep
                || !(self.restore || hive_runner::copy::is_restored(&copy.root())),
        };
        let cuts = Vec::from_iter(self.cut.iter().map(|cut| Cut::from(cut.as_str())));
        match recovery {
            Some(recovery) => {
                let update = || working_tree().map(drop);
                let deploy =
                    async |report: &mut Report| recovery.run(&run, &folder, update, report).await;
                run.execute_after(deploy, &cuts, report).await?;
            }
            None => run.execute(&cuts, report).await?,
        }
        match chaos {
            Some(chaos) => {
                chaos
                    .execute(&run, &self.chaos_command(settings, global)?, report)
                    .await
            }
            None => Ok(()),
        }
    }

    /// The command line that runs the same tests and limits on an equal copy.
    fn chaos_command(&self, settings: &Settings, global: &Global) -> Result<String> {
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let option =
            |(name, value): (&str, Option<String>)| value.map(|value| [name.to_owned(), value]);
        let before = [
            ("-r", path(&global.root_dir)),
            ("-i", path(&global.inventory_path)),
            ("-c", path(&global.context_dir)),
            ("-s", Some(settings.stage.clone())),
        ];
        let after = [
            ("--hosts", settings.hosts.map(|count| count.to_string())),
            ("--memory", settings.memory_mb.map(|size| size.to_string())),
            ("--bake-with", path(&self.bake_with)),
            ("--timeout", Some(self.timeout.to_string())),
            ("--phase-timeout", Some(self.phase_timeout.to_string())),
        ];
        let mut words = vec!["hive".to_owned()];
        words.extend(before.into_iter().filter_map(option).flatten());
        words.extend(["test", "--chaos"].map(String::from));
        words.extend(self.names.iter().cloned());
        words.extend(self.restore.then(|| "--restore".into()));
        words.extend(self.without.iter().map(|name| format!("--without={name}")));
        words.extend(settings.online.then(|| "--online".into()));
        words.extend(after.into_iter().filter_map(option).flatten());
        Ok(shlex::try_join(words.iter().map(String::as_str)).context("quoting the arguments")?)
    }

    fn injects_faults(&self) -> bool {
        self.failover || self.chaos
    }

    fn write_junit(&self, report: &Report, real: &Variables) -> Result<()> {
        if let Some(path) = &self.junit {
            path.parent()
                .map_or(Ok(()), fs::create_dir_all)
                .and_then(|()| fs::write(path, report.junit(real.stage().name())))
                .with_context(|| format!("writing {}", path.display()))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::*;

    #[test]
    fn a_repeated_run_has_the_tests_and_limits_of_the_reused_copy() {
        let words = [
            "test",
            "load data",
            "--chaos",
            "--reuse",
            "--timeout=90",
            "--seed=4",
        ];
        let matches = Test::augment_args(Command::new("test")).get_matches_from(words);
        let settings = Settings {
            stage: "staging".into(),
            hosts: Some(3),
            memory_mb: None,
            online: true,
        };
        let global = Global {
            root_dir: Some("my site".into()),
            ..Global::default()
        };
        assert_eq!(
            Test::from_arg_matches(&matches)
                .unwrap()
                .chaos_command(&settings, &global)
                .unwrap(),
            "hive -r 'my site' -s staging test --chaos 'load data' --online --hosts 3 --timeout 90 --phase-timeout 3600"
        );
    }
}
