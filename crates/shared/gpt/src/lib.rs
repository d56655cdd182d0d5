//! The GUID partition table (UEFI 2.10, chapter 5) of a host's disks.
//!
//! The third-party crate `gpt` lays out and verifies the raw image, in the builder. Hosts cannot use it: the order of
//! writes and flushes decides what survives a power failure, and a test must be able to cut the power between any two.
//! [`read()`] and [`write()`] handle the boot disk, whose table hive created. [`data_disk`] adds a partition to any other.

pub mod blockdev;
mod boot_disk;
pub mod data_disk;
mod entry;
mod guid;
mod header;
pub mod mirrored;

pub use boot_disk::{
    Found, GptError, HEAD_SECTORS, TAIL_SECTORS, Table, former, read, write, write_primary,
};
pub use entry::{ENTRY_BYTES, Partition};
pub use guid::Guid;
pub use header::{Header, seal};

/// Why a table cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The signature is missing.
    #[error("it has no GUID partition table")]
    Absent,
    /// The header is corrupt.
    #[error("its partition table is damaged: the header's checksum is wrong")]
    Header,
    /// The entry array is corrupt.
    #[error("its partition table is damaged: the checksum of the partitions is wrong")]
    Entries,
    /// The entry array has an unsupported size or position.
    #[error("its partition table has an unsupported layout")]
    Unsupported,
}

/// Decodes the primary table from the first bytes of an image with 512-byte sectors.
pub fn primary(head: &[u8]) -> Result<(Header, Vec<Partition>), DecodeError> {
    let header = Header::decode(head.get(512..1024).unwrap_or_default())?;
    let start = usize::try_from(header.array_at.saturating_mul(512)).unwrap_or(usize::MAX);
    let partitions = header.partitions(head.get(start..).unwrap_or_default())?;
    Ok((header, partitions))
}

fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    std::array::from_fn(|i| bytes[at + i])
}
