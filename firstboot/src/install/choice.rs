//! Choosing the system disk, without I/O.

use hive_gpt::Guid;
use hive_inventory::disk::GIB;
use hive_inventory::install::{HostInstall, Manifest, Target};
use hive_inventory::seed::MirroredDisk;

use super::drives::{Drive, Holds};
use super::layout::{self, Layout, Volumes};
use crate::slot::size_text;

/// What is to be installed.
pub struct Request<'a> {
    pub manifest: &'a Manifest,
    /// PARTUUID of the root.
    pub root: Guid,
    pub settings: &'a HostInstall,
    pub mirrored: Option<&'a MirroredDisk>,
}

/// The disk that may be written without asking, or why there is none.
pub fn unattended<'a>(
    request: &Request<'_>,
    drives: &'a [Drive],
) -> Result<(&'a Drive, Layout), String> {
    if let Some(drive) = drives.iter().find(|d| d.holds == Holds::System) {
        return Err(format!("hive is already installed on {}", drive.name));
    }
    let (drive, certain) = match &request.settings.target {
        Target::Named(name) => named(name, drives)?,
        _ => unnamed(request, drives)?,
    };
    let name = &drive.name;
    let layout = layout::plan(request, drive, drives)
        .map_err(|why| format!("{name} cannot be used: {why}"))?;
    if !(is_free(drive) || (request.settings.overwrite && certain)) {
        return Err(format!(
            "{name} holds data; to erase it unattended, set `target` to its serial number or ID and `overwrite: true` in the inventory"
        ));
    }
    if layout.volumes == Volumes::NoSpace {
        return Err(format!(
            "{name} has no space for mirrored volumes beyond `disk_size` ({} GiB); lower it, add a disk, or set `hive_no_mirrored_device`",
            request.settings.system_gib
        ));
    }
    Ok((drive, layout))
}

/// Whether writing the disk loses nothing.
pub fn is_free(drive: &Drive) -> bool {
    matches!(drive.holds, Holds::Nothing | Holds::Interrupted)
}

/// The named disk, and whether the name is certain enough to erase data.
fn named<'a>(name: &str, drives: &'a [Drive]) -> Result<(&'a Drive, bool), String> {
    // USB drives compete with SATA and SAS disks for `sd` names. The inventory means the name
    // that the disk has without them.
    if let [b's', b'd', letter @ b'a'..=b'z'] = name.trim_start_matches("/dev/").as_bytes()
        && let Some(drive) = fixed_sd(drives).nth(usize::from(letter - b'a'))
    {
        return Ok((drive, is_alone(drive, drives)));
    }
    let found: Vec<&Drive> = drives.iter().filter(|d| d.is_called(name)).collect();
    match found[..] {
        [drive] if drive.removable && name.ends_with(&drive.name) => Err(format!(
            "the target {name} is removable; name it by ID or serial number to use it"
        )),
        [drive] if name.trim_start_matches("/dev/") == drive.name => {
            Ok((drive, is_alone(drive, drives)))
        }
        [drive] => Ok((drive, true)),
        [] => Err(format!("the target {name} was not found")),
        _ => Err(format!("the target {name} matches several disks")),
    }
}

/// Whether no other disk competes for the drive's kernel name, whose order can change with every boot.
fn is_alone(drive: &Drive, drives: &[Drive]) -> bool {
    let competes = |other: &&Drive| {
        !other.removable
            && other.holds != Holds::Media
            && other.name.get(..2) == drive.name.get(..2)
    };
    drives.iter().filter(competes).count() == 1
}

fn fixed_sd(drives: &[Drive]) -> impl Iterator<Item = &Drive> {
    drives
        .iter()
        .filter(|d| d.name.starts_with("sd") && !d.removable && d.holds != Holds::Media)
}

fn unnamed<'a>(request: &Request<'_>, drives: &'a [Drive]) -> Result<(&'a Drive, bool), String> {
    let mut eligible: Vec<&Drive> = drives
        .iter()
        .filter(|d| !d.removable && layout::plan(request, d, drives).is_ok())
        .collect();
    let fixed = drives.iter().filter(|d| layout::is_fixed(d)).count();
    if fixed > 1
        && let Some(name) = request.mirrored.and_then(|m| m.device.as_ref())
    {
        eligible.retain(|d| !d.is_called(name));
    }
    let only = |test: &dyn Fn(&Drive) -> bool| {
        let mut found = eligible.iter().copied().filter(|d| test(d));
        found.next().filter(|_| found.next().is_none())
    };
    let sda = fixed_sd(drives)
        .next()
        .filter(|_| request.settings.target == Target::PreferSda);
    let mirror_size = request
        .mirrored
        .and_then(|m| m.gigabytes)
        .map(|gib| gib * GIB);
    let has_mirror_size =
        |d: &Drive| mirror_size.is_some_and(|size| d.size.abs_diff(size) <= size / 100);
    let reserved = only(&has_mirror_size).filter(|_| eligible.len() > 1);
    only(&|d| d.holds == Holds::Interrupted)
        .or_else(|| only(&|d| Some(d) == sda && Some(d) != reserved))
        .or_else(|| only(&|d| is_free(d) && Some(d) != reserved))
        .or_else(|| only(&|_| true))
        .map(|drive| (drive, fixed == 1))
        .ok_or_else(|| match eligible.len() {
            0 => "no disk is eligible".to_owned(),
            _ => "several disks are eligible and the inventory names no `target`".to_owned(),
        })
}

/// The disk table for the console.
pub fn table(request: &Request<'_>, drives: &[Drive]) -> String {
    let row = |name: &str, size: &str, model: &str, serial: &str, status: &str| {
        format!("  {name:8} {size:>11}  {model:20} {serial:20} {status}\n")
    };
    let mut text = row("DISK", "SIZE", "MODEL", "SERIAL", "STATUS");
    for drive in drives {
        let holds = match drive.holds {
            Holds::Nothing => "empty",
            Holds::Interrupted => "unfinished installation",
            Holds::System => "hive system",
            _ => "holds data",
        };
        let status = match layout::plan(request, drive, drives).map(|layout| layout.volumes) {
            Err(why) => format!("unusable: {why}"),
            Ok(Volumes::Kept) => format!("{holds}; mirrored volumes are kept"),
            Ok(Volumes::NoSpace) => format!("{holds}; no space for mirrored volumes"),
            Ok(_) if drive.removable => format!("{holds}; removable"),
            Ok(Volumes::Elsewhere) if request.mirrored.is_some() => {
                format!("{holds}; mirrored volumes go on another disk")
            }
            Ok(_) => holds.to_owned(),
        };
        text += &row(
            &drive.name,
            &size_text(drive.size),
            &drive.model,
            &drive.serial,
            &status,
        );
    }
    text
}

/// Interprets a line typed under the table: a disk name, preceded by `erase` unless it is empty.
pub fn typed<'a>(
    line: &str,
    request: &Request<'_>,
    drives: &'a [Drive],
) -> Result<(&'a Drive, Layout), String> {
    let erase = line.trim().strip_prefix("erase ");
    let name = erase.unwrap_or(line).trim().trim_start_matches("/dev/");
    let drive = drives
        .iter()
        .find(|d| d.name == name)
        .ok_or_else(|| format!("there is no disk {name:?}"))?;
    let layout = layout::plan(request, drive, drives)
        .map_err(|why| format!("{name} cannot be used: {why}"))?;
    if erase.is_none() && !is_free(drive) {
        return Err(format!(
            "{name} is not empty; type `erase {name}` to overwrite it"
        ));
    }
    Ok((drive, layout))
}
