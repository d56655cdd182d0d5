//! Reading one copy of a table from the ends of a disk.

use super::{Edges, Places, Table};
use crate::header::SIGNATURE;
use crate::{ENTRY_BYTES, Header};

/// More entries than anybody makes; it bounds what is read.
const MOST_ENTRIES: u32 = 1024;

/// Whether the sector begins like a header, good or damaged.
pub(super) fn looks_like_header(edges: &Edges, lba: u64) -> bool {
    edges.get(lba, 1).is_some_and(|s| s.starts_with(SIGNATURE))
}

/// Reads the copy of the table whose header is at `own`; `None` if there is none that is whole.
pub(super) fn copy(edges: &Edges, own: u64) -> Option<Table> {
    let sector = edges.get(own, 1)?;
    let header = Header::decode(sector).ok()?;
    let Header {
        entries, array_at, ..
    } = header;
    let fits = (1..=MOST_ENTRIES).contains(&entries) && header.entry_bytes as usize == ENTRY_BYTES;
    if header.own != own || !fits {
        return None;
    }
    let array_sectors = array_sectors(entries, edges.sector);
    let array = edges.get(array_at, array_sectors)?;
    let last = edges.sectors - 1;
    let places = if own == 1 {
        Places {
            head_array: array_at,
            tail_array: last.checked_sub(array_sectors)?,
            tail_header: header.other,
        }
    } else {
        Places {
            head_array: 2,
            tail_array: array_at,
            tail_header: own,
        }
    };
    let table = Table {
        disk: header.disk,
        first_usable: header.first_usable,
        last_usable: header.last_usable,
        partitions: header.partitions(array).ok()?,
        header: sector.to_vec(),
        array: array.to_vec(),
        entries,
        places,
    };
    is_sane(&table, array_sectors).then_some(table)
}

/// Whether everything lies where it may: partitions within what the table calls usable, and that
/// between the two arrays. Numbers that lie would make hive believe that there is room.
fn is_sane(table: &Table, array_sectors: u64) -> bool {
    let Table {
        first_usable,
        last_usable,
        places,
        ..
    } = table;
    let after_head = places.head_array.checked_add(array_sectors);
    after_head.is_some_and(|after| after <= *first_usable)
        && first_usable <= last_usable
        && *last_usable < places.tail_array
        && table
            .partitions
            .iter()
            .all(|p| first_usable <= &p.first && p.first <= p.last && p.last <= *last_usable)
}

/// Sectors that hold so many entries.
pub(super) fn array_sectors(entries: u32, sector: u64) -> u64 {
    (u64::from(entries) * ENTRY_BYTES as u64).div_ceil(sector)
}
