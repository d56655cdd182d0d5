//! `hive lock`: which packages, exactly.

use std::io::IsTerminal;
use std::process::ExitCode;

use anyhow::anyhow;
use hive_builder::bake::{outdated, packages, relock};
use hive_builder::cache::Cache;
use hive_builder::lock::archive::SECURITY;
use hive_builder::lock::{Change, Lock as LockFile};
use hive_builder::progress::Progress;
use hive_inventory::options::SecureBoot;
use hive_operations::args::Global;
use hive_operations::baking;
use hive_operations::images;
use hive_operations::progress::Reporter;
use hive_operations::site_folder::SiteFolder;
use hive_site::Stage;
use serde::Serialize;

use crate::error::{CommandError, Result};
use crate::output;

/// The exit status of `--outdated` when there are updates, as with `dnf check-update`.
const UPDATES_PENDING: u8 = 100;

/// Arguments.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Without --update, only newly requested packages are resolved; the others keep \
     their versions while the mirror has them. Without -s, all stages are locked. Keep hive.lock \
     in version control."
)]
pub struct Lock {
    /// Update the named packages, or all, to the latest versions
    #[arg(long, value_name = "PKG", num_args = 0..)]
    update: Option<Vec<String>>,
    /// List pending updates without changing hive.lock; exit with status 100 if there are any
    #[arg(long, conflicts_with = "update")]
    outdated: bool,
    /// With --outdated, consider only security updates
    #[arg(long, requires = "outdated", conflicts_with = "update")]
    security: bool,
    /// Print what changed as JSON
    #[arg(long)]
    json: bool,
}

/// What changed, as `--json` prints it.
#[derive(Debug, Serialize)]
struct Outcome {
    packages: usize,
    changes: Vec<Change>,
}

impl Lock {
    /// Resolves, writes, and tells what changed.
    ///
    /// # Errors
    /// An archive can't be reached or trusted, a package does not exist, or the lock can't be written.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = match global.stage {
            Some(_) => SiteFolder::open(global)?,
            None => SiteFolder::open_all_stages(global)?,
        };
        let stages: Vec<_> = match global.stage {
            Some(_) => vec![folder.stage(global)?],
            None => folder.site.stages.values().collect(),
        };
        let cache = Cache::open(global.cache.as_deref())?;
        if self.outdated {
            return self.list_outdated(&folder, &stages, &cache);
        }
        let reporter = Reporter::new();
        let before = LockFile::load(&folder.root)?.unwrap_or_default();
        let unknown = self
            .update
            .iter()
            .flatten()
            .find(|name| before.packages.iter().all(|p| p.name != **name));
        if let Some(name) = unknown {
            return Err(
                CommandError::from(anyhow!("hive.lock has no package {name} to update"))
                    .hint("packages to add go under `packages:` in inventory/hive.yml"),
            );
        }
        for stage in &stages {
            let request = baking::request(&folder, stage, Vec::new())?;
            let step = format!("lock {}", stage.name);
            reporter.begin(&step, "fetching package indexes");
            let resolved = relock::relock(&request, &cache, self.update.as_deref(), &reporter);
            reporter.finish(&step, if resolved.is_ok() { "" } else { "failed" });
            resolved?;
            if stage.options.secure_boot != SecureBoot::Off {
                relock::lock_for_signing(&request, &cache, &reporter)?;
            }
            let context = images::context(global, &folder, stage)?;
            match images::services(&context).and_then(|services| images::specs(&context, &services))
            {
                Ok(specs) => drop(images::lock(
                    &context,
                    &specs,
                    &cache,
                    self.update.as_deref(),
                )?),
                // Service templates may need secrets that this machine does not have.
                Err(error) => output::warn(&format!(
                    "the container images of stage {} were not locked:\n{}",
                    stage.name,
                    error.text()
                )),
            }
        }
        if global.stage.is_none() {
            forget_old_stages(&folder)?;
        }
        let now = LockFile::load(&folder.root)?.unwrap_or_default();
        let outcome = Outcome {
            packages: now.packages.len(),
            changes: now.changes_since(&before),
        };
        if self.json {
            output::json("lock", &outcome)?;
            return Ok(ExitCode::SUCCESS);
        }
        let lines: String = outcome
            .changes
            .iter()
            .map(|change| format!("{change}\n"))
            .collect();
        // Of a first lock every line would say «added».
        if !before.packages.is_empty() {
            output::data(&lines)?;
        }
        let changed = outcome.changes.len();
        output::say(&match changed {
            0 => format!("hive.lock is up to date: {} packages", outcome.packages),
            _ => format!(
                "hive.lock: {} packages, {changed} changed",
                outcome.packages
            ),
        });
        Ok(ExitCode::SUCCESS)
    }

    fn list_outdated(
        &self,
        folder: &SiteFolder,
        stages: &[&Stage],
        cache: &Cache,
    ) -> Result<ExitCode> {
        let requests = stages
            .iter()
            .map(|stage| baking::request(folder, stage, Vec::new()))
            .collect::<Result<Vec<_>>>()?;
        for request in requests.iter().filter(|_| self.security) {
            if packages::archives(request)?
                .iter()
                .all(|archive| archive.name != SECURITY)
            {
                let error = anyhow!("stage {} has no security archive to check", request.stage);
                return Err(CommandError::from(error)
                    .hint("set `security_mirror` under `image:` in inventory/hive.yml"));
            }
        }
        let mut updates = outdated::outdated(&requests, cache, &Reporter::new())?;
        updates.retain(|update| update.security || !self.security);
        if self.json {
            output::json("outdated", &updates)?;
        } else if !updates.is_empty() {
            for update in &updates {
                let mark = if update.security { " [security]" } else { "" };
                output::data(&format!(
                    "{}{mark} ({})\n",
                    update.change,
                    update.sets.join(", ")
                ))?;
            }
            output::say("run `hive lock --update` to apply these updates");
        } else if std::io::stderr().is_terminal() {
            // cron mails any output.
            output::say("no pending updates");
        }
        Ok(ExitCode::from(if updates.is_empty() {
            0
        } else {
            UPDATES_PENDING
        }))
    }
}

/// Drops from the lock what belonged to stages that the inventory no longer has.
fn forget_old_stages(folder: &SiteFolder) -> Result<()> {
    let _turn = LockFile::turn(&folder.root)?;
    let Some(mut lock) = LockFile::load(&folder.root)? else {
        return Ok(());
    };
    let before = lock.clone();
    lock.retain_sets(|set| {
        let stage = set.split('.').next().unwrap_or(set);
        folder
            .site
            .stages
            .values()
            .any(|stage| packages::is_shared(set, stage.image.architecture()))
            || folder.site.stages.keys().any(|known| known.name() == stage)
    });
    if lock != before {
        lock.save(&folder.root)?;
    }
    Ok(())
}
