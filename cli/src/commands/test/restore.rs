//! `hive test --restore`: rebuilds the stage from its off-site copy, and then applies the working tree.

use std::path::Path;
use std::time::Instant;

use hive_operations::invocation::args::Global;
use hive_operations::invocation::variables::Variables;
use hive_operations::repository::kit::{self, drill::Drill};
use hive_operations::site::site_folder::{self, SiteFolder};
use hive_operations::workflow::phases::Context;
use hive_runner::copy::{Settings, TestCopy};
use hive_runner::report::{Outcome, Report};
use hive_runner::run::Run;

use super::prepare;
use crate::error::Result;
use crate::output;

/// A recovery in a test copy.
pub struct Recovery<'a> {
    drill: Drill,
    without: &'a [String],
    start: Instant,
}

impl<'a> Recovery<'a> {
    /// Reads the off-site repository.
    pub fn download(copy: &TestCopy, global: &Global, without: &'a [String]) -> Result<Self> {
        let start = Instant::now();
        output::say("Downloading the newest off-site snapshot");
        let folder = SiteFolder::open(global)?;
        let real = Context::outside_phase(global, &folder)?;
        Ok(Self {
            drill: Drill::download(&real, &copy.mark_restored()?, without)?,
            without,
            start,
        })
    }

    /// Fills the copy with the site as it was at the backup.
    pub fn prepare(
        &self,
        copy: &TestCopy,
        settings: &Settings,
        real: &Variables,
        global: &Global,
    ) -> Result<SiteFolder> {
        let recovered = site_folder::variables(&Global {
            root_dir: Some(self.drill.site.clone()),
            ..Global::default()
        })?;
        prepare::copy(copy, settings, (&recovered, real), global)
    }

    /// Follows the guide to a total loss, and applies the working tree. Returns whether all of that has passed.
    pub async fn run(
        &self,
        run: &Run<'_>,
        folder: &SiteFolder,
        working_tree: impl FnOnce() -> Result<()>,
        report: &mut Report,
    ) -> Result<bool> {
        let Drill {
            snapshot,
            has_registry,
            ..
        } = &self.drill;
        let (cases, mut passed) = (&mut report.cases, true);
        let restore = ["backup", "restore", "--yes", "--no-undo", "--offsite"];
        let restore = [&restore[..], &["--snapshot", &snapshot.short_id]].concat();
        let (hosts, services) = run.phases.split_at(2);
        passed &= run
            .deploy(cases, &[&["bake"], hosts].concat(), passed)
            .await?;

        let registry = async |directory: &Path| {
            let global = Global::default();
            self.drill
                .deliver(&Context::outside_phase(&global, folder)?)
                .await?;
            match has_registry {
                true => {
                    run.hive(
                        &[&restore[..], &["-l", "hive-registry"]].concat(),
                        directory,
                    )
                    .await
                }
                false => Ok(Outcome::Passed),
            }
        };
        passed &= run
            .case(cases, "restore", "registry", passed, registry)
            .await?;
        passed &= run.deploy(cases, services, passed).await?;

        let except = Vec::from_iter(
            self.without
                .iter()
                .map(|name| format!("--except=volume:{name}")),
        );
        let arguments = Vec::from_iter(
            restore
                .iter()
                .copied()
                .chain(except.iter().map(String::as_str)),
        );
        let data = async |directory: &Path| run.hive(&arguments, directory).await;
        passed &= run.case(cases, "restore", "data", passed, data).await?;
        if passed {
            output::say(&format!(
                "Recovered the backup of {:.0} in {:.0} s.",
                snapshot.time,
                self.start.elapsed().as_secs_f64()
            ));
        }

        let apply = async |directory: &Path| {
            working_tree()?;
            kit::forget_recovered_tags(&run.copy.context())?;
            run.hive(&["apply", "--yes", "--allow-revert"], directory)
                .await
        };
        run.case(cases, "restore", "apply", passed, apply).await
    }
}
