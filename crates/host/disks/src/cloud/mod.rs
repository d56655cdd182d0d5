//! The mirror disk of a cloud instance, found by the name under which it was attached.

mod identity;

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};

use hive_gpt::data_disk::{EDGE, MINIMUM};
use hive_inventory::cloud::Platform;
use hive_inventory::seed::MirroredDisk;

use crate::error::Error;
use crate::layout::Layout;
use crate::scan::{self, Block};
use crate::size;
pub(crate) use identity::is_ephemeral;

/// Returns `wanted` with the instance's mirror disk as its device, if that disk has never been written. Both ends of
/// the disk are zeroed then, because a new encrypted volume reads as random bytes. In every other case `wanted` is
/// returned unchanged, and the general rules of [`crate::prepare`] apply.
pub fn select(
    platform: Platform,
    wanted: &MirroredDisk,
    boot_disk: &str,
) -> Result<MirroredDisk, Error> {
    let mut wanted = wanted.clone();
    let (None, Some(gigabytes)) = (&wanted.device, wanted.gigabytes) else {
        return Ok(wanted);
    };
    let layout = Layout::host();
    scan::settle();
    let mut blocks = scan::list(&layout)?;
    blocks.retain(|block| {
        block.path.as_os_str() != boot_disk
            && block.bytes >= MINIMUM
            && size::matches(block.bytes, gigabytes)
            && identity::is_mirror(platform, block)
    });
    let [block] = blocks.as_slice() else {
        return Ok(wanted);
    };
    let edges = File::open(&block.path)
        .and_then(|file| scan::edges(block, &file))
        .map_err(Error::io("reading", &block.path))?;
    if !is_unwritten(&edges.head) || !is_unwritten(&edges.tail) {
        return Ok(wanted);
    }
    let groups = scan::scan(&layout, &wanted, boot_disk)?.groups;
    if groups.iter().all(|group| group.name != wanted.volume_group) {
        zero_edges(block).map_err(Error::io("zeroing both ends of", &block.path))?;
        wanted.device = Some(block.path.display().to_string());
    }
    Ok(wanted)
}

/// Whether every sector is zero or random. Partition tables, file systems and LUKS all have headers that are neither.
fn is_unwritten(bytes: &[u8]) -> bool {
    /// 512 random bytes have 221 distinct values on average, with a standard deviation below 5.
    const MIN_DISTINCT: usize = 176;
    bytes.chunks(512).all(|sector| {
        let mut seen = [false; 256];
        for byte in sector {
            seen[usize::from(*byte)] = true;
        }
        let distinct = seen.iter().filter(|seen| **seen).count();
        distinct >= MIN_DISTINCT || (distinct == 1 && seen[0])
    })
}

fn zero_edges(block: &Block) -> io::Result<()> {
    // O_EXCL fails on a device that is in use.
    let disk = File::options()
        .write(true)
        .custom_flags(libc::O_EXCL)
        .open(&block.path)?;
    for offset in [0, block.bytes - EDGE as u64] {
        disk.write_all_at(&vec![0; EDGE], offset)?;
    }
    disk.sync_all()
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;

    #[test]
    fn random_sectors_are_unwritten_and_a_single_header_is_not() {
        let mut bytes: Vec<u8> = (0..EDGE / 32)
            .flat_map(|n| Sha256::digest(n.to_le_bytes()))
            .collect();
        assert!(is_unwritten(&bytes));
        // Power failed while the ends were being zeroed.
        bytes[..4608].fill(0);
        assert!(is_unwritten(&bytes));
        bytes[..6].copy_from_slice(b"LUKS\xba\xbe");
        assert!(!is_unwritten(&bytes));
        assert!(!is_unwritten(&[0xff; 512]));
    }
}
