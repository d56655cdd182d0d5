//! Where the seed volume is: a GPT partition named `HIVE-SEED`, or a file system of that label
//! that fills the whole medium. (GUID Partition Table: UEFI specification 2.10, chapter 5.)

use anyhow::{Result, bail};
use hive_inventory::disk::{NAME_SEED, SECTOR};

/// How much of a medium's beginning has to be known: its partition table.
pub const HEAD: u64 = 1 << 20;

/// Where the volume is, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// Its first byte.
    pub offset: u64,
    /// How long it is.
    pub length: u64,
    /// Whether a partition table says so, and not the file system alone.
    pub partition: bool,
}

/// Finds the volume by the first [`HEAD`] bytes of a medium of `size` bytes.
///
/// # Errors
/// The table is damaged, or names several seed partitions; `Ok(None)`: there is no table.
pub fn find(head: &[u8], size: u64) -> Result<Option<Place>> {
    let (_, mut named) = match hive_gpt::primary(head) {
        Err(hive_gpt::DecodeError::Absent) => return Ok(None),
        table => table?,
    };
    named.retain(|partition| partition.name == NAME_SEED);
    match named.as_slice() {
        [] => bail!("none of its partitions is called {NAME_SEED}"),
        [entry] => {
            let (first, last) = (entry.first, entry.last);
            let end = last.saturating_add(1).saturating_mul(SECTOR);
            if first < 3 || last < first || end > size {
                bail!("its partition {NAME_SEED} extends past the end; the image may be truncated");
            }
            Ok(Some(Place {
                offset: first * SECTOR,
                length: end - first * SECTOR,
                partition: true,
            }))
        }
        several => bail!(
            "{} of its partitions are called {NAME_SEED}; rename all but one (`sgdisk -c NUMBER:NAME`)",
            several.len()
        ),
    }
}
