//! Files that are derived from the raw image and kept beside it until it changes.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::bake::ImageFile;
use crate::cache::{Scratch, sha256_file};
use crate::progress::Progress;

/// A finished file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DerivedFile {
    /// Its location.
    #[serde(skip)]
    pub path: PathBuf,
    /// Its length in bytes.
    pub size: u64,
    /// Its SHA-256.
    pub sha256: String,
    /// The SHA-256 of the raw image in it.
    source: String,
    /// Its other inputs.
    #[serde(default)]
    settings: String,
}

/// The names of a format's bake step and file.
pub(crate) struct Derivation {
    pub step: &'static str,
    pub file: &'static str,
}

impl Derivation {
    /// Unless the file is up to date, calls `write` with a path in a temporary directory and keeps the result.
    pub fn ensure(
        &self,
        raw: &ImageFile,
        settings: &str,
        progress: &dyn Progress,
        write: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<DerivedFile> {
        if let Some(file) = self.current(raw, settings) {
            progress.cached(self.step);
            return Ok(file);
        }
        progress.begin(self.step, "");
        let path = raw.path.with_file_name(self.file);
        let writing = || format!("writing {}", path.display());
        let scratch = Scratch::after_sweep(&raw.path.with_file_name("."), ".baking-")?;
        let new = scratch.path().join(self.file);
        write(&new).with_context(writing)?;
        let (sha256, size) = sha256_file(&new).with_context(writing)?;
        let file = DerivedFile {
            path: path.clone(),
            size,
            sha256,
            source: raw.sha256.clone(),
            settings: settings.to_owned(),
        };
        fs::rename(new, &path).with_context(writing)?;
        fs::write(self.record(raw), serde_json::to_vec(&file)?).with_context(writing)?;
        progress.end(self.step);
        Ok(file)
    }

    /// The file for this raw image and these settings, if it exists and is intact.
    pub fn current(&self, raw: &ImageFile, settings: &str) -> Option<DerivedFile> {
        let file = self
            .recorded(raw)
            .filter(|file| file.source == raw.sha256 && file.settings == settings)?;
        (sha256_file(&file.path).ok()?.0 == file.sha256).then_some(file)
    }

    /// Removes the file of an earlier bake, so that it is not mistaken for this one.
    pub fn remove_stale(&self, raw: &ImageFile) {
        if let Some(file) = self.recorded(raw).filter(|file| file.source != raw.sha256) {
            drop(fs::remove_file(file.path));
            drop(fs::remove_file(self.record(raw)));
        }
    }

    fn record(&self, raw: &ImageFile) -> PathBuf {
        raw.path.with_file_name(format!("hive.{}.json", self.step))
    }

    fn recorded(&self, raw: &ImageFile) -> Option<DerivedFile> {
        let file = serde_json::from_slice(&fs::read(self.record(raw)).ok()?).ok()?;
        Some(DerivedFile {
            path: raw.path.with_file_name(self.file),
            ..file
        })
    }
}
