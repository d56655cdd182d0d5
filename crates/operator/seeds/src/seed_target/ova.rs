//! A host's own OVA: the baked appliance with a seed disk, in the one format that ESXi imports.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, ensure};
use hive_builder::format::seed_volume::Document;
use hive_builder::vm_image::add_seed_disk;
use hive_system::Program;

use super::create_disk;
use crate::error::Result;

/// Writes a copy of the baked `appliance` with these seeds to `path`, readable only by its owner.
///
/// # Errors
/// The file exists, the appliance does not, or qemu-img fails.
pub fn create_ova(path: &Path, appliance: &Path, documents: &[Document]) -> Result<()> {
    let creating = || format!("creating {}", path.display());
    let scratch = scratch(path, appliance).with_context(creating)?;
    let raw = scratch.path().join("seed.img");
    create_disk(&raw, documents)?;
    Ok(assemble(path, appliance, &raw).with_context(creating)?)
}

fn scratch(path: &Path, appliance: &Path) -> anyhow::Result<tempfile::TempDir> {
    ensure!(
        path.symlink_metadata().is_err(),
        "it already exists; remove it first"
    );
    ensure!(
        appliance.exists(),
        "the stage has no OVA; run `hive bake --format ova`"
    );
    Ok(crate::git::scratch_beside(path)?)
}

fn assemble(path: &Path, appliance: &Path, raw: &Path) -> anyhow::Result<()> {
    let (disk, out) = (raw.with_extension("vmdk"), raw.with_extension("ova"));
    Program::new("qemu-img")
        .package("qemu-utils")
        .args([
            "convert",
            "-f",
            "raw",
            "-O",
            "vmdk",
            "-o",
            "subformat=streamOptimized",
        ])
        .args([raw, &disk])
        .output()?;
    add_seed_disk(appliance, &disk, &out)
        .with_context(|| format!("copying {}", appliance.display()))?;
    fs::set_permissions(&out, Permissions::from_mode(0o600))?;
    Ok(fs::rename(&out, path)?)
}
