//! A seed disk: a small disk image that holds only a seed volume, to attach to a VM.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use hive_builder::format::seed_volume::{self, Document};
use hive_inventory::disk::SEED_SIZE;
use hive_system::Program;
use tempfile::NamedTempFile;

use crate::error::Result;

/// Creates a seed disk, readable only by its owner, in the format that its extension names.
///
/// # Errors
/// The file exists, its extension is unknown, or it cannot be written.
pub fn create_disk(path: &Path, documents: &[Document]) -> Result<()> {
    Ok(create(path, documents)
        .with_context(|| format!("creating the seed disk {}", path.display()))?)
}

fn create(path: &Path, documents: &[Document]) -> anyhow::Result<()> {
    let format = match path.extension().and_then(|extension| extension.to_str()) {
        Some("img" | "raw") => None,
        Some(format @ ("qcow2" | "vmdk" | "vdi")) => Some(format),
        _ => bail!("its name must end in .img, .raw, .qcow2, .vmdk or .vdi"),
    };
    ensure!(
        path.symlink_metadata().is_err(),
        "it already exists; remove it first"
    );
    let scratch = crate::git::scratch_beside(path)?;
    let raw = NamedTempFile::new_in(&scratch)?;
    seed_volume::write(raw.as_file(), None)?;
    seed_volume::replace_seeds(raw.as_file(), 0, SEED_SIZE, documents)?;
    let Some(format) = format else {
        raw.persist_noclobber(path)?;
        return Ok(());
    };
    // A VMDK records its own file name, so the temporary file has the final one.
    let name = path.file_name().unwrap_or_default();
    let converted = tempfile::Builder::new()
        .prefix(name)
        .rand_bytes(0)
        .tempfile_in(&scratch)?;
    Program::new("qemu-img")
        .package("qemu-utils")
        .args(["convert", "-f", "raw", "-O", format])
        .args([raw.path(), converted.path()])
        .output()?;
    converted.persist_noclobber(path)?;
    Ok(())
}
