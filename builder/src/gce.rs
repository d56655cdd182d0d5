//! The Compute Engine image format: a gzipped GNU tar archive of `disk.raw`, sized in whole GiB.

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::Path;

use anyhow::Result;
use flate2::Compression;
use flate2::write::GzEncoder;
use hive_inventory::disk::GIB;

use crate::bake::ImageFile;
use crate::derived::Derivation;
pub use crate::derived::DerivedFile as Archive;
use crate::progress::Progress;

/// The archive's name in the images directory.
pub const FILE: &str = "hive.tar.gz";
const GCE: Derivation = Derivation {
    step: "gce",
    file: FILE,
};

/// Writes the archive beside the raw image, unless it is up to date.
pub fn ensure(raw: &ImageFile, progress: &dyn Progress) -> Result<Archive> {
    GCE.ensure(raw, "", progress, |out| {
        Ok(write(&raw.path, File::create(out)?)?)
    })
}

/// The archive of this raw image, if it exists and is intact.
pub fn current(raw: &ImageFile) -> Option<Archive> {
    GCE.current(raw, "")
}

/// Removes the archive of an earlier bake, so that it is not mistaken for this one.
pub fn remove_stale(raw: &ImageFile) {
    GCE.remove_stale(raw);
}

/// Only the padding is stored as a hole. The holes of the raw file vary with the file system.
fn write(raw: &Path, out: impl Write) -> io::Result<()> {
    let raw = File::open(raw)?;
    let length = raw.metadata()?.len();
    let padded = length.next_multiple_of(GIB);
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::GNUSparse);
    header.set_size(length);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    if let Some(gnu) = header.as_gnu_mut() {
        gnu.set_real_size(padded);
        for (entry, (offset, length)) in gnu.sparse.iter_mut().zip([(0, length), (padded, 0)]) {
            entry.set_offset(offset);
            entry.set_length(length);
        }
    }
    // The root file system is compressed already. Level 1 would expand it.
    let mut archive = tar::Builder::new(GzEncoder::new(out, Compression::new(2)));
    archive.append_data(
        &mut header,
        "disk.raw",
        BufReader::with_capacity(1 << 20, raw),
    )?;
    archive.into_inner()?.finish()?.flush()
}
