//! Extends hive's last partition to the end of a disk that was enlarged.

use super::target::{self, Image};
use super::{ALIGNMENT, Edges, Partition, Table, codec};
use crate::{ENTRY_BYTES, mirrored};

/// Why a disk's new space cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Blocked {
    /// There is no valid primary table.
    #[error("it has no valid GUID partition table")]
    NoTable,
    /// Another tool created the last partition.
    #[error("its last partition is not hive's")]
    Foreign,
}

/// The last partition at its full size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Growth {
    /// The partition after the writes.
    pub partition: Partition,
    /// The sectors of both tables and the MBR. Empty if the table already spans the disk.
    pub image: Image,
}

/// Plans from the primary table alone, which is written last. An interrupted growth is therefore planned again.
/// `is_state` recognizes the partition of `/var`.
pub fn plan(edges: &Edges, is_state: impl Fn(&Partition) -> bool) -> Result<Growth, Blocked> {
    let mut table = codec::copy(edges, 1).ok_or(Blocked::NoTable)?;
    let last = table.partitions.iter().max_by_key(|p| p.last);
    let mut partition = last
        .filter(|p| is_state(p) || mirrored::is_ours(p, table.disk))
        .ok_or(Blocked::Foreign)?
        .clone();
    let mut image = Image::new();
    if table.places.tail_header < edges.sectors - 1 {
        extend(&mut table, &mut partition, edges);
        image = target::image(edges, &table, &table.array);
        image.extend(resized_mbr(edges).map(|mbr| (0, mbr)));
    }
    Ok(Growth { partition, image })
}

fn extend(table: &mut Table, partition: &mut Partition, edges: &Edges) {
    table.places.tail_header = edges.sectors - 1;
    table.last_usable = table.places.tail_array - 1;
    table.header[48..56].copy_from_slice(&table.last_usable.to_le_bytes());
    let unit = ALIGNMENT / edges.sector;
    partition.last = partition
        .last
        .max((table.last_usable + 1) / unit * unit - 1);
    let entry = (partition.number as usize - 1) * ENTRY_BYTES;
    table.array[entry + 40..entry + 48].copy_from_slice(&partition.last.to_le_bytes());
}

/// Sector 0 with the new size. `None` unless it is a plain protective MBR.
fn resized_mbr(edges: &Edges) -> Option<Vec<u8>> {
    let mut mbr = edges.get(0, 1)?.to_vec();
    let size = u32::try_from(edges.sectors - 1).unwrap_or(u32::MAX);
    mbr[458..462].copy_from_slice(&size.to_le_bytes());
    (mbr[450] == 0xEE && super::is_zero(&mbr[462..510])).then_some(mbr)
}

impl Growth {
    /// The writes as byte offsets, to be flushed one by one: the backup table, then the primary table.
    ///
    /// The primary table is a single write. With 512-byte sectors, all that changes in it is within one 4 KiB block.
    pub fn writes(&self, edges: &Edges) -> Vec<(u64, Vec<u8>)> {
        let middle = edges.sectors / 2;
        [self.image.range(middle..), self.image.range(..middle)]
            .into_iter()
            .filter_map(|mut sectors| {
                let first = *sectors.clone().next()?.0;
                let last = *sectors.next_back()?.0;
                let bytes = (first..=last).filter_map(|lba| match self.image.get(&lba) {
                    Some(sector) => Some(sector.as_slice()),
                    None => edges.get(lba, 1),
                });
                Some((first * edges.sector, bytes.collect::<Vec<_>>().concat()))
            })
            .collect()
    }
}
