//! The table of the boot disk, which has 128 entries and sectors of 512 bytes.

mod read;
mod write;

pub use read::{Found, GptError, former, read};
pub use write::{write, write_primary};

use crate::{ENTRY_BYTES, Guid, Partition};

const SECTOR: u64 = 512;
/// Entries in the table; the specification asks for room for at least 128.
const ENTRIES: usize = 128;
/// Sectors of the entry array.
const ARRAY_SECTORS: u64 = (ENTRIES * ENTRY_BYTES) as u64 / SECTOR;
/// Sectors at the start of the disk that belong to the table: protective MBR, header, array.
pub const HEAD_SECTORS: u64 = 2 + ARRAY_SECTORS;
/// Sectors at the end of the disk that belong to the table: array, header.
pub const TAIL_SECTORS: u64 = 1 + ARRAY_SECTORS;

/// A partition table, without the places of its two copies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    /// The disk's identity.
    pub disk: Guid,
    /// First sector that partitions may use.
    pub first_usable: u64,
    /// Last sector that partitions may use.
    pub last_usable: u64,
    /// Sector of the second copy's header.
    pub backup_at: u64,
    /// The partitions, in the order of their numbers.
    pub partitions: Vec<Partition>,
}

impl Table {
    /// The first partition with that name.
    pub fn named(&self, name: &str) -> Option<&Partition> {
        self.partitions.iter().find(|p| p.name == name)
    }

    /// The first partition with that identity.
    pub fn with_guid(&self, guid: Guid) -> Option<&Partition> {
        self.partitions.iter().find(|p| p.guid == guid)
    }
}
