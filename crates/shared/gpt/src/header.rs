//! Table headers and the protective MBR.

use crate::{DecodeError, ENTRY_BYTES, Guid, Partition, entry, field};

/// The first bytes of a header.
pub const SIGNATURE: &[u8; 8] = b"EFI PART";
const REVISION: u32 = 0x0001_0000;
const HEADER_BYTES: usize = 92;

/// The header of one copy of a table. Positions are sector numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Header {
    /// Position of this header.
    pub own: u64,
    /// Position of the other copy's header.
    pub other: u64,
    /// First sector that partitions may use.
    pub first_usable: u64,
    /// Last sector that partitions may use.
    pub last_usable: u64,
    /// The disk's GUID.
    pub disk: Guid,
    /// Position of the entry array.
    pub array_at: u64,
    /// Number of entries, used or not.
    pub entries: u32,
    /// Size of an entry in bytes.
    pub entry_bytes: u32,
    /// CRC-32 of the entry array.
    pub array_sum: u32,
}

impl Header {
    /// Decodes a sector and verifies its checksum.
    pub fn decode(sector: &[u8]) -> Result<Self, DecodeError> {
        if sector.len() < HEADER_BYTES || !sector.starts_with(SIGNATURE) {
            return Err(DecodeError::Absent);
        }
        let short = |at| u32::from_le_bytes(field(sector, at));
        let long = |at| u64::from_le_bytes(field(sector, at));
        let size = short(12) as usize;
        if !(HEADER_BYTES..=sector.len()).contains(&size) || checksum(sector) != short(16) {
            return Err(DecodeError::Header);
        }
        Ok(Self {
            own: long(24),
            other: long(32),
            first_usable: long(40),
            last_usable: long(48),
            disk: Guid(field(sector, 56)),
            array_at: long(72),
            entries: short(80),
            entry_bytes: short(84),
            array_sum: short(88),
        })
    }

    /// A sector for a new table, without positions and checksums; [`seal`] adds those.
    pub fn template(sector: u64, disk: Guid, usable: (u64, u64), entries: u32) -> Vec<u8> {
        let mut s = vec![0; sector as usize];
        s[..8].copy_from_slice(SIGNATURE);
        s[8..12].copy_from_slice(&REVISION.to_le_bytes());
        s[12..16].copy_from_slice(&(HEADER_BYTES as u32).to_le_bytes());
        s[40..48].copy_from_slice(&usable.0.to_le_bytes());
        s[48..56].copy_from_slice(&usable.1.to_le_bytes());
        s[56..72].copy_from_slice(&disk.0);
        s[80..84].copy_from_slice(&entries.to_le_bytes());
        s[84..88].copy_from_slice(&(ENTRY_BYTES as u32).to_le_bytes());
        s
    }

    /// Verifies and decodes the entry array at the start of `bytes`.
    pub fn partitions(&self, bytes: &[u8]) -> Result<Vec<Partition>, DecodeError> {
        let stride = self.entry_bytes as usize;
        let array = bytes
            .get(..stride.saturating_mul(self.entries as usize))
            .filter(|_| stride >= ENTRY_BYTES)
            .ok_or(DecodeError::Unsupported)?;
        if crc32fast::hash(array) != self.array_sum {
            return Err(DecodeError::Entries);
        }
        Ok(entry::decode(array, stride))
    }
}

/// Sets positions and checksums in a valid header sector or a template, keeping all other bytes.
pub fn seal(header: &[u8], own: u64, other: u64, array_at: u64, array: &[u8]) -> Vec<u8> {
    let short = |at| u32::from_le_bytes(field(header, at)) as usize;
    let mut s = header.to_vec();
    s[24..32].copy_from_slice(&own.to_le_bytes());
    s[32..40].copy_from_slice(&other.to_le_bytes());
    s[72..80].copy_from_slice(&array_at.to_le_bytes());
    s[88..92].copy_from_slice(&crc32fast::hash(&array[..short(80) * short(84)]).to_le_bytes());
    let sum = checksum(&s);
    s[16..20].copy_from_slice(&sum.to_le_bytes());
    s
}

fn checksum(sector: &[u8]) -> u32 {
    let mut header = sector[..u32::from_le_bytes(field(sector, 12)) as usize].to_vec();
    header[16..20].fill(0);
    crc32fast::hash(&header)
}

/// Turns sector 0 of a disk of `sectors` sectors into a protective MBR, keeping its boot code.
pub fn protect(mbr: &mut [u8], sectors: u64) {
    let size = u32::try_from(sectors - 1).unwrap_or(u32::MAX);
    mbr[446..510].fill(0);
    mbr[446..454].copy_from_slice(&[0, 0x00, 0x02, 0x00, 0xEE, 0xFF, 0xFF, 0xFF]);
    mbr[454..458].copy_from_slice(&1u32.to_le_bytes());
    mbr[458..462].copy_from_slice(&size.to_le_bytes());
    mbr[510..512].copy_from_slice(&[0x55, 0xAA]);
}
