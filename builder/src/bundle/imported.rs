//! The images of the last imported bundle, in `.hive/STAGE/bundle`.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use hive_inventory::architecture::Architecture;

use super::{INDEX, Index};
use crate::oci::Image;

const DIRECTORY: &str = "bundle";

/// The imported images of a stage; empty if no bundle was imported.
#[derive(Debug)]
pub struct Imported {
    dir: PathBuf,
    index: Index,
}

impl Imported {
    /// Reads the index in a stage's context directory.
    pub fn load(context: &Path) -> Result<Self> {
        let dir = context.join(DIRECTORY);
        let reading = || format!("reading {}; import the bundle again", dir.display());
        let index = match fs::read(dir.join(INDEX)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Index::default(),
            json => serde_json::from_slice(&json.with_context(reading)?).with_context(reading)?,
        };
        Ok(Self { dir, index })
    }

    /// Checks that any imported images are for hosts of this architecture.
    pub fn check_architecture(&self, expected: Architecture) -> Result<()> {
        if self.index.images.is_empty() {
            return Ok(());
        }
        self.index
            .check_architecture(expected)
            .context("the hosts cannot run the imported images; `hive bundle forget` deletes them")
    }

    /// The images' references, as in the inventory.
    pub fn references(&self) -> impl Iterator<Item = &String> {
        self.index.images.keys()
    }

    /// Opens one of the images.
    ///
    /// # Errors
    /// It was not imported, or its files are missing.
    pub fn image(&self, reference: &str) -> Result<Image> {
        let opening = || format!("opening image {reference}; import the bundle again");
        let manifest = self.index.images.get(reference).with_context(opening)?;
        Image::from_layout(self.index.architecture(), &self.dir, manifest).with_context(opening)
    }

    /// Deletes the imported images. Returns whether a bundle had been imported.
    pub fn remove(context: &Path) -> Result<bool> {
        let dir = context.join(DIRECTORY);
        match fs::remove_dir_all(&dir) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            removed => removed
                .map(|()| true)
                .with_context(|| format!("removing {}", dir.display())),
        }
    }

    /// Moves staged images into place. The index is renamed last and old blobs are removed after
    /// it, so an interruption leaves either import complete.
    pub(super) fn replace(context: &Path, staged: &Path) -> Result<()> {
        let dir = context.join(DIRECTORY);
        let blobs = dir.join("blobs/sha256");
        fs::create_dir_all(&blobs)?;
        let mut stale = fs::read_dir(&blobs)?.collect::<Result<Vec<_>, _>>()?;
        for entry in fs::read_dir(staged.join("blobs/sha256"))? {
            let entry = entry?;
            stale.retain(|old| old.file_name() != entry.file_name());
            fs::rename(entry.path(), blobs.join(entry.file_name()))?;
        }
        fs::rename(staged.join(INDEX), dir.join(INDEX))?;
        Ok(stale
            .iter()
            .try_for_each(|old| fs::remove_file(old.path()))?)
    }
}
