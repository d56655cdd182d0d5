//! Creating the state file system with the installed root's own tools, and copying the payload.

use std::fs::{self, File};
use std::path::Path;

use hive_gpt::blockdev::flush_and_evict;
use hive_inventory::install::{HOST_PAYLOAD, MEDIA_PAYLOAD, Takeover};
use hive_layers::{Name, Store};
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};

use super::CHECK_DISK;
use super::layout::Layout;
use super::write::Writer;
use crate::block_scan::{device_number, partition_name};
use crate::cmdline::SealedRoot;
use crate::failure::{Explain, Failure};
use crate::mounts::SYSROOT;
use crate::root_program::RootPrograms;
use crate::seed_choice::Chosen;
use crate::state::State;
use crate::{encryption, kernel_partitions, verity};

/// Fills the state partition of `disk`. The table exists only in the kernel at this point.
pub fn create(
    disk: &str,
    layout: &Layout,
    root: &SealedRoot,
    writer: &Writer<'_>,
    takeover: Option<&Takeover>,
    encrypt_for: Option<&Chosen>,
) -> Result<(), Failure> {
    kernel_partitions::publish(disk, &layout.table)
        .and_then(|()| fs::create_dir_all(SYSROOT))
        .and_then(|()| device_number(&partition_name(disk, layout.root.number)))
        .and_then(|number| verity::activate(root, number))
        .and_then(|device| Ok(mount(&device, SYSROOT, "erofs", MountFlags::RDONLY, None)?))
        .explain("cannot mount the installed root", CHECK_DISK)?;
    let device = Path::new("/dev").join(partition_name(disk, layout.state.number));
    let (programs, hash) = (RootPrograms::new(SYSROOT)?, root.hash_hex());
    match encrypt_for {
        Some(_) => encryption::create(&programs, &device, encrypt_for, &hash, writer.console)?,
        None => State::make(&programs, &device, &hash, writer.console)?,
    };
    drop(programs);
    if let Some(takeover) = takeover {
        Store::new(SYSROOT)
            .create(Name::Network, "takeover", &takeover.network)
            .explain("cannot store the network settings", CHECK_DISK)?;
    }
    for file in &writer.manifest.payload {
        let name = file.path.strip_prefix(MEDIA_PAYLOAD).unwrap_or(&file.path);
        let path = Path::new(&format!("{SYSROOT}{HOST_PAYLOAD}")).join(name);
        let failed = format!("cannot write {HOST_PAYLOAD}/{name}");
        let mut copy = path
            .parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| File::create(&path))
            .explain(&failed, CHECK_DISK)?;
        writer.copy(file, &mut copy)?;
        let copy = flush_and_evict(&copy).and_then(|()| File::open(&path));
        writer.verify(file, copy.explain(failed, CHECK_DISK)?)?;
    }
    unmount(format!("{SYSROOT}/var"), UnmountFlags::empty())
        .explain("cannot unmount the state file system", CHECK_DISK)
}
