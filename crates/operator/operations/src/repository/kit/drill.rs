//! Reads a stage's off-site repository for `hive test --restore`.
//!
//! This machine copies the newest snapshot into a repository of its own, and hands that to the test copy. The copy's
//! hosts thus get neither a route to the real repository nor its credentials.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, anyhow};
use hive_builder::cache::Cache;
use hive_repository::backup::{OffsiteSnapshot, offsite_snapshots, volume_snapshots};
use hive_runner::copy::{RESTORE_PASSWORD, RESTORE_REPOSITORY};
use hive_system::Program;

use super::secret::{self, Secret};
use super::{download, recover_into, restic_client};
use crate::error::{CommandError, Result, Usage};
use crate::repository::{Remote, config, restic};
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::Context;

/// The newest off-site snapshot of a stage, on this machine.
#[derive(Debug)]
pub struct Drill {
    /// The site directory that it contains.
    pub site: PathBuf,
    /// The snapshot, with the ID that it has in the test copy.
    pub snapshot: OffsiteSnapshot,
    /// Whether it has a backup of the site registry.
    pub has_registry: bool,
    repository: PathBuf,
}

impl Drill {
    /// Downloads it into `directory`, without the data of the volumes in `without`. It takes no lock, and writes nothing.
    ///
    /// # Errors
    /// The stage has no off-site repository, or this machine cannot read it.
    pub fn download(real: &Context<'_>, directory: &Path, without: &[String]) -> Result<Self> {
        let evaluation = outside::evaluation(&real.folder.site, &real.variables)?;
        let stage = real.stage.name;
        let settings = restic::read(&Variables::new(real, &evaluation))?;
        let Some(settings) = settings.filter(|it| !restic::is_local(&it.repository)) else {
            let error =
                anyhow!("stage {stage} has no off-site repository that this machine can read");
            return Err(CommandError::from(error).hint(
                "set `hive_backup_restic` to remote storage, then run `hive apply` and `hive backup run`",
            ));
        };
        let path = real.private.path(secret::FILE);
        if !path.exists() {
            let error = anyhow!("{} is missing", path.display());
            return Err(CommandError::from(error)
                .hint(format!("put the recovery secret of stage {stage} there")));
        }
        let secret = Secret::of(&real.private)?;
        let variables = settings.environment.iter();
        let client = variables.fold(restic_client()?, |it, (name, value)| it.env(name, value));
        // This also proves that the recovery secret opens the repository.
        let source = (client
            .clone()
            .env("RESTIC_REPOSITORY", &settings.repository))
        .env("RESTIC_PASSWORD", secret.restic_password());
        let (snapshot, archive) = download(&source, &secret, None)?;

        let mut ids = BTreeSet::from([snapshot.short_id.clone()]);
        let mut volumes = volume_snapshots(&source, &snapshot)?;
        let known = Vec::from_iter(volumes.keys().cloned()).join(", ");
        for name in without {
            if volumes.remove(name).is_none() {
                let message = format!("the backup has no volume `{name}`; it has: {known}");
                return Err(Usage(message).into());
            }
        }
        ids.extend(volumes.into_values().flatten());
        let (site, repository) = (directory.join("site"), directory.join("repository"));
        let cache = Cache::open(real.global.cache.as_deref())?;
        recover_into(&site, &source, (&snapshot, &archive), &cache)?;

        let own =
            (client.env("RESTIC_REPOSITORY", &repository)).env("RESTIC_PASSWORD", RESTORE_PASSWORD);
        own.clone().arg("init").output()?;
        let copy = (own
            .clone()
            .env("RESTIC_FROM_REPOSITORY", &settings.repository))
        .env("RESTIC_FROM_PASSWORD", secret.restic_password());
        (copy.args(["--no-lock", "copy"]).args(ids).output())
            .context("downloading the off-site snapshot")?;
        let copied = offsite_snapshots(&own)?.pop();
        Ok(Self {
            has_registry: snapshot.has_registry(),
            snapshot: copied.context("restic did not copy the snapshot")?,
            site,
            repository,
        })
    }

    /// Moves the repository to the test copy's repository host, and stops that host's nightly backup.
    ///
    /// # Errors
    /// The host is unreachable, or its disk is too small.
    pub async fn deliver(&self, copy: &Context<'_>) -> Result<()> {
        let script = format!(
            "'systemctl stop hive-backup.timer && mkdir -p {RESTORE_REPOSITORY} && tar -C {RESTORE_REPOSITORY} --no-same-owner -xf -'"
        );
        let remote = Remote::repository(&copy.private, copy.stage)?;
        config::send_offsite(copy, &remote)?;
        let ssh = remote.ssh(&["sudo", "-n", "sh", "-c", &script]);
        let tar = Program::new("tar")
            .dir(&self.repository)
            .args(["-cf", "-", "."]);
        let mut tar = tokio::process::Command::from(tar.command());
        let mut tar = tar.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let archive: Stdio = tar.stdout.take().context("tar has no output")?.try_into()?;
        let mut ssh = tokio::process::Command::from(ssh.command());
        let output = ssh.stdin(archive).kill_on_drop(true).output().await?;
        if !output.status.success() || !tar.wait().await?.success() {
            let cause = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            let error = anyhow!(cause).context("sending the backups to the copy");
            return Err(CommandError::from(error).hint("--without leaves a large volume out"));
        }
        Ok(fs::remove_dir_all(&self.repository)?)
    }
}
