//! The partition for mirrored volumes, which both the installer and `hived` create.

use crate::{Guid, Partition};

/// Its name in the table.
pub const NAME: &str = "hive-mirrored";

/// Partition type of a physical volume of LVM, `E6D6D379-F507-44C2-A23C-238F2A3DF928`.
pub const LVM: Guid = Guid([
    0x79, 0xD3, 0xD6, 0xE6, 0x07, 0xF5, 0xC2, 0x44, 0xA2, 0x3C, 0x23, 0x8F, 0x2A, 0x3D, 0xF9, 0x28,
]);

/// The entry for sectors `first..=last` of the disk with the GUID `disk`.
pub fn partition(disk: Guid, number: u32, first: u64, last: u64) -> Partition {
    Partition {
        number,
        kind: LVM,
        guid: guid(disk, first),
        first,
        last,
        attributes: 0,
        name: NAME.to_owned(),
    }
}

/// Whether hive created the partition. No other tool derives the same GUID.
pub fn is_ours(partition: &Partition, disk: Guid) -> bool {
    partition.kind == LVM && partition.name == NAME && partition.guid == guid(disk, partition.first)
}

fn guid(disk: Guid, first: u64) -> Guid {
    Guid::derived(&[NAME.as_bytes(), &disk.0, &first.to_le_bytes()])
}
