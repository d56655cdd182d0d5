//! A box for vagrant-libvirt: its metadata, default settings and a qcow2 disk.

use std::fs;
use std::path::Path;

use anyhow::Result;

use super::Machine;

pub const DISK: &str = "box.img";
const METADATA: &str = "metadata.json";
const VAGRANTFILE: &str = "Vagrantfile";

/// Writes the box to `out`. [`DISK`] must exist beside it.
pub fn write(out: &Path, machine: &Machine, admin: &str) -> Result<()> {
    let metadata = serde_json::json!({
        "architecture": "amd64",
        "format": "qcow2",
        "provider": "libvirt",
        "virtual_size": machine.disk_gib,
    });
    fs::write(out.with_file_name(METADATA), metadata.to_string())?;
    let vagrantfile = format!(
        include_str!("Vagrantfile.in"),
        admin = admin.replace('\\', r"\\").replace('\'', r"\'"),
        cpus = machine.cpus,
        memory = machine.memory_mib,
    );
    fs::write(out.with_file_name(VAGRANTFILE), vagrantfile)?;
    super::archive(out, &[METADATA, VAGRANTFILE, DISK])
}
