//! The machine's disks, their names and what they hold. Nothing here writes.

use std::path::{Path, PathBuf};
use std::{fs, io};

use hive_gpt::blockdev::{Disk, FileDisk};
use hive_gpt::{Partition, Table};
use hive_inventory::disk::{MIB, NAME_ROOT_A, SECTOR};
use hive_inventory::install::VOLUME_ID;

/// A disk is empty if this many bytes at both ends are zero. Partition tables and the signatures
/// of file systems, RAID and LVM are all in there.
pub const EDGE: u64 = 2 * MIB;

/// A whole disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drive {
    pub name: String,
    pub size: u64,
    pub sector: u64,
    pub model: String,
    pub serial: String,
    pub wwid: String,
    /// Removable, or attached by USB.
    pub removable: bool,
    pub read_only: bool,
    pub holds: Holds,
    pub table: Option<Table>,
}

/// What a disk holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Holds {
    Nothing,
    /// An installation that did not finish.
    Interrupted,
    /// A hive system.
    System,
    /// hive's install media.
    Media,
    Data,
    Unreadable,
}

impl Drive {
    pub fn path(&self) -> PathBuf {
        Path::new("/dev").join(&self.name)
    }

    /// Its partition for mirrored volumes.
    pub fn mirrored(&self) -> Option<&Partition> {
        let table = self.table.as_ref()?;
        table
            .partitions
            .iter()
            .find(|p| hive_gpt::mirrored::is_ours(p, table.disk))
    }

    /// Whether `name` is its kernel name, serial number, WWID or a name that udev would give it
    /// under `/dev/disk/by-id`.
    pub fn is_called(&self, name: &str) -> bool {
        let name = name.strip_prefix("/dev/").unwrap_or(name);
        let id = name.strip_prefix("disk/by-id/").unwrap_or(name);
        if !id.is_empty()
            && [&self.name, &self.serial, &self.wwid]
                .iter()
                .any(|own| *own == id)
        {
            return true;
        }
        let Some((bus, rest)) = id.split_once('-') else {
            return false;
        };
        let naa = |prefix| {
            rest.strip_prefix(prefix)
                .is_some_and(|hex| self.wwid == format!("naa.{hex}"))
        };
        let serial = self.serial.replace(' ', "_");
        let has_serial = |text: &str| {
            !serial.is_empty() && (text == serial || text.ends_with(&format!("_{serial}")))
        };
        match bus {
            "wwn" => naa("0x"),
            "scsi" => naa("3") || has_serial(rest),
            "nvme" => {
                let namespace =
                    |(text, number)| has_serial(text) && self.name.ends_with(&format!("n{number}"));
                (!rest.is_empty() && rest == self.wwid)
                    || has_serial(rest)
                    || rest.rsplit_once('_').is_some_and(namespace)
            }
            "ata" | "mmc" | "virtio" => has_serial(rest),
            "usb" => has_serial(rest.trim_end_matches("-0:0")),
            _ => false,
        }
    }
}

/// Sector 0 during an installation. It has no MBR signature, so firmware ignores the disk, and the
/// protective MBR replaces the text in the same write that makes the disk bootable.
pub fn marker() -> [u8; SECTOR as usize] {
    let text = b"hive: installation in progress";
    let mut sector = [0; SECTOR as usize];
    sector[446..446 + text.len()].copy_from_slice(text);
    sector
}

/// Whether the disk starts with hive's ISO 9660 volume.
pub fn is_media(disk: &dyn Disk) -> bool {
    let mut descriptor = [0; 72];
    disk.read_at(16 * 2048, &mut descriptor).is_ok()
        && descriptor.starts_with(b"\x01CD001")
        && descriptor[40..].trim_ascii_end() == VOLUME_ID.as_bytes()
}

/// Classifies a disk's content.
pub fn inspect(disk: &dyn Disk) -> io::Result<(Holds, Option<Table>)> {
    let length = EDGE.min(disk.size());
    let (mut head, mut tail) = (vec![0; length as usize], vec![0; length as usize]);
    disk.read_at(0, &mut head)?;
    disk.read_at(disk.size() - length, &mut tail)?;
    let zero = |bytes: &[u8]| {
        bytes
            .chunks(4096)
            .all(|chunk| *chunk == [0; 4096][..chunk.len()])
    };
    let table = hive_gpt::read(disk).ok().map(|found| found.table);
    // Some tools leave sector 0 alone, so the marker counts only if nothing follows it.
    let ours = if table.is_some() {
        hive_gpt::HEAD_SECTORS * SECTOR
    } else {
        SECTOR
    };
    let holds = if is_media(disk) {
        Holds::Media
    } else if zero(&head) && zero(&tail) {
        Holds::Nothing
    } else if head.starts_with(&marker()) {
        if zero(&head[ours as usize..]) {
            Holds::Interrupted
        } else {
            Holds::Data
        }
    } else if table
        .as_ref()
        .is_some_and(|t| t.named(NAME_ROOT_A).is_some())
        && head[510..512] == [0x55, 0xAA]
    {
        Holds::System
    } else {
        Holds::Data
    };
    Ok((holds, table))
}

/// Names of the physical block devices, optical drives included, in the kernel's order.
pub fn names() -> Vec<String> {
    let entries = fs::read_dir("/sys/block").into_iter().flatten().flatten();
    let mut names: Vec<String> = entries
        .filter(|entry| entry.path().join("device").exists())
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| !name.starts_with("fd") && attribute(name, "hidden") != "1")
        .collect();
    names.sort_by_key(|name| (name.len(), name.clone()));
    names
}

/// Inspects the disks among `names`.
pub fn scan(names: &[String]) -> Vec<Drive> {
    names
        .iter()
        .filter(|name| !name.starts_with("sr"))
        .filter_map(|name| drive(name))
        .collect()
}

fn drive(name: &str) -> Option<Drive> {
    let text = |file: &str| attribute(name, file);
    let first = |files: &[&str]| {
        files
            .iter()
            .map(|file| text(file))
            .find(|value| !value.is_empty())
            .unwrap_or_default()
    };
    let size = text("size").parse::<u64>().ok().filter(|size| *size > 0)? * SECTOR;
    let usb = fs::canonicalize(Path::new("/sys/block").join(name))
        .is_ok_and(|path| path.to_string_lossy().contains("/usb"));
    let (holds, table) = FileDisk::read_only(&Path::new("/dev").join(name))
        .and_then(|disk| inspect(&disk))
        .unwrap_or((Holds::Unreadable, None));
    Some(Drive {
        name: name.to_owned(),
        size,
        sector: text("queue/logical_block_size").parse().unwrap_or(SECTOR),
        model: first(&["device/model", "device/name"]),
        // The last path is the USB device above the SCSI target, host and USB interface.
        serial: first(&[
            "serial",
            "device/serial",
            "device/vpd_pg80",
            "device/../../../../serial",
        ]),
        wwid: first(&["wwid", "device/wwid"]),
        removable: usb || text("removable") == "1",
        read_only: text("ro") == "1",
        holds,
        table,
    })
}

fn attribute(name: &str, file: &str) -> String {
    let bytes = fs::read(Path::new("/sys/block").join(name).join(file)).unwrap_or_default();
    let header = if file.ends_with("vpd_pg80") { 4 } else { 0 };
    let printable = bytes
        .into_iter()
        .skip(header)
        .filter(|byte| (b' '..=b'~').contains(byte));
    printable
        .map(char::from)
        .collect::<String>()
        .trim()
        .to_owned()
}
