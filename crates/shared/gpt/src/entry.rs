//! Partition entries.

use crate::{Guid, field};

/// Size of an entry in bytes.
pub const ENTRY_BYTES: usize = 128;

/// A partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    /// Number as the kernel counts, from 1.
    pub number: u32,
    /// What it is for.
    pub kind: Guid,
    /// Its own identity, the PARTUUID.
    pub guid: Guid,
    /// First sector.
    pub first: u64,
    /// Last sector, inclusive.
    pub last: u64,
    /// Attribute bits.
    pub attributes: u64,
    /// Name, at most 36 UTF-16 units.
    pub name: String,
}

impl Partition {
    /// Number of sectors.
    pub fn sectors(&self) -> u64 {
        self.last - self.first + 1
    }

    /// Offset in bytes, on a disk with 512-byte sectors.
    pub fn offset(&self) -> u64 {
        self.first * 512
    }

    /// Size in bytes, on a disk with 512-byte sectors.
    pub fn bytes(&self) -> u64 {
        self.sectors() * 512
    }

    /// Writes the entry to its slot in an entry array.
    pub fn encode_into(&self, array: &mut [u8]) {
        let raw = &mut array[(self.number as usize - 1) * ENTRY_BYTES..][..ENTRY_BYTES];
        raw.fill(0);
        raw[..16].copy_from_slice(&self.kind.0);
        raw[16..32].copy_from_slice(&self.guid.0);
        raw[32..40].copy_from_slice(&self.first.to_le_bytes());
        raw[40..48].copy_from_slice(&self.last.to_le_bytes());
        raw[48..56].copy_from_slice(&self.attributes.to_le_bytes());
        for (pair, unit) in raw[56..].chunks_exact_mut(2).zip(self.name.encode_utf16()) {
            pair.copy_from_slice(&unit.to_le_bytes());
        }
    }
}

pub(crate) fn decode(array: &[u8], stride: usize) -> Vec<Partition> {
    array
        .chunks_exact(stride)
        .zip(1..)
        .filter(|(raw, _)| raw[..16] != Guid::ZERO.0)
        .map(|(raw, number)| {
            let name: Vec<u16> = (56..ENTRY_BYTES)
                .step_by(2)
                .map(|at| u16::from_le_bytes(field(raw, at)))
                .take_while(|unit| *unit != 0)
                .collect();
            Partition {
                number,
                kind: Guid(field(raw, 0)),
                guid: Guid(field(raw, 16)),
                first: u64::from_le_bytes(field(raw, 32)),
                last: u64::from_le_bytes(field(raw, 40)),
                attributes: u64::from_le_bytes(field(raw, 48)),
                name: String::from_utf16_lossy(&name),
            }
        })
        .collect()
}
