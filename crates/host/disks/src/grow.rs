//! Uses the new space of an enlarged disk: the partition grows, then the file system or the thin pool on it.
//!
//! Every step compares two sizes and does nothing if they match, so the next call finishes an interrupted one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use hive_gpt::data_disk::MINIMUM;
use hive_gpt::data_disk::growth::{self, Blocked};
use hive_gpt::{Guid, Partition};
use hive_inventory::disk::{NAME_STATE, TYPE_STATE};
use hive_system::Program;

use crate::decide::MAKING;
use crate::error::Error;
use crate::layout::Layout;
use crate::scan::{self, Block, lvm, rows};
use crate::{encrypted, size};

/// Marks a volume group from before its physical volume grows until its pool has grown.
const GROWING: &str = "hive-growing";
/// Smaller differences come from alignment and metadata.
const LEAST_GAIN: u64 = 32 << 20;
const MIB: u64 = 1 << 20;

/// Notices changes in the size of disks without reading them.
#[derive(Debug, Default)]
pub struct SizeWatch(Option<BTreeMap<PathBuf, u64>>);

impl SizeWatch {
    /// Whether a size differs from the previous call. The first call returns true.
    pub fn has_changed(&mut self, layout: &Layout) -> Result<bool, Error> {
        for block in scan::list(layout)? {
            // Only SCSI disks have this file. Some hypervisors do not announce their new size.
            let rescan = block.folder.join("device/rescan");
            if rescan.exists() {
                drop(fs::write(rescan, "1"));
            }
        }
        let blocks = scan::list(layout)?.into_iter();
        let sizes = Some(blocks.map(|block| (block.path, block.bytes)).collect());
        Ok(std::mem::replace(&mut self.0, sizes) != self.0)
    }
}

/// Extends `/var` to the end of the system disk. Returns a message if it grew.
///
/// The caller must exclude upgrades, which also write this partition table.
pub fn system_disk(disk: &str) -> Result<Option<String>, Error> {
    let block = scan::again(disk)?;
    let Ok((partition, device)) = extend_partition(&block)? else {
        return Ok(None);
    };
    if !is_state(&partition) {
        return Ok(None);
    }
    let device = encrypted::grow(&device)?;
    let bytes = device_bytes(&device)?;
    let used = ext4_bytes(&device).map_err(Error::io("reading", &device))?;
    if used + LEAST_GAIN > bytes {
        return Ok(None);
    }
    let resize = Program::new("resize2fs").package("e2fsprogs").arg(&device);
    resize.output().map_err(Error::program("growing /var"))?;
    Ok(Some(format!("/var has grown to {}", size::show(bytes))))
}

/// Extends a volume group to the end of its disks and gives the space to its thin pool. Returns a message if the
/// pool grew.
pub fn pool(layout: &Layout, group: &str, pool: &str) -> Result<Option<String>, Error> {
    let fields = ["pv_name", "vg_name", "vg_tags", "pv_size"];
    let mut physical = rows(layout, "pvs", "pv", &fields)?;
    physical.retain(|row| row["vg_name"] == group && row["pv_name"].starts_with('/'));
    let has_tag = |tag| {
        let mut tags = physical.iter().flat_map(|row| row["vg_tags"].split(','));
        tags.any(|other| other == tag)
    };
    if has_tag(MAKING) {
        return Ok(None);
    }
    let run = |name: &str, arguments: &[&str]| {
        let output = lvm(layout, name).args(arguments).output();
        output.map_err(Error::program(format!("growing volume group {group}")))
    };
    let mut is_growing = has_tag(GROWING);
    for row in &physical {
        let device = &row["pv_name"];
        for disk in scan::below(device) {
            // The predecessor's groups are on whole disks or on its own partitions, which stay as they are.
            drop(extend_partition(&scan::again(&disk)?)?);
        }
        encrypted::grow(Path::new(device))?;
        if number(row, "pv_size") + LEAST_GAIN <= device_bytes(Path::new(device))? {
            run("vgchange", &["--addtag", GROWING, group])?;
            run("pvresize", &[device])?;
            is_growing = true;
        }
    }
    if !is_growing {
        return Ok(None);
    }
    let fields = [
        "vg_name",
        "lv_name",
        "lv_size",
        "lv_metadata_size",
        "vg_free",
        "vg_extent_size",
    ];
    let volumes = rows(layout, "lvs", "lv", &fields)?;
    let mut message = None;
    if let Some(row) = volumes
        .iter()
        .find(|row| row["vg_name"] == group && row["lv_name"] == pool)
    {
        let now = size::Pool {
            data: number(row, "lv_size") / MIB,
            metadata: number(row, "lv_metadata_size") / MIB,
        };
        let new = size::grown(now, number(row, "vg_free"), number(row, "vg_extent_size"));
        let path = format!("{group}/{pool}");
        if new.metadata > now.metadata {
            let size = format!("{}m", new.metadata);
            run("lvextend", &["--poolmetadatasize", &size, &path])?;
        }
        if new.data > now.data {
            run("lvextend", &["--size", &format!("{}m", new.data), &path])?;
            let size = size::show(new.data * MIB);
            message = Some(format!("thin pool {path} has grown to {size}"));
        }
    }
    run("vgchange", &["--deltag", GROWING, group])?;
    Ok(message)
}

