//! Whether media in the images directory are up to date.

use std::fs;
use std::io::{self};
use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::{Media, MediaFormat};
use crate::bake::record::{boot, modified};
use crate::cache::sha256_file;
use crate::format::media::{record_path, remove};

#[derive(Serialize, Deserialize)]
struct Record {
    key: String,
    size: u64,
    sha256: String,
    /// Sizes and modification times of all files.
    stamps: Vec<(u64, u128)>,
    /// Media are not synced, so they are rebuilt after a restart of this machine.
    boot: String,
}

/// The media for `key`, if they exist and are unmodified.
pub fn current(out: &Path, format: MediaFormat, key: &str) -> Option<Media> {
    let record: Record = serde_json::from_slice(&fs::read(record_path(out, format)).ok()?).ok()?;
    let intact =
        record.boot == boot() && record.stamps == stamps(&out.join(format.output())).ok()?;
    (intact && record.key == key).then(|| Media {
        format,
        path: format.main_file(out),
        size: record.size,
        sha256: record.sha256,
    })
}

/// Moves finished media from `work` to `out` and records them.
pub fn publish(work: &Path, out: &Path, format: MediaFormat, key: String) -> Result<Media> {
    let (sha256, size) = sha256_file(&format.main_file(work)).context("hashing the media")?;
    remove(out, format)?;
    let target = out.join(format.output());
    let writing = || format!("writing {}", target.display());
    fs::rename(work.join(format.output()), &target).with_context(writing)?;
    let record = Record {
        key,
        size,
        sha256: sha256.clone(),
        stamps: stamps(&target)?,
        boot: boot(),
    };
    fs::write(record_path(out, format), serde_json::to_vec(&record)?).with_context(writing)?;
    Ok(Media {
        format,
        path: format.main_file(out),
        size,
        sha256,
    })
}

fn stamps(path: &Path) -> io::Result<Vec<(u64, u128)>> {
    let metadata = path.symlink_metadata()?;
    if !metadata.is_dir() {
        return Ok(vec![(metadata.len(), modified(&metadata))]);
    }
    let mut all = Vec::new();
    for entry in fs::read_dir(path)? {
        all.extend(stamps(&entry?.path())?);
    }
    all.sort_unstable();
    Ok(all)
}
