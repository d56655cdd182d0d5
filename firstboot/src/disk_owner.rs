//! Records which host a system disk belongs to, so that the host keeps its identity when its hardware is replaced.
//!
//! The record is a file on the seed partition, because the seed is chosen before the state partition is mounted.

use hive_fat::{FatError, Volume};
use hive_gpt::Table;
use hive_gpt::blockdev::{Disk, Window};
use hive_inventory::disk::NAME_SEED;

const FILE: &str = "OWNER";

/// The host that has booted from this disk, if that is recorded.
pub fn read(disk: &dyn Disk, table: &Table) -> Option<String> {
    let partition = table.named(NAME_SEED)?;
    let mut volume = Volume::open(Window::new(disk, partition.offset(), partition.bytes())).ok()?;
    String::from_utf8(volume.read_file(FILE).ok()?).ok()
}

/// Records the host.
pub fn write(disk: &dyn Disk, table: &Table, host: &str) -> Result<(), FatError> {
    match table.named(NAME_SEED) {
        Some(partition) if read(disk, table).as_deref() != Some(host) => {
            Volume::open(Window::new(disk, partition.offset(), partition.bytes()))?
                .write_atomically(FILE, host.as_bytes())
        }
        _ => Ok(()),
    }
}