/// Extends the disk's last partition in the table and in the kernel, and returns it with its device.
fn extend_partition(block: &Block) -> Result<Result<(Partition, PathBuf), Blocked>, Error> {
    let path = &block.path;
    if block.bytes < MINIMUM {
        return Ok(Err(Blocked::NoTable));
    }
    let edges = File::open(path).and_then(|disk| scan::edges(block, &disk));
    let edges = edges.map_err(Error::io("reading", path))?;
    let growth = match growth::plan(&edges, is_state) {
        Ok(growth) => growth,
        Err(blocked) => return Ok(Err(blocked)),
    };
    for (offset, bytes) in growth.writes(&edges) {
        let write = |disk: File| {
            disk.lock()?;
            disk.write_all_at(&bytes, offset)?;
            disk.sync_all()
        };
        let written = File::options().write(true).open(path).and_then(write);
        written.map_err(Error::io("writing the partition table of", path))?;
    }
    let partition = growth.partition;
    let mut known = block.partitions().into_iter();
    let Some(known) = known.find(|known| known.number == partition.number) else {
        return Ok(Err(Blocked::Foreign));
    };
    if known.bytes < partition.sectors() * block.sector {
        Program::new("partx")
            .package("util-linux")
            .args(["--update", "--nr", &partition.number.to_string()])
            .arg(path)
            .output()
            .map_err(Error::program(format!("growing {}", known.path)))?;
    }
    Ok(Ok((partition, known.path.into())))
}

fn number(row: &BTreeMap<String, String>, field: &str) -> u64 {
    row[field].parse().unwrap_or(0)
}

pub(crate) fn device_bytes(device: &Path) -> Result<u64, Error> {
    File::open(device)
        .and_then(|mut file| io::Seek::seek(&mut file, io::SeekFrom::End(0)))
        .map_err(Error::io("reading", device))
}

/// The size of the ext4 file system on a device, from its superblock.
fn ext4_bytes(device: &Path) -> io::Result<u64> {
    let mut block = [0; 1024];
    File::open(device)?.read_exact_at(&mut block, 1024)?;
    let word = |at: usize| {
        let bytes = [block[at], block[at + 1], block[at + 2], block[at + 3]];
        u64::from(u32::from_le_bytes(bytes))
    };
    let (magic, shift) = (word(0x38) & 0xFFFF, word(0x18));
    if magic != 0xEF53 || shift > 6 {
        return Err(io::Error::other("it has no ext4 file system"));
    }
    Ok((word(0x150) << 32 | word(0x04)) << (10 + shift))
}

/// Whether this is the partition of `/var`.
fn is_state(partition: &Partition) -> bool {
    partition.name == NAME_STATE && partition.kind == Guid::known(TYPE_STATE)
}
