//! The packages of a stage in the lock and in the cache.

use anyhow::Result;
use hive_inventory::architecture::Architecture;

use super::BakeRequest;
use crate::cache::Cache;
use crate::lock::archive::Archive;
use crate::lock::{ARM64, Lock, LockedPackage, archive};
use crate::tree::unpack::PackageFile;

/// The set of the tool root, shared by all stages.
pub const TOOLS: &str = "tools";
/// The set of the tools for install media, shared by all stages.
pub const INSTALLER: &str = "installer";
/// The set of the tools for Secure Boot, shared by all stages.
pub const SIGNING: &str = "signing";

/// The name of [`TOOLS`], [`INSTALLER`] or [`SIGNING`] for stages of an architecture.
///
/// The tools have the stage's architecture, so neither the lock nor the image depends on the build machine's.
pub(crate) fn shared(set: &str, architecture: Architecture) -> String {
    match architecture {
        Architecture::Amd64 => set.into(),
        other => format!("{set}-{other}"),
    }
}

/// Whether the stages of an architecture share this set.
pub fn is_shared(set: &str, architecture: Architecture) -> bool {
    [TOOLS, INSTALLER, SIGNING]
        .iter()
        .any(|name| shared(name, architecture) == set)
}

impl BakeRequest {
    /// [`shared`] for this stage.
    pub(crate) fn shared(&self, set: &str) -> String {
        shared(set, self.image.architecture)
    }
}

/// The architecture for which a stage was locked.
pub(crate) fn architecture(lock: &Lock, stage: &str) -> Architecture {
    match lock.request(&set(stage, "host")) {
        Some(set) if set.has(ARM64) => Architecture::Arm64,
        _ => Architecture::Amd64,
    }
}

/// Name of a stage's package set: `host`, `kernel`, `boot` or `modules`.
pub fn set(stage: &str, part: &str) -> String {
    format!("{stage}.{part}")
}

/// The archives that a stage's packages come from.
///
/// # Errors
/// No mirror is known, or a key is missing.
pub fn archives(request: &BakeRequest) -> Result<Vec<Archive>> {
    archive::archives(&request.site, &request.image)
}

/// Every package of a stage's image, its tools included.
pub fn of<'a>(lock: &'a Lock, request: &BakeRequest) -> Vec<&'a LockedPackage> {
    let mut sets = vec![request.shared(TOOLS)];
    sets.extend(
        ["host", "kernel", "boot", "modules"]
            .iter()
            .map(|part| set(&request.stage, part)),
    );
    lock.packages
        .iter()
        .filter(|p| sets.iter().any(|s| p.sets.contains(s)))
        .collect()
}

/// The part of a lock that a stage uses: its host image, its container images and the tools.
pub fn of_stage(mut lock: Lock, stage: &str) -> Lock {
    let (architecture, prefix) = (architecture(&lock, stage), set(stage, ""));
    lock.retain_sets(|name| is_shared(name, architecture) || name.starts_with(&prefix));
    lock
}

/// The packages whose content is in the image. Of a module build, that is only the module's source.
pub fn shipped<'a>(lock: &'a Lock, stage: &str) -> Vec<&'a LockedPackage> {
    let of = |part| lock.set(&set(stage, part));
    let mut all = ["host", "kernel", "boot"].map(of).concat();
    all.extend(
        of("modules")
            .into_iter()
            .filter(|package| package.name.contains("drbd")),
    );
    all.sort();
    all.dedup_by(|a, b| a.sha256 == b.sha256);
    all
}

/// The package files of a set in the cache.
pub fn files(cache: &Cache, lock: &Lock, set: &str) -> Vec<PackageFile> {
    lock.set(set)
        .into_iter()
        .map(|p| PackageFile {
            name: p.name.clone(),
            path: cache.deb(&p.sha256),
            sha256: p.sha256.clone(),
        })
        .collect()
}
