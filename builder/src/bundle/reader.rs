//! Verifies and imports a bundle.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use super::writer::checksum_file;
use super::{CHECKSUM, INDEX, Imported, Index, STEP, VERSION};
use crate::cache::{Cache, Scratch};
use crate::lock::{LOCK_VERSION, Lock};
use crate::oci::{Blob, Digest, Image, archive};
use crate::progress::Progress;

const MAX_INDEX: u64 = 16 << 20;
const TRUNCATED: &str = "the bundle is truncated; copy it again";
const ALTERED: &str = "the bundle is damaged or was altered; copy it again";

/// A bundle whose index has been read and verified.
#[derive(Debug)]
pub struct Reader<R> {
    input: R,
    /// The contents.
    pub index: Index,
    /// The digest of the index, which covers all contents.
    pub checksum: Digest,
}

impl<R: Read> Reader<R> {
    /// Reads the index.
    ///
    /// # Errors
    /// The input is not a bundle, is damaged, or has an unknown version.
    pub fn open(mut input: R) -> Result<Self> {
        #[derive(Deserialize)]
        struct Versioned {
            version: u32,
        }
        let block = read(&mut input, 512)?;
        ensure!(
            block.starts_with(INDEX.as_bytes()),
            "it was not written by `hive bundle create`"
        );
        ensure!(block.len() == 512, TRUNCATED);
        let size = tar::Header::from_byte_slice(&block)
            .entry_size()
            .context(ALTERED)?;
        ensure!(block == archive::header(INDEX, size)?.as_bytes(), ALTERED);
        ensure!(size <= MAX_INDEX, "its index exceeds the limit of 16 MiB");
        let json = read(&mut input, size)?;
        expect(&mut input, archive::padding(size))?;
        let checksum = Digest::of(&json);
        let file = checksum_file(&checksum);
        copy_entry(
            &mut input,
            CHECKSUM,
            &file.digest,
            file.size,
            &mut io::sink(),
        )?;
        let Versioned { version } = serde_json::from_slice(&json).context("parsing its index")?;
        ensure!(
            version == VERSION,
            "it has format version {version}, and this hive reads version {VERSION}; use the release that created it"
        );
        let index = serde_json::from_slice(&json).context("parsing its index")?;
        Ok(Self {
            input,
            index,
            checksum,
        })
    }

    /// Verifies the rest of the bundle.
    pub fn verify(&mut self, progress: &dyn Progress) -> Result<()> {
        self.extract(&|_| Ok(Box::new(io::sink())), progress)
    }

    /// Imports packages and layers into `cache`, images into the stage's `context` directory, and
    /// package sets into the lock of `site`. Nothing changes until the whole bundle is verified.
    ///
    /// # Errors
    /// The bundle is truncated or altered, or writing fails.
    pub fn import(
        &mut self,
        cache: &Cache,
        site: &Path,
        context: &Path,
        progress: &dyn Progress,
    ) -> Result<()> {
        let packages = self.index.lock.packages.iter();
        let packages = packages.map(|package| format!("sha256:{}", package.sha256).try_into());
        let packages: BTreeSet<Digest> = packages.collect::<Result<_>>()?;
        let layers = self.index.layers.iter().map(|layer| layer.digest().clone());
        let cached: BTreeSet<Digest> = layers.chain(packages.clone()).collect();
        ensure!(
            cached
                .iter()
                .all(|digest| self.index.blobs.contains_key(digest)),
            ALTERED
        );

        // The two destinations may be on different file systems.
        let for_cache = cache.scratch(STEP)?;
        let for_context = Scratch::after_sweep(context, ".bundle-")?;
        let images = for_context.path().join("images");
        fs::create_dir_all(images.join("blobs/sha256"))?;
        let staged = |digest: &Digest| match cached.contains(digest) {
            true => for_cache.path().join(digest.hex()),
            false => images.join(digest.path()),
        };
        self.extract(
            &|digest| Ok(Box::new(File::create(staged(digest))?)),
            progress,
        )?;
        for manifest in self.index.images.values() {
            let first = Blob::at(
                staged(&manifest.digest),
                manifest.digest.clone(),
                manifest.size,
            );
            Image::resolve(self.index.architecture(), first, &|entry| {
                ensure!(
                    self.index.blobs.get(&entry.digest) == Some(&entry.size),
                    ALTERED
                );
                let path = images.join(entry.digest.path());
                // An image built by roles can share its base layer with an image from the lock.
                if !path.exists() {
                    fs::copy(staged(&entry.digest), &path)?;
                }
                Ok(Blob::at(path, entry.digest.clone(), entry.size))
            })?;
        }
        fs::write(images.join(INDEX), serde_json::to_vec(&self.index)?)?;
        for dir in [for_cache.path(), &images] {
            rustix::fs::syncfs(File::open(dir)?)?;
        }

        for layer in &self.index.layers {
            layer.restore(cache, &staged(layer.digest()))?;
        }
        for digest in &packages {
            fs::rename(staged(digest), cache.deb(digest.hex()))?;
        }
        merge_lock(site, &self.index.lock)?;
        Imported::replace(context, &images)
    }

    fn extract(
        &mut self,
        open: &dyn Fn(&Digest) -> Result<Box<dyn Write>>,
        progress: &dyn Progress,
    ) -> Result<()> {
        progress.begin(STEP, "verifying");
        let (mut done, total) = (0, self.index.size());
        for (digest, &size) in &self.index.blobs {
            copy_entry(
                &mut self.input,
                &digest.path(),
                digest,
                size,
                &mut open(digest)?,
            )?;
            done += size;
            progress.advance(STEP, done, total);
        }
        expect(&mut self.input, &archive::END)?;
        ensure!(read(&mut self.input, 1)?.is_empty(), ALTERED);
        progress.end(STEP);
        Ok(())
    }
}

/// Copies the bundle's sets into the site's lock. Other stages keep theirs.
fn merge_lock(site: &Path, bundled: &Lock) -> Result<()> {
    let _guard = Lock::turn(site)?;
    let mut lock = Lock::load(site)?.unwrap_or_default();
    lock.version = LOCK_VERSION;
    for set in &bundled.sets {
        lock.replace_set(
            set.clone(),
            bundled.set(&set.name).into_iter().cloned().collect(),
        );
    }
    for archive in &bundled.archives {
        lock.archives
            .retain(|a| (&a.name, &a.suite) != (&archive.name, &archive.suite));
        lock.archives.push(archive.clone());
    }
    lock.save(site)
}

fn read(input: &mut dyn Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(limit).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn expect(input: &mut dyn Read, expected: &[u8]) -> Result<()> {
    let found = read(input, expected.len() as u64)?;
    ensure!(found.len() == expected.len(), TRUNCATED);
    ensure!(found == expected, ALTERED);
    Ok(())
}

fn copy_entry(
    input: &mut dyn Read,
    name: &str,
    digest: &Digest,
    size: u64,
    out: &mut dyn Write,
) -> Result<()> {
    expect(input, archive::header(name, size)?.as_bytes())?;
    let (found, length) = Blob::copy_and_hash(&mut input.take(size), out)?;
    ensure!(length == size, TRUNCATED);
    ensure!(found == *digest, "checksum mismatch in {name}: {ALTERED}");
    expect(input, archive::padding(size))
}
