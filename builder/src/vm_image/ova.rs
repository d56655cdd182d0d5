//! An OVA (DMTF DSP0243): an OVF descriptor, a manifest and a stream-optimized VMDK.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::{Context, Result};
use hive_inventory::disk::{GIB, SECTOR};

use super::Machine;
use crate::cache::{sha256_file, sha256_hex};

pub const DISK: &str = "hive.vmdk";
const DESCRIPTOR: &str = "hive.ovf";
const MANIFEST: &str = "hive.mf";

/// Writes the appliance to `out`. [`DISK`] must exist beside it.
pub fn write(out: &Path, machine: &Machine, raw_sha256: &str) -> Result<()> {
    let disk = out.with_file_name(DISK);
    set_content_id(&disk, raw_sha256)?;
    let (disk_sha256, size) = sha256_file(&disk)?;
    let descriptor = format!(
        include_str!("hive.ovf.in"),
        disk = DISK,
        size = size,
        capacity = machine.disk_gib * GIB,
        cpus = machine.cpus,
        memory = machine.memory_mib,
    );
    let manifest = format!(
        "SHA256({DESCRIPTOR})= {}\nSHA256({DISK})= {disk_sha256}\n",
        sha256_hex(descriptor.as_bytes())
    );
    fs::write(out.with_file_name(DESCRIPTOR), descriptor)?;
    fs::write(out.with_file_name(MANIFEST), manifest)?;
    // Importers read the archive as a stream and require this order.
    super::archive(out, &[DESCRIPTOR, MANIFEST, DISK])
}

/// Replaces the random content ID that qemu-img writes into the VMDK's embedded descriptor.
fn set_content_id(disk: &Path, raw_sha256: &str) -> Result<()> {
    const DESCRIPTOR_BYTES: usize = 20 * SECTOR as usize;
    let file = File::options().read(true).write(true).open(disk)?;
    let mut area = vec![0; DESCRIPTOR_BYTES];
    file.read_exact_at(&mut area, SECTOR)?;
    // The ID varies in length, so remains of a longer descriptor may follow the terminator.
    let text = std::ffi::CStr::from_bytes_until_nul(&area)?.to_str()?;
    let (before, after) = text
        .split_once("\nCID=")
        .and_then(|(before, rest)| Some((before, rest.split_once('\n')?.1)))
        .context("the VMDK descriptor has no content ID")?;
    let mut area = format!("{before}\nCID={raw_sha256:.8}\n{after}").into_bytes();
    area.resize(DESCRIPTOR_BYTES, 0);
    Ok(file.write_all_at(&area, SECTOR)?)
}
