//! The partition table of an installed disk.
//!
//! It is the table that first boot would give a flashed image. First boot then has nothing to
//! move, so the ESP keeps the GUID that the firmware's boot entry refers to.

use hive_gpt::mirrored;
use hive_gpt::{Guid, HEAD_SECTORS, Partition, TAIL_SECTORS, Table};
use hive_inventory::disk::{
    ATTR_NO_AUTO, ATTR_READ_ONLY, GIB, MIB, NAME_ESP, NAME_ROOT_A, NAME_SEED, NAME_STATE, SECTOR,
    SEED_SIZE, TYPE_ESP, TYPE_ROOT, TYPE_SEED,
};
use hive_inventory::install::MediaFile;

use super::choice::Request;
use super::drives::{Drive, EDGE, Holds};
use crate::grow::{self, Refusal};
use crate::slot::size_text;
use crate::state::random_guid;

/// The smallest space that counts as storage for mirrored volumes.
const LEAST_MIRRORED: u64 = 512 * MIB;

/// A planned disk.
#[derive(Debug, Clone)]
pub struct Layout {
    pub table: Table,
    pub esp: Partition,
    pub seed: Partition,
    pub root: Partition,
    pub state: Partition,
    pub volumes: Volumes,
}

/// Where the mirrored volumes go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Volumes {
    /// On another disk, or the host has none.
    Elsewhere,
    /// In a new partition that starts at this byte.
    New(u64),
    /// In the partition that the disk already has.
    Kept,
    /// They belong on this disk, which is too small.
    NoSpace,
}

/// Whether the disk is part of the machine's storage.
pub fn is_fixed(drive: &Drive) -> bool {
    !drive.removable
        && !drive.read_only
        && drive.holds != Holds::Media
        && drive.size >= LEAST_MIRRORED
}

/// Plans `drive` as the system disk, or explains why it cannot be.
pub fn plan(request: &Request<'_>, drive: &Drive, drives: &[Drive]) -> Result<Layout, String> {
    match drive.holds {
        Holds::Media => return Err("install media".into()),
        Holds::Unreadable => return Err("read error".into()),
        _ if drive.read_only => return Err("read-only".into()),
        _ if drive.sector != SECTOR => {
            return Err(format!(
                "{}-byte sectors; the system disk needs 512 or 512e",
                drive.sector
            ));
        }
        _ => {}
    }
    // Both paths would show the same partitions, and the boot could not choose between them.
    let is_other_path =
        |d: &&Drive| d.wwid.starts_with("naa.") && d.wwid == drive.wwid && d.name != drive.name;
    if let Some(other) = drives.iter().find(is_other_path) {
        return Err(format!(
            "{} is a second path to it; disconnect one",
            other.name
        ));
    }
    let limit = request.settings.system_gib * GIB;
    let shared = request.mirrored.is_some_and(|wanted| match &wanted.device {
        Some(name) => drive.is_called(name),
        None => !drives.iter().any(|other| {
            // Mini PCs come with an eMMC or an Optane cache module that is smaller than the rest of their real disk.
            let is_module = other.name.starts_with("mmcblk") || other.model.contains("MEMPEK");
            let is_minor = is_module
                && wanted.gigabytes.is_none()
                && other.mirrored().is_none()
                && limit + other.size < drive.size;
            other.name != drive.name && is_fixed(other) && !is_minor
        }),
    });
    let (volumes, system) = match drive.mirrored() {
        Some(kept) => (Volumes::Kept, kept.offset()),
        None if !shared => (Volumes::Elsewhere, drive.size),
        None if drive.size < limit + LEAST_MIRRORED => (Volumes::NoSpace, drive.size),
        None => (Volumes::New(limit), limit),
    };
    let too_small = |why: String| match volumes {
        Volumes::Kept => "holds mirrored volumes".to_owned(),
        Volumes::New(_) => format!("`disk_size` is too small, {why}"),
        _ => format!("too small, {why}"),
    };
    let total = |files: &[MediaFile]| files.iter().map(|file| file.size).sum::<u64>();
    let manifest = request.manifest;
    let grown = grow::plan(
        system,
        &flashed(request),
        request.root,
        manifest.root.size,
        total(&manifest.esp),
        random_guid,
    );
    let mut table = grown
        .map_err(|refusal| match refusal {
            Refusal::TooSmall { need, .. } => too_small(format!("needs {}", size_text(need))),
            other => other.to_string(),
        })?
        .table;
    let [esp, seed, root, _, state] = &mut table.partitions[..] else {
        return Err("unexpected partition plan".into());
    };
    state.name = NAME_STATE.into();
    let payload = total(&manifest.payload);
    // A tenth for ext4's metadata.
    if payload > state.bytes() / 10 * 9 {
        return Err(too_small(format!(
            "the payload of {} does not fit",
            size_text(payload)
        )));
    }
    let [esp, seed, root, state] = [esp, seed, root, state].map(|partition| partition.clone());
    table.backup_at = drive.size / SECTOR - 1;
    table.last_usable = table.backup_at - TAIL_SECTORS;
    let number = state.number + 1;
    if let (Some(kept), Some(old)) = (drive.mirrored(), &drive.table) {
        // The partition is recognized by a GUID that is derived from the disk's.
        table.disk = old.disk;
        table.partitions.push(Partition {
            number,
            ..kept.clone()
        });
    } else if let Volumes::New(start) = volumes {
        let end = (table.last_usable + 1) * SECTOR / MIB * MIB;
        table.partitions.push(mirrored::partition(
            table.disk,
            number,
            start / SECTOR,
            end / SECTOR - 1,
        ));
    }
    Ok(Layout {
        table,
        esp,
        seed,
        root,
        state,
        volumes,
    })
}

/// The starting point for [`grow::plan`], which moves the ESP and so leaves [`EDGE`] unused.
fn flashed(request: &Request<'_>) -> Table {
    let partition = |number, name: &str, kind, offset: u64, bytes: u64| Partition {
        number,
        kind: Guid::known(kind),
        guid: Guid::ZERO,
        first: offset / SECTOR,
        last: (offset + bytes) / SECTOR - 1,
        attributes: 0,
        name: name.to_owned(),
    };
    let root = Partition {
        guid: request.root,
        attributes: ATTR_READ_ONLY | ATTR_NO_AUTO,
        ..partition(
            3,
            NAME_ROOT_A,
            TYPE_ROOT,
            EDGE + SEED_SIZE,
            request.manifest.root.size,
        )
    };
    Table {
        disk: Guid::ZERO,
        first_usable: HEAD_SECTORS,
        last_usable: root.last,
        backup_at: root.last + TAIL_SECTORS,
        partitions: vec![
            partition(1, NAME_ESP, TYPE_ESP, MIB, MIB),
            partition(2, NAME_SEED, TYPE_SEED, EDGE, SEED_SIZE),
            root,
        ],
    }
}
