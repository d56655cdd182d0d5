//! The off-site copy of the latest backups, made with restic.

use std::time::Duration;

use hive_system::{Failure, Program};

use super::store::Store;
use crate::config::Restic;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;

/// The name under which the outcome is recorded.
pub const NAME: &str = "hive-offsite";
const TIME_LIMIT: Duration = Duration::from_secs(12 * 3600);

pub fn copy(host: &Host, settings: &Restic) -> Result {
    let mut names = Vec::new();
    for file in super::list(host, &[])?
        .into_iter()
        .flat_map(|listing| listing.files)
        .filter(|file| file.latest)
    {
        names.extend(file.sha256.map(|_| format!("{}.sha256", file.name)));
        names.push(file.name);
    }
    if names.is_empty() {
        fail!("there is no backup to copy");
    }
    let mut program = Program::new("restic")
        .dir(&Store::open(host)?.directory)
        .within(TIME_LIMIT)
        .env("RESTIC_CACHE_DIR", host.path("/var/cache/restic"))
        .env("RESTIC_REPOSITORY", &settings.repository)
        .env("RESTIC_PASSWORD", &settings.password);
    for (name, value) in &settings.environment {
        program = program.env(name, value);
    }
    let restic = |args: &[&str]| program.clone().arg("--quiet").args(args);
    // This removes only stale locks, and shows whether the repository exists.
    match restic(&["unlock"]).output() {
        Ok(_) => {}
        Err(Failure::Missing { .. }) => fail!(
            "restic is not in the host image; add it to `packages` under `image` and bake again"
        ),
        // restic refuses to initialize an existing repository.
        Err(error) => drop(restic(&["init"]).output().context(error)?),
    }
    let scope = ["--tag", "hive", "--host", &host.me.host];
    restic(&["backup"])
        .args(scope)
        .arg("--")
        .args(names)
        .output()?;
    if let Some(days) = settings.keep_daily {
        restic(&[
            "forget",
            "--prune",
            "--group-by",
            "host",
            "--keep-daily",
            &days.to_string(),
        ])
        .args(scope)
        .output()?;
    }
    log("copied the latest backups off site");
    Ok(())
}
