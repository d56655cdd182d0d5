//! Empties a disk that another system has used, at the operator's request.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use hive_inventory::disk::{MIB, NAME_ROOT_A};
use hive_inventory::seed::MirroredDisk;
use hive_system::Program;

use crate::disk::{Content, Disk, Named};
use crate::scan::{self, Block};
use crate::{Error, Layout, MAKING};

/// How much is zeroed at both ends of the disk and of each partition. The last copy of a LUKS2 header is at 4 MiB.
const MARGIN: u64 = 16 * MIB;

/// Why a disk was not wiped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum WipeError {
    /// The path is wrong.
    #[error("{0} is not a whole disk of this host; `lsblk --nodeps` lists them")]
    NotADisk(String),
    /// The host runs from it.
    #[error("{0} is the boot disk; nothing was erased")]
    BootDisk(String),
    /// It has hive's partitions or volumes.
    #[error(
        "{0} holds hive's data; nothing was erased. If you are certain that the data is not needed, add `--force`"
    )]
    OwnData(String),
    /// It is mounted or open.
    #[error("{0} is in use; nothing was erased. `lsblk {0}` shows what uses it")]
    InUse(String),
    /// Reading or writing failed.
    #[error("{}", .0.with_causes())]
    Failed(#[from] Error),
}

/// The command that wipes a disk. `hived` replaces `HOST`.
pub(crate) fn command(disk: &Disk) -> String {
    // The link to a physical volume disappears during the wipe.
    let link = disk
        .lasting_path
        .as_ref()
        .filter(|path| !path.contains("/lvm-pv-uuid-"));
    format!(
        "hive ssh -t HOST -- sudo hived disks wipe {}",
        link.unwrap_or(&disk.path)
    )
}

/// Removes the partitions and signatures from a disk, but not the data between them. `groups` are the host's own volume
/// groups. It can be repeated after an interruption.
///
/// # Errors
/// The disk is in use, or has hive's data and `force` is not set.
pub fn wipe(
    layout: &Layout,
    device: &str,
    boot_disk: &str,
    groups: &[String],
    force: bool,
) -> Result<(), WipeError> {
    let named = MirroredDisk {
        device: Some(device.into()),
        gigabytes: None,
        volume_group: String::new(),
        pool: String::new(),
    };
    let seen = scan::scan(layout, &named, boot_disk)?;
    let is_named = |disk: &&Disk| matches!(&seen.named, Some(Named::Disk(path)) if *path == disk.path && disk.content != Content::TooSmall);
    let disk = seen
        .disks
        .iter()
        .find(is_named)
        .ok_or_else(|| WipeError::NotADisk(device.into()))?;
    if disk.boot {
        return Err(WipeError::BootDisk(device.into()));
    }
    let block = scan::again(&disk.path)?;
    let own_groups = seen
        .groups
        .iter()
        .filter(|group| groups.contains(&group.name));
    let has_own_group = own_groups
        .flat_map(|group| &group.physical)
        .any(|volume| volume.disks.contains(&disk.path));
    let is_own =
        has_own_group || has_own_metadata(&block).map_err(Error::io("reading", &block.path))?;
    if is_own && !force {
        return Err(WipeError::OwnData(device.into()));
    }
    let in_use = || WipeError::InUse(device.into());
    // hive's own volumes stay active, so that even `force` cannot erase them.
    if !disk.mounts.is_empty() || !is_own && !disk.holders.iter().all(|holder| release(holder)) {
        return Err(in_use());
    }
    let file = match File::options()
        .write(true)
        .custom_flags(libc::O_EXCL)
        .open(&block.path)
    {
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => return Err(in_use()),
        file => file.map_err(Error::io("opening", &block.path))?,
    };
    // udev does not probe a locked disk.
    file.lock().map_err(Error::io("locking", &block.path))?;
    // The partition table goes last, since a second attempt needs it.
    for partition in block.partitions() {
        zero_ends(&file, partition.start, partition.bytes)
            .map_err(Error::io("wiping", &block.path))?;
    }
    zero_ends(&file, 0, block.bytes).map_err(Error::io("wiping", &block.path))?;
    if !block.partitions().is_empty() {
        let remove = Program::new("partx")
            .package("util-linux")
            .args(["--delete", &disk.path]);
        remove.output().map_err(Error::program(
            "removing the old partitions; repeat the command",
        ))?;
    }
    Ok(())
}

/// Searches the raw metadata, so that it also recognizes a disk whose partition table or volume group is damaged.
fn has_own_metadata(block: &Block) -> io::Result<bool> {
    let edges = scan::edges(block, &File::open(&block.path)?)?;
    let partition_name =
        |name: &str| String::from_iter(name.chars().flat_map(|c| [c, '\0'])) + "\0\0";
    let patterns = [
        partition_name(hive_gpt::mirrored::NAME),
        partition_name(NAME_ROOT_A),
        format!("\"{MAKING}\""),
        "\"hive.volume.".into(),
    ];
    Ok([edges.head, edges.tail].iter().any(|bytes| {
        let text = String::from_utf8_lossy(bytes);
        patterns.iter().any(|pattern| text.contains(pattern))
    }))
}

/// Stops a device-mapper or RAID device and those on top of it. The kernel refuses while one is open.
fn release(holder: &str) -> bool {
    let directory = Path::new("/sys/class/block").join(holder);
    let Ok(above) = fs::read_dir(directory.join("holders")) else {
        // It was on top of another holder too.
        return true;
    };
    Vec::from_iter(above.flatten())
        .iter()
        .all(|entry| release(&entry.file_name().to_string_lossy()))
        && match fs::read_to_string(directory.join("dm/name")) {
            Ok(name) => Program::new("dmsetup")
                .args(["remove", "--retry", "--", name.trim()])
                .output()
                .is_ok(),
            Err(_) => fs::write(directory.join("md/array_state"), "clear").is_ok(),
        }
}

fn zero_ends(file: &File, start: u64, bytes: u64) -> io::Result<()> {
    let length = bytes.min(MARGIN);
    let zeros = vec![0; length as usize];
    for offset in [start + bytes - length, start] {
        file.write_all_at(&zeros, offset)?;
        file.sync_all()?;
    }
    Ok(())
}
