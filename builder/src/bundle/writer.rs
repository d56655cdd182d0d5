//! Writes a bundle.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::{CHECKSUM, INDEX, Index, STEP, VERSION};
use crate::bake::container::PackageLayer;
use crate::bake::packages;
use crate::cache::{Cache, Scratch};
use crate::lock::Lock;
use crate::oci::{Blob, Digest, Image, archive};
use crate::progress::Progress;

/// Collects the contents of a bundle. No blob is read before [`Self::write`].
#[derive(Debug)]
pub struct Writer {
    index: Index,
    blobs: BTreeMap<Digest, Blob>,
}

impl Writer {
    /// Starts with the stage's packages, which are read from `cache`.
    pub fn new(site: &str, stage: &str, lock: Lock, cache: &Cache) -> Result<Self> {
        let mut lock = packages::of_stage(lock, stage);
        lock.archives.sort();
        lock.sets.sort();
        lock.packages.sort();
        let index = Index {
            version: VERSION,
            site: site.into(),
            stage: stage.into(),
            ..Index::default()
        };
        let mut writer = Self {
            index,
            blobs: BTreeMap::new(),
        };
        for package in &lock.packages {
            let digest = format!("sha256:{}", package.sha256).try_into()?;
            writer.add(Blob::at(cache.deb(&package.sha256), digest, package.size));
        }
        writer.index.lock = lock;
        Ok(writer)
    }

    pub(super) fn add(&mut self, blob: Blob) {
        self.index.blobs.insert(blob.digest.clone(), blob.size);
        self.blobs.insert(blob.digest.clone(), blob);
    }

    /// Adds an image under the reference that the inventory uses.
    pub fn add_image(&mut self, reference: &str, image: &Image) {
        self.index
            .images
            .insert(reference.into(), image.descriptor());
        image.blobs().for_each(|blob| self.add(blob.clone()));
    }

    /// Adds an image from the lock.
    pub fn add_layer(&mut self, layer: PackageLayer, cache: &Cache) -> Result<()> {
        self.add(layer.blob(cache)?);
        self.index.layers.push(layer);
        Ok(())
    }

    /// The contents so far.
    pub fn index(&self) -> &Index {
        &self.index
    }

    /// Writes the file atomically and returns the bundle's checksum.
    ///
    /// # Errors
    /// A blob is missing or damaged, or the file cannot be written.
    pub fn write(&self, path: &Path, progress: &dyn Progress) -> Result<Digest> {
        let write = || {
            ensure!(path.is_file() || !path.exists(), "it is not a regular file");
            let path = std::path::absolute(path)?;
            let scratch = Scratch::after_sweep(path.parent().unwrap_or(&path), ".hive-bundle-")?;
            // A killed command leaves the directory, perhaps in a repository.
            fs::write(scratch.path().join(".gitignore"), "*\n")?;
            let partial = scratch.path().join("partial");
            let mut file = File::create(&partial)?;
            progress.begin(STEP, "writing");
            let checksum = self.stream(&mut file, progress)?;
            file.sync_all()?;
            fs::rename(partial, path)?;
            progress.end(STEP);
            Ok(checksum)
        };
        write().with_context(|| format!("writing {}", path.display()))
    }

    pub(super) fn stream(&self, out: &mut dyn Write, progress: &dyn Progress) -> Result<Digest> {
        let index = Blob::from_bytes(&serde_json::to_vec(&self.index)?);
        archive::append(out, INDEX, &index)?;
        archive::append(out, CHECKSUM, &checksum_file(&index.digest))?;
        let (mut done, total) = (0, self.index.size());
        for blob in self.blobs.values() {
            archive::append(out, &blob.digest.path(), blob)?;
            done += blob.size;
            progress.advance(STEP, done, total);
        }
        out.write_all(&archive::END)?;
        Ok(index.digest)
    }
}

/// The content of `bundle.sha256`, in the format of sha256sum(1).
pub(super) fn checksum_file(index: &Digest) -> Blob {
    Blob::from_bytes(format!("{}  {INDEX}\n", index.hex()).as_bytes())
}
