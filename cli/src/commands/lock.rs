//! `hive lock`: pins packages and registry images.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::process::ExitCode;

use anyhow::anyhow;
use hive_builder::bake::{outdated, packages, relock};
use hive_builder::cache::Cache;
use hive_builder::lock::archive::SECURITY;
use hive_builder::lock::images::ImageLock;
use hive_builder::lock::{Change, Lock as LockFile};
use hive_builder::oci;
use hive_builder::progress::Progress;
use hive_inventory::options::SecureBoot;
use hive_operations::baking;
use hive_operations::invocation::args::Global;
use hive_operations::invocation::progress::Reporter;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::image_updates::{ImageUpdates, Outdated, PREFIX};
use hive_operations::workloads::images;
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
     their versions while the mirror has them. A service's image is pinned when it is first deployed, and \
     updated only by name. Without -s, all stages are locked. Keep hive.lock in version control."
)]
pub struct Lock {
    /// Update the named packages and the images of the named services or stacks; without a name, all packages
    #[arg(long, value_name = "NAME", num_args = 0..)]
    update: Option<Vec<String>>,
    /// Pin the images that these services or stacks run on the selected stage
    #[arg(long, value_name = "NAME", num_args = 1.., conflicts_with_all = ["update", "outdated"])]
    keep_running: Vec<String>,
    /// Let the image of this service replace the major version of its database; may be repeated
    #[arg(long, value_name = "SERVICE", conflicts_with_all = ["keep_running", "outdated"])]
    allow_database_upgrade: Vec<String>,
    /// List pending updates and moved tags without changing hive.lock; exit with status 100 if there are any
    #[arg(long, conflicts_with = "update")]
    outdated: bool,
    /// With --outdated, consider only security updates of packages, and updates of backports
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
    #[serde(skip_serializing_if = "Vec::is_empty")]
    images: Vec<Change>,
}

