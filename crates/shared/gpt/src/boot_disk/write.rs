//! Writing a table so that a power cut at any moment leaves one whole copy.

use std::io;

use super::{ARRAY_SECTORS, ENTRIES, SECTOR, Table};
use crate::blockdev::Disk;
use crate::header::{protect, seal};
use crate::{ENTRY_BYTES, Header};

/// Makes `table` the disk's table.
///
/// First the second copy, while the first still says what it said; only when that is on the medium,
/// the first. A cut leaves the old first copy, or a torn first and the new second copy. The moment
/// from which the new table counts is the one in which the first copy stops being the old one.
pub fn write(disk: &dyn Disk, table: &Table) -> io::Result<()> {
    write_copy(
        disk,
        table,
        table.backup_at,
        1,
        table.backup_at - ARRAY_SECTORS,
    )?;
    write_primary(disk, table)?;
    // Kernels look at this sector's partition type, not at its size: it may come last.
    disk.write_at(0, &protective_mbr(disk)?)?;
    disk.flush()
}

/// Writes the first copy alone.
pub fn write_primary(disk: &dyn Disk, table: &Table) -> io::Result<()> {
    write_copy(disk, table, 1, table.backup_at, 2)
}

fn write_copy(
    disk: &dyn Disk,
    table: &Table,
    own: u64,
    other: u64,
    array_at: u64,
) -> io::Result<()> {
    let mut array = vec![0; ENTRIES * ENTRY_BYTES];
    for partition in &table.partitions {
        partition.encode_into(&mut array);
    }
    let usable = (table.first_usable, table.last_usable);
    let template = Header::template(SECTOR, table.disk, usable, ENTRIES as u32);
    disk.write_at(array_at * SECTOR, &array)?;
    disk.write_at(own * SECTOR, &seal(&template, own, other, array_at, &array))?;
    disk.flush()
}

/// The sector 0 that tells old tools that the disk is in use; boot code in it is kept.
fn protective_mbr(disk: &dyn Disk) -> io::Result<[u8; SECTOR as usize]> {
    let mut s = [0; SECTOR as usize];
    disk.read_at(0, &mut s)?;
    protect(&mut s, disk.size() / SECTOR);
    Ok(s)
}
