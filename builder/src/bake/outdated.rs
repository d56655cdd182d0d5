//! The updates that `hive lock --update` would make. Nothing in the site is written.

use anyhow::{Context, Result, ensure};
use serde::Serialize;

use super::relock::Relock;
use super::wanted::{self, Wanted};
use super::{BakeRequest, packages};
use crate::cache::Cache;
use crate::lock::{Change, Lock};
use crate::oci::{self, ImageSpec};
use crate::progress::Progress;

/// A pending change of one package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Update {
    /// The package and its versions.
    #[serde(flatten)]
    pub change: Change,
    /// Whether the security archive has a version that is newer than the locked one, or the package is a backport.
    /// Backports are fixed in their own suite, where nothing marks a fix.
    pub security: bool,
    /// The package sets that it affects.
    pub sets: Vec<String>,
}

impl Update {
    /// A change of a container image, whose `sets` are stages.
    pub fn of_image(change: Change, stages: Vec<String>) -> Self {
        Self {
            change,
            security: false,
            sets: stages,
        }
    }
}

/// Lists the pending updates of these stages, sorted by package name.
///
/// # Errors
/// None of the stages is locked, or an archive cannot be reached or trusted.
pub fn outdated(
    stages: &[BakeRequest],
    cache: &Cache,
    progress: &dyn Progress,
) -> Result<Vec<Update>> {
    let mut updates: Vec<Update> = Vec::new();
    let mut checked = Vec::new();
    for request in stages {
        let before = Lock::load(&request.site)?
            .context("the site has no hive.lock; run `hive lock` first")?;
        if before
            .request(&packages::set(&request.stage, "host"))
            .is_none()
        {
            progress.warn(&format!("stage {} is not in hive.lock", request.stage));
            continue;
        }
        let mut relock = Relock::new(request, cache, Some(&[]), progress, before.clone());
        let mut check = |relock: &mut Relock<'_>, wanted: Wanted| -> Result<()> {
            let set = wanted.set.name.clone();
            if before.request(&set).is_none() || checked.contains(&set) {
                return Ok(());
            }
            let (image, debs) = (wanted.image.clone(), wanted.debs.clone());
            relock.bring_up(wanted)?;
            let changes = only(&relock.lock, &set).changes_since(&only(&before, &set));
            let fixed = relock.resolver(&image, &debs)?.security_updates(&changes)?;
            for change in changes {
                match updates.iter_mut().find(|update| update.change == change) {
                    Some(update) => update.sets.push(set.clone()),
                    None => updates.push(Update {
                        security: fixed.contains(&change.name)
                            || change
                                .to
                                .as_deref()
                                .is_some_and(|version| version.contains("~bpo")),
                        change,
                        sets: vec![set.clone()],
                    }),
                }
            }
            checked.push(set);
            Ok(())
        };
        for wanted in independent_sets(request, &before)? {
            check(&mut relock, wanted)?;
        }
        // This set depends on the updated kernel.
        if let Some(wanted) = wanted::modules(request, &relock.lock)? {
            check(&mut relock, wanted)?;
        }
    }
    ensure!(
        !checked.is_empty(),
        "hive.lock has no packages to check; run `hive lock` first"
    );
    updates.sort_by(|a, b| a.change.name.cmp(&b.change.name));
    Ok(updates)
}

fn independent_sets(request: &BakeRequest, lock: &Lock) -> Result<Vec<Wanted>> {
    let mut sets = wanted::sets(request)?;
    sets.extend([wanted::installer(request), wanted::signing(request)]);
    // Container images are taken from the lock, because evaluating the services may need secrets.
    let prefix = oci::set_name(&request.stage, "");
    for set in &lock.sets {
        if let Some(image) = set.name.strip_prefix(&prefix) {
            sets.push(wanted::container(
                request,
                &ImageSpec::new(image, set.request.clone()).with_suite(Some(&set.suite)),
            )?);
        }
    }
    Ok(sets)
}

fn only(lock: &Lock, set: &str) -> Lock {
    Lock {
        packages: lock.set(set).into_iter().cloned().collect(),
        ..Lock::default()
    }
}