impl Lock {
    /// Resolves, writes, and tells what changed.
    ///
    /// # Errors
    /// An archive can't be reached or trusted, a package does not exist, or the lock can't be written.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = match global.stage {
            _ if !self.keep_running.is_empty() => SiteFolder::open(global)?,
            Some(_) => SiteFolder::open(global)?,
            None => SiteFolder::open_all_stages(global)?,
        };
        let stages: Vec<_> = match global.stage {
            Some(_) => vec![folder.stage(global)?],
            None => folder.site.stages.values().collect(),
        };
        let cache = Cache::open(global.cache.as_deref())?;
        let updates = ImageUpdates::new(global, &folder, &stages);
        let before = LockFile::load(&folder.root)?.unwrap_or_default();
        if self.outdated {
            return self.list_outdated(&folder, &stages, &cache, &updates, &before);
        }
        for name in &self.allow_database_upgrade {
            let set = |stage: &&Stage| oci::set_name(stage.name.name(), name);
            if stages.iter().all(|it| before.request(&set(it)).is_none()) {
                let error = anyhow!("hive.lock has no image {name} that is built from packages");
                return Err(error.into());
            }
        }
        let (packages, services) = self.names(&before, &updates)?;
        let images = match self.keep_running.is_empty() {
            true => updates.update(&services)?,
            false => updates.keep_running(&self.keep_running)?,
        };
        if !self.keep_running.is_empty() || packages.is_empty() && !services.is_empty() {
            return self.report(&folder, &before, images);
        }
        let update = self.update.is_some().then_some(packages.as_slice());
        let reporter = Reporter::new();
        for stage in &stages {
            let request = baking::request(&folder, stage, Vec::new())?;
            let step = format!("lock {}", stage.name);
            reporter.begin(&step, "fetching package indexes");
            let resolved = relock::relock(&request, &cache, update, &reporter);
            reporter.finish(&step, if resolved.is_ok() { "" } else { "failed" });
            resolved?;
            if stage.options.secure_boot != SecureBoot::Off {
                relock::lock_for_signing(&request, &cache, &reporter)?;
            }
            let context = images::context(global, &folder, stage)?;
            match images::services(&context).and_then(|services| images::specs(&context, &services))
            {
                Ok(specs) => {
                    let upgrades = &self.allow_database_upgrade;
                    images::lock_with_upgrades(&context, &specs, &cache, update, upgrades)?;
                }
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
            updates.forget_old_stages()?;
        }
        self.report(&folder, &before, images)
    }

    /// The packages, and the services or stacks, that `--update` names.
    fn names(
        &self,
        lock: &LockFile,
        images: &ImageUpdates<'_>,
    ) -> Result<(Vec<String>, Vec<String>)> {
        let (mut packages, mut services) = (Vec::new(), Vec::new());
        for name in self.update.iter().flatten() {
            let service = name.strip_prefix(PREFIX).unwrap_or(name);
            match (is_package(lock, name), images.knows(service)) {
                (true, is_service) => {
                    if is_service {
                        output::warn(&format!(
                            "updating the package {name}; for the image of the service, use `--update {PREFIX}{name}`"
                        ));
                    }
                    packages.push(name.clone());
                }
                (false, true) => services.push(service.to_owned()),
                (false, false) => {
                    let error = anyhow!(
                        "hive.lock has no package {name} to update, and the site has no such service or stack"
                    );
                    return Err(CommandError::from(error)
                        .hint("packages to add go under `packages:` in inventory/hive.yml"));
                }
            }
        }
        Ok((packages, services))
    }

    fn report(
        &self,
        folder: &SiteFolder,
        before: &LockFile,
        images: Vec<Change>,
    ) -> Result<ExitCode> {
        let now = LockFile::load(&folder.root)?.unwrap_or_default();
        let outcome = Outcome {
            packages: now.packages.len(),
            changes: now.changes_since(before),
            images,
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
        for change in &outcome.images {
            output::data(&format!("{change}\n"))?;
        }
        output::say(&match (outcome.changes.len(), outcome.images.len()) {
            (0, 0) => format!("hive.lock is up to date: {} packages", outcome.packages),
            (0, _) => "hive.lock has changed; `hive plan` shows the effect".to_owned(),
            (changed, _) => format!(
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
        images: &ImageUpdates<'_>,
        lock: &LockFile,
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
        let has_only_images =
            lock.sets.is_empty() && !ImageLock::load(&folder.root)?.entries().is_empty();
        let mut updates = match has_only_images && !self.security {
            true => Vec::new(),
            false => outdated::outdated(&requests, cache, &Reporter::new())?,
        };
        updates.retain(|update| update.security || !self.security);
        let mut advice = Vec::new();
        if !updates.is_empty() {
            advice.push("run `hive lock --update` to apply these updates".to_owned());
        }
        let moved = match self.security {
            true => Outdated::default(),
            false => images.outdated()?,
        };
        let names = moved.updates.iter().map(|update| &update.change.name);
        let names = names.map(|name| match is_package(lock, name) {
            true => format!("{PREFIX}{name}"),
            false => name.clone(),
        });
        advice.extend(
            BTreeSet::from_iter(names)
                .iter()
                .map(|name| format!("`hive lock --update {name}` takes the new image")),
        );
        updates.extend(moved.updates);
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
            advice.iter().for_each(|line| output::say(line));
        } else if std::io::stderr().is_terminal() && moved.errors.is_empty() {
            // cron mails any output.
            output::say("no pending updates");
        }
        if !updates.is_empty() {
            moved.errors.iter().for_each(|error| output::warn(error));
            return Ok(ExitCode::from(UPDATES_PENDING));
        }
        match moved.errors.is_empty() {
            true => Ok(ExitCode::SUCCESS),
            false => Err(CommandError::from(anyhow!(moved.errors.join("\n")))
                .hint("-s limits the check to one stage, and --security to packages")),
        }
    }
}

fn is_package(lock: &LockFile, name: &str) -> bool {
    lock.packages.iter().any(|package| package.name == name)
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
            .any(|stage| packages::is_shared(set, stage.image.architecture))
            || folder.site.stages.keys().any(|known| known.name() == stage)
    });
    if lock != before {
        lock.save(&folder.root)?;
    }
    Ok(())
}
