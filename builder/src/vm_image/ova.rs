//! An OVA (DMTF DSP0243): an OVF descriptor, a manifest and a stream-optimized VMDK.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use hive_inventory::disk::{GIB, SECTOR, SEED_SIZE};

use super::Machine;
use crate::cache::{sha256_file, sha256_hex};

pub const DISK: &str = "hive.vmdk";
const DESCRIPTOR: &str = "hive.ovf";
const MANIFEST: &str = "hive.mf";
const SEED_DISK: &str = "seed.vmdk";
const SEED_ITEM: &str = "<Item>
        <rasd:AddressOnParent>1</rasd:AddressOnParent>
        <rasd:ElementName>Seed disk</rasd:ElementName>
        <rasd:HostResource>ovf:/disk/seed</rasd:HostResource>
        <rasd:InstanceID>6</rasd:InstanceID>
        <rasd:Parent>3</rasd:Parent>
        <rasd:ResourceType>17</rasd:ResourceType>
      </Item>
      <vmw:Config ";

/// Writes the appliance to `out`. [`DISK`] must exist beside it.
pub fn write(out: &Path, machine: &Machine, raw_sha256: &str) -> Result<()> {
    let disk = out.with_file_name(DISK);
    set_content_id(&disk, raw_sha256)?;
    let descriptor = format!(
        include_str!("hive.ovf.in"),
        disk = DISK,
        size = disk.metadata()?.len(),
        capacity = machine.disk_gib * GIB,
        cpus = machine.cpus,
        memory = machine.memory_mib,
    );
    pack(out, &descriptor, &[DISK])
}

/// Writes a copy of `appliance` that also has the stream-optimized VMDK `seed`, which is moved. `out` must be in a
/// directory of its own, where this leaves the members too.
///
/// # Errors
/// `appliance` is not hive's, or a file cannot be written.
pub fn add_seed_disk(appliance: &Path, seed: &Path, out: &Path) -> Result<()> {
    let mut archive = tar::Archive::new(File::open(appliance)?);
    for member in archive.entries()? {
        let mut member = member?;
        let path = member.path()?.into_owned();
        if let Some(name) = [DESCRIPTOR, DISK]
            .into_iter()
            .find(|name| path == Path::new(name))
        {
            std::io::copy(&mut member, &mut File::create(out.with_file_name(name))?)?;
        }
    }
    let mut descriptor = fs::read_to_string(out.with_file_name(DESCRIPTOR))?;
    let size = seed.metadata()?.len();
    fs::rename(seed, out.with_file_name(SEED_DISK))?;
    let file = format!(r#"  <File ovf:id="seed-file" ovf:href="{SEED_DISK}" ovf:size="{size}"/>"#);
    let disk = format!(
        r#"  <Disk ovf:diskId="seed" ovf:fileRef="seed-file" ovf:capacity="{SEED_SIZE}"
        ovf:format="http://www.vmware.com/interfaces/specifications/vmdk.html#streamOptimized"/>"#
    );
    for (old, new) in [
        ("</References>", format!("{file}\n  </References>")),
        ("</DiskSection>", format!("{disk}\n  </DiskSection>")),
        ("<vmw:Config ", SEED_ITEM.into()),
        (
            " Attach its seed disk before the first boot.",
            String::new(),
        ),
    ] {
        ensure!(descriptor.contains(old), "its descriptor lacks `{old}`");
        descriptor = descriptor.replacen(old, &new, 1);
    }
    pack(out, &descriptor, &[DISK, SEED_DISK])
}

/// Writes the archive. The `disks` are beside `out`.
fn pack(out: &Path, descriptor: &str, disks: &[&str]) -> Result<()> {
    let mut manifest = format!(
        "SHA256({DESCRIPTOR})= {}\n",
        sha256_hex(descriptor.as_bytes())
    );
    for name in disks {
        manifest += &format!(
            "SHA256({name})= {}\n",
            sha256_file(&out.with_file_name(name))?.0
        );
    }
    fs::write(out.with_file_name(DESCRIPTOR), descriptor)?;
    fs::write(out.with_file_name(MANIFEST), manifest)?;
    // Importers read the archive as a stream and require this order.
    super::archive(out, &[&[DESCRIPTOR, MANIFEST], disks].concat())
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
