//! Keeping a seed that came on a stick, or was chosen at the console, on the machine's own disk,
//! so that the next start needs neither the stick nor a person.
//!
//! Only where the disk's seed partition has no `seed.json`, and, for a stick's, no seed at all:
//! nothing that is there is ever changed. The folder's entry is written last, so that a power cut
//! leaves a partition without the file, and never half a file.

use hive_fat::{FatError, Volume};
use hive_gpt::Table;
use hive_gpt::blockdev::{Disk, Window};
use hive_inventory::disk::{NAME_SEED, SEED_FILE};

use crate::seed_choice::Chosen;
use crate::seed_source::{Class, is_seed_file};

/// Whether a seed is worth keeping. `by_person`: it was chosen at the console.
pub fn is_wanted(chosen: &Chosen, by_person: bool) -> bool {
    // One for another machine would be refused at the next start.
    chosen.fits
        && match chosen.class {
            Class::OtherDisk => true,
            Class::BootDisk => by_person && !chosen.plain,
            Class::CommandLine | Class::Smbios | Class::FwCfg => false,
        }
}

/// What became of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kept {
    /// It is on the seed partition now.
    Written,
    /// The disk has no seed partition, or one with another file system.
    NoPlace,
    /// The partition has a seed already.
    Occupied,
}

/// Writes the seed's signed text as `seed.json` onto the disk's seed partition.
///
/// # Errors
/// The partition is damaged or full, or the disk fails.
pub fn keep(disk: &dyn Disk, table: &Table, chosen: &Chosen) -> Result<Kept, FatError> {
    let Some(partition) = table.named(NAME_SEED) else {
        return Ok(Kept::NoPlace);
    };
    let window = Window::new(disk, partition.offset(), partition.bytes());
    let mut volume = match Volume::open(window) {
        Ok(volume) => volume,
        Err(FatError::NotFat(_)) => return Ok(Kept::NoPlace),
        Err(other) => return Err(other),
    };
    if volume.label()?.as_deref() != Some(NAME_SEED) {
        return Ok(Kept::NoPlace);
    }
    let occupied = volume.list("")?.iter().any(|entry| match chosen.class {
        Class::OtherDisk => is_seed_file(&entry.name),
        _ => entry.name.eq_ignore_ascii_case(SEED_FILE),
    });
    if occupied {
        return Ok(Kept::Occupied);
    }
    volume.write_atomically(SEED_FILE, chosen.text.as_bytes())?;
    Ok(Kept::Written)
}

/// Like [`keep`], but first erases a `seed.json` that differs. Only for a seed from instance metadata, which is
/// fetched again if power fails in between.
pub(crate) fn replace(disk: &dyn Disk, table: &Table, chosen: &Chosen) -> Result<Kept, FatError> {
    if let Some(partition) = table.named(NAME_SEED) {
        let mut volume = Volume::open(Window::new(disk, partition.offset(), partition.bytes()))?;
        if volume.exists(SEED_FILE)? && volume.read_file(SEED_FILE)? != chosen.text.as_bytes() {
            volume.wipe_file(SEED_FILE)?;
        }
    }
    keep(disk, table, chosen)
}

#[cfg(test)]
mod tests;
