//! Several volume groups, from `hive_mirrored_disk_devices`.

use std::collections::BTreeSet;
use std::fs;

use hive_inventory::options::{VolumeGroup, local_disk_serial};
use hive_inventory::seed::MirroredDisk;

use crate::decide::first_usable;
use crate::{Error, Layout, Outcome, prepare_on, scan, table};

/// Prepares every group that has a disk, and waits if any has none. `named` is the seed's or the
/// cloud's disk, which the first group prefers.
pub fn prepare_groups(
    groups: &[VolumeGroup],
    mut named: Option<String>,
    boot_disk: &str,
) -> Result<Outcome, Error> {
    let (mut all, mut any_made, mut reasons) = (Vec::new(), false, Vec::new());
    for (index, group) in groups.iter().enumerate() {
        let local = format!("/dev/disk/by-id/virtio-{}", local_disk_serial(index));
        let candidates = named
            .take()
            .into_iter()
            .chain([local])
            .chain(group.devices.clone());
        match prepare_group(group, candidates, boot_disk)? {
            Outcome::Ready { devices, made, .. } => {
                all.extend(devices);
                any_made |= made;
            }
            Outcome::Waiting(reason) => reasons.push(reason),
        }
    }
    Ok(match reasons.is_empty() {
        true => Outcome::Ready {
            devices: all,
            made: any_made,
            spares: BTreeSet::new(),
        },
        false => Outcome::Waiting(reasons.join("\n")),
    })
}

fn prepare_group(
    group: &VolumeGroup,
    candidates: impl Iterator<Item = String>,
    boot_disk: &str,
) -> Result<Outcome, Error> {
    let layout = Layout::host();
    let mut wanted = MirroredDisk {
        device: None,
        gigabytes: None,
        volume_group: group.name.clone(),
        pool: group.pool.clone(),
    };
    let seen = scan(&layout, &wanted, boot_disk)?;
    let paths: Vec<String> = candidates
        .filter_map(|path| Some(fs::canonicalize(path).ok()?.display().to_string()))
        .collect();
    // Always name a disk, so that none outside the list can be chosen.
    wanted.device = match first_usable(&wanted, &seen, &paths) {
        _ if seen
            .groups
            .iter()
            .any(|existing| existing.name == group.name) =>
        {
            group.devices.first().cloned()
        }
        Some(disk) => Some(disk.path.clone()),
        None => {
            return Ok(Outcome::Waiting(format!(
                "volume group {} needs a disk, but none of {} is empty or has unpartitioned space; add one, or correct `hive_mirrored_disk_devices`.\n{}",
                group.name,
                group.devices.join(", "),
                table::disks(&wanted, &seen)
            )));
        }
    };
    prepare_on(&layout, &wanted, boot_disk, &BTreeSet::new())
}
