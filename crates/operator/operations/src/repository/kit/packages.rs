//! The locked Debian packages in the off-site copy. Mirrors drop a version within weeks of its replacement.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::process::Stdio;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context as _, anyhow};
use hive_builder::bake::packages;
use hive_builder::cache::{Cache, sha256_file};
use hive_builder::fetch::fetch;
use hive_builder::lock::{Lock, LockedPackage, archive};
use hive_repository::backup::{PACKAGES_DIRECTORY, Packages};
use hive_repository::request::{Request, STORE_PACKAGES};
use hive_system::Program;

use crate::error::{CommandError, Result};
use crate::invocation::progress::Reporter;
use crate::output;
use crate::repository::Remote;
use crate::site::phase_context::Context;

/// What this process last tried to send. Several phases update the copy, and a failure is slow and repeats.
static ATTEMPTED: Mutex<Option<Packages>> = Mutex::new(None);

/// The packages of a stage, each file once.
fn locked(site: &Path, stage: &str) -> Result<Vec<LockedPackage>> {
    let lock = packages::of_stage(Lock::load(site)?.unwrap_or_default(), stage);
    let mut packages = lock.packages;
    packages.sort_by(|a, b| a.sha256.cmp(&b.sha256));
    packages.dedup_by(|a, b| a.sha256 == b.sha256);
    Ok(packages)
}

fn summary(packages: &[&LockedPackage]) -> String {
    let bytes = packages.iter().map(|package| package.size).sum();
    format!(
        "{} locked packages ({})",
        packages.len(),
        output::size(bytes)
    )
}

fn is_intact(path: &Path, package: &LockedPackage) -> bool {
    sha256_file(path).is_ok_and(|(digest, _)| digest == package.sha256)
}

/// Sends the packages that the repository host lacks, from the cache or else from the mirrors.
pub(super) fn deliver(context: &Context<'_>, remote: &Remote) -> Result<()> {
    let site = &context.folder.root;
    let locked = locked(site, context.stage.name.name())?;
    let all = Packages::from_iter(locked.iter().map(|p| (p.sha256.clone(), p.size)));
    let mut attempted = ATTEMPTED.lock().unwrap_or_else(PoisonError::into_inner);
    if attempted.as_ref() == Some(&all) {
        return Ok(());
    }
    let response = remote.call(&Request::ExpectPackages(all.clone()))?;
    *attempted = Some(all);
    let missing: Packages = serde_json::from_slice(&response.stdout)?;
    let missing = Vec::from_iter(locked.iter().filter(|p| missing.contains_key(&p.sha256)));
    if missing.is_empty() {
        return Ok(());
    }
    let cache = Cache::open(context.global.cache.as_deref())?;
    for package in &missing {
        let path = cache.deb(&package.sha256);
        if path.exists() && !is_intact(&path, package) {
            fs::remove_file(path)?;
        }
    }
    let archives = || archive::archives(site, &context.stage.image);
    let fetched = fetch(&cache, site, archives, &missing, false, &Reporter::new());
    let (cached, absent): (Vec<_>, Vec<_>) =
        (missing.into_iter()).partition(|p| cache.has_deb(&p.sha256, p.size));
    if !cached.is_empty() {
        output::say(&format!(
            "sending {} to {} for the off-site copy",
            summary(&cached),
            remote.host
        ));
        send(remote, &cache, &cached)?;
    }
    fetched.map(drop).map_err(|error| {
        CommandError::from(error.context(format!("{} are not in the cache", summary(&absent))))
            .hint("run `hive backup run` on a machine that has baked this hive.lock")
    })
}

fn send(remote: &Remote, cache: &Cache, packages: &[&LockedPackage]) -> Result<()> {
    let ssh = remote.ssh(&STORE_PACKAGES);
    let mut child =
        (ssh.command().stdin(Stdio::piped()).spawn()).map_err(|error| ssh.start_error(error))?;
    let mut stdin = child.stdin.take().context("ssh has no input")?;
    let written = packages.iter().try_for_each(|package| {
        let mut file = File::open(cache.deb(&package.sha256))?;
        writeln!(stdin, "{}", package.sha256)?;
        io::copy(&mut file, &mut stdin).map(drop)
    });
    drop(stdin);
    if !child.wait()?.success() {
        let error = anyhow!("{} did not store all of them", remote.host);
        return Err(CommandError::from(error).hint("`hive backup run` sends the rest"));
    }
    Ok(written?)
}

/// Copies the packages that the recovered `site` locks from a snapshot into the cache.
pub(super) fn recover(
    restic: &Program,
    snapshot: &str,
    (site, stage): (&Path, &str),
    cache: &Cache,
) -> Result<()> {
    let locked = locked(site, stage)?;
    let missing = Vec::from_iter((locked.iter()).filter(|p| !is_intact(&cache.deb(&p.sha256), p)));
    if missing.is_empty() {
        return Ok(());
    }
    output::say(&format!("Downloading {}.", summary(&missing)));
    let scratch = cache.scratch("recover")?;
    // After a failure, the files that did arrive are still of use.
    let restored = (restic.clone())
        .args(["--no-lock", "restore", snapshot, "--include"])
        .arg(format!("/{PACKAGES_DIRECTORY}"))
        .arg("--target")
        .arg(scratch.path())
        .output();
    let mut absent = Vec::new();
    for package in missing {
        let file = scratch
            .path()
            .join(PACKAGES_DIRECTORY)
            .join(&package.sha256);
        match is_intact(&file, package) {
            true => fs::rename(file, cache.deb(&package.sha256))?,
            false => absent.push(package),
        }
    }
    // The cache expires files by their age.
    cache.uses(locked.iter().map(|package| package.sha256.as_str()));
    if absent.is_empty() {
        return Ok(());
    }
    let cause = restored.map_or_else(anyhow::Error::from, |_| {
        anyhow!("snapshot {snapshot} does not have them")
    });
    let error = cause.context(format!("{} were not recovered", summary(&absent)));
    Err(CommandError::from(error).hint(
        "hive fetches them from the mirrors; if those have dropped them, `hive lock --update` selects today's versions",
    ))
}
