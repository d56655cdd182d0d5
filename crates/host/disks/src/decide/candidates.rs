//! Choosing a volume group's disk from the operator's ordered list.

use hive_inventory::seed::MirroredDisk;

use super::unfinished::{is_begun, ours};
use super::{Verdict, verdict};
use crate::disk::{Content, Disk, Room, Scan};

/// The first of `paths` that hive was preparing, else the first empty one, else the first with
/// unpartitioned space. The disk of another group is never chosen.
pub fn first_usable<'a>(
    wanted: &MirroredDisk,
    scan: &'a Scan,
    paths: &[String],
) -> Option<&'a Disk> {
    let first = |test: &dyn Fn(&Disk) -> bool| {
        paths.iter().find_map(|path| {
            scan.disks
                .iter()
                .find(|disk| disk.path == *path && test(disk))
        })
    };
    first(&is_unfinished)
        .or_else(|| first(&|disk| verdict(wanted, disk) == Verdict::Takeable))
        .or_else(|| first(&has_free_space))
}

fn is_unfinished(disk: &Disk) -> bool {
    match ours(disk) {
        Some(partition) => partition
            .physical
            .as_ref()
            .is_none_or(|volume| volume.group.is_none()),
        None => !disk.boot && is_begun(disk),
    }
}

fn has_free_space(disk: &Disk) -> bool {
    !disk.boot
        && !disk.removable
        && ours(disk).is_none()
        && matches!(&disk.content, Content::Table(table) if matches!(table.room, Room::Free { .. }))
}
