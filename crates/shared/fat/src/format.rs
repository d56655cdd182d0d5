//! Creates an empty volume.

use std::io::{Cursor, Seek, Write};

use fatfs::FormatVolumeOptions;

use crate::error::io;
use crate::{FatError, name};

const SECTOR: u32 = 512;
/// Below this size in bytes a volume becomes FAT16: FAT32 needs at least 65525 clusters.
const FAT32_FROM: u64 = 48 << 20;

/// Creates an empty volume in the first `size` bytes of `out`.
///
/// Volumes of 48 MiB and more are FAT32, and those of 3 MiB and more FAT16. `label` has at most 11 ASCII
/// characters, and is stored in capitals. Unused clusters keep their content.
pub fn format<T: Write + Seek>(
    out: &mut T,
    size: u64,
    volume_id: u32,
    label: &str,
) -> Result<(), FatError> {
    let sectors = u32::try_from(size / u64::from(SECTOR)).map_err(|_| FatError::Size(size))?;
    // The number of clusters decides the type. These sizes stay clear of the limit between FAT16 and FAT32.
    let sectors_per_cluster = match size >= FAT32_FROM {
        true => 1 << (sectors / 70_000).min(8).ilog2(),
        false => sectors / 65_000 + 1,
    };
    let options = FormatVolumeOptions::new()
        .total_sectors(sectors)
        .bytes_per_cluster(sectors_per_cluster * SECTOR)
        .volume_id(volume_id)
        .volume_label(name::volume_label(label)?);
    // fatfs writes a few bytes at a time, and nothing beyond the root directory.
    let mut head = Cursor::new(Vec::new());
    fatfs::format_volume(&mut head, options).map_err(|_| FatError::Size(size))?;
    out.rewind()
        .and_then(|()| out.write_all(head.get_ref()))
        .and_then(|()| out.flush())
        .map_err(io("write the boot sector and tables"))
}
