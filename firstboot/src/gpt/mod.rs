//! The GUID partition table (UEFI 2.10, chapter 5), read, changed and written.
//!
//! Not the `gpt` crate: what matters here is which sector is written when and flushed before
//! which, and that a test can cut the power between any two of them. [`write()`] has the order.

mod read;
mod write;

use hive_gpt::ENTRY_BYTES;
pub use hive_gpt::Partition;
pub use read::{Found, GptError, former, read};
pub use write::write;
pub(crate) use write::write_primary;

use crate::guid::Guid;

/// Entries in the table; the specification asks for room for at least 128.
pub const ENTRIES: usize = 128;
/// Sectors of the entry array.
pub const ARRAY_SECTORS: u64 = (ENTRIES * ENTRY_BYTES) as u64 / hive_inventory::disk::SECTOR;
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
