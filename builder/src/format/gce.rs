//! The Compute Engine image format: a gzipped GNU tar archive of `disk.raw`, sized in whole GiB.

use std::fs::{self, File};
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use flate2::Compression;
use flate2::write::GzEncoder;
use hive_inventory::disk::GIB;
use serde::{Deserialize, Serialize};

use crate::bake::ImageFile;
use crate::cache::sha256_file;
use crate::progress::Progress;

/// The archive's name in the images directory.
pub const FILE: &str = "hive.tar.gz";
const RECORD: &str = "hive.gce.json";
const STEP: &str = "gce";

/// A finished archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Archive {
    /// Its location.
    #[serde(skip)]
    pub path: PathBuf,
    /// Its length in bytes.
    pub size: u64,
    /// Its SHA-256.
    pub sha256: String,
    /// The SHA-256 of the raw image in it.
    source: String,
}

/// Writes the archive beside the raw image, unless it is up to date.
///
/// # Errors
/// A file cannot be read or written.
pub fn ensure(raw: &ImageFile, progress: &dyn Progress) -> Result<Archive> {
    if let Some(archive) = current(raw) {
        progress.cached(STEP);
        return Ok(archive);
    }
    progress.begin(STEP, "");
    let path = raw.path.with_file_name(FILE);
    let writing = || format!("writing {}", path.display());
    let file =
        tempfile::NamedTempFile::new_in(raw.path.with_file_name(".")).with_context(writing)?;
    write(&raw.path, &file).with_context(writing)?;
    fs::set_permissions(&file, fs::metadata(&raw.path)?.permissions()).with_context(writing)?;
    file.persist(&path).with_context(writing)?;
    let (sha256, size) = sha256_file(&path)?;
    let archive = Archive {
        path: path.clone(),
        size,
        sha256,
        source: raw.sha256.clone(),
    };
    fs::write(path.with_file_name(RECORD), serde_json::to_vec(&archive)?).with_context(writing)?;
    progress.end(STEP);
    Ok(archive)
}

/// The archive of this raw image, if it exists and is intact.
pub fn current(raw: &ImageFile) -> Option<Archive> {
    let archive = recorded(raw).filter(|archive| archive.source == raw.sha256)?;
    (sha256_file(&archive.path).ok()?.0 == archive.sha256).then_some(archive)
}

/// Removes the archive of an earlier bake, so that it is not mistaken for this one.
pub fn remove_stale(raw: &ImageFile) {
    if recorded(raw).is_some_and(|archive| archive.source != raw.sha256) {
        for name in [FILE, RECORD] {
            drop(fs::remove_file(raw.path.with_file_name(name)));
        }
    }
}

fn recorded(raw: &ImageFile) -> Option<Archive> {
    let archive = serde_json::from_slice(&fs::read(raw.path.with_file_name(RECORD)).ok()?).ok()?;
    Some(Archive {
        path: raw.path.with_file_name(FILE),
        ..archive
    })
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
