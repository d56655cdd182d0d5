//! Finds the images in an OCI layout or a `docker save` archive.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use hive_inventory::architecture::Architecture;
use serde::Deserialize;

use super::archive::{FULL_NAME, Saved};
use super::image::{Unusable, check_platform};
use super::members::{EXPECTED, Members, decompressed};
use super::{Blob, Descriptor, Digest, Image, Manifest, layer};

const REF_NAME: &str = "org.opencontainers.image.ref.name";
const MAX_IMAGES: usize = 1000;

/// An image of an archive.
#[derive(Debug, Clone)]
pub struct Entry {
    /// The references recorded for it.
    pub names: Vec<String>,
    /// Tags that are recorded without a repository.
    pub tags: Vec<String>,
    /// The image.
    pub image: Image,
}

/// What an archive holds.
#[derive(Debug, Default)]
pub struct Contents {
    /// The distinct images that hosts can run.
    pub images: Vec<Entry>,
    /// The names of each image that hosts cannot run, and the reason.
    pub skipped: Vec<(Vec<String>, String)>,
}

impl Contents {
    /// Reads a directory or a (compressed) tar file. The images may refer to new files under `scratch`,
    /// which must outlive them.
    ///
    /// # Errors
    /// The source has neither format, is damaged, exceeds a limit, or has no image for the architecture.
    pub fn read(architecture: Architecture, source: &Path, scratch: &Path) -> Result<Self> {
        let read =
            || {
                let scratch = tempfile::tempdir_in(scratch)?.keep();
                let members = Members::open(source, &scratch)?;
                let (saved, index) = (members.find("manifest.json")?, members.find("index.json")?);
                ensure!(
                    saved.is_some() || index.is_some(),
                    "found neither index.json nor manifest.json; {EXPECTED}"
                );
                let mut contents = Self::default();
                // Docker 25 writes both, with uncompressed layers that `read_saved` compresses. With the
                // containerd store, only index.json lists the platforms other than the daemon's own.
                if let Some(saved) = saved {
                    contents.read_saved(architecture, &members, &saved, &scratch)?;
                }
                if let Some(index) = index {
                    contents.read_layout(architecture, &members, &index)?;
                }
                let Self { images, skipped } = &mut contents;
                skipped.retain(|(names, _)| {
                    !images
                        .iter()
                        .any(|entry| names.iter().any(|name| entry.names.contains(name)))
                });
                if contents.images.is_empty() {
                    let reason = contents.skipped_lines().next();
                    bail!(reason.unwrap_or_else(|| format!(
                        "it contains no image for linux/{architecture}"
                    )));
                }
                Ok(contents)
            };
        read().with_context(|| format!("reading images from {}", source.display()))
    }

    /// One line for each skipped image.
    pub fn skipped_lines(&self) -> impl Iterator<Item = String> {
        self.skipped
            .iter()
            .map(|(names, reason)| match names.first() {
                Some(name) => format!("{name}: {reason}"),
                None => reason.clone(),
            })
    }

    fn add(
        &mut self,
        names: Vec<String>,
        tag: Option<&String>,
        image: Result<Image>,
    ) -> Result<()> {
        let image = match image.map_err(anyhow::Error::downcast::<Unusable>) {
            Ok(image) => image,
            Err(Ok(Unusable::Artifact)) => return Ok(()),
            Err(unusable) => {
                self.skipped.push((names, unusable?.to_string()));
                return Ok(());
            }
        };
        let known = self
            .images
            .iter()
            .position(|entry| entry.image.id() == image.id());
        let index = known.unwrap_or_else(|| {
            self.images.push(Entry {
                names: Vec::new(),
                tags: Vec::new(),
                image,
            });
            self.images.len() - 1
        });
        let entry = &mut self.images[index];
        for name in names {
            if !entry.names.contains(&name) {
                entry.names.push(name);
            }
        }
        entry.tags.extend(tag.cloned());
        Ok(())
    }

    fn read_layout(
        &mut self,
        architecture: Architecture,
        members: &Members,
        index: &Path,
    ) -> Result<()> {
        let mut entries = Manifest::parse(&Blob::from_file(index)?)?.manifests;
        ensure!(
            entries.len() <= MAX_IMAGES,
            "index.json exceeds the limit of {MAX_IMAGES} images"
        );
        entries.retain(|entry| entry.rank(architecture).is_some());
        entries.sort_by_key(|entry| entry.rank(architecture));
        let fetch = |entry: &Descriptor| {
            let path = match members {
                // Layouts may share blobs through links, and digests protect the content.
                Members::Directory(dir) => {
                    Some(dir.join(entry.digest.path())).filter(|path| path.is_file())
                }
                Members::Unpacked(_) => members.find(&entry.digest.path())?,
            };
            let path =
                path.ok_or_else(|| Unusable::Incomplete(entry.digest.clone(), architecture))?;
            ensure!(
                path.metadata()?.len() == entry.size,
                "blob {} is damaged: it does not have {} bytes",
                entry.digest,
                entry.size
            );
            Ok(Blob::at(path, entry.digest.clone(), entry.size))
        };
        let saved: BTreeSet<String> = self
            .images
            .iter()
            .map(|entry| entry.image.id().to_owned())
            .collect();
        let has_saved = !saved.is_empty();
        let mut best_ranks = BTreeMap::new();
        for entry in &entries {
            let reference = entry.annotations.get(REF_NAME);
            // `ref.name` is often a bare tag, which does not name a repository.
            let tag = reference.filter(|name| !name.contains([':', '/']));
            let name = entry
                .annotations
                .get(FULL_NAME)
                .or(reference.filter(|_| tag.is_none()));
            if name.or(tag).is_some_and(|name| {
                *best_ranks.entry(name).or_insert(entry.rank(architecture))
                    < entry.rank(architecture)
            }) {
                continue;
            }
            match fetch(entry).and_then(|manifest| Image::resolve(architecture, manifest, &fetch)) {
                // manifest.json has named it already, in another spelling.
                Ok(image) if saved.contains(image.id()) => {}
                Err(_) if has_saved => {}
                image => self.add(name.into_iter().cloned().collect(), tag, image)?,
            }
        }
        Ok(())
    }

    fn read_saved(
        &mut self,
        architecture: Architecture,
        members: &Members,
        manifest: &Path,
        scratch: &Path,
    ) -> Result<()> {
        let manifest = Blob::from_file(manifest)?.bytes()?;
        let entries: Vec<Saved> =
            serde_json::from_slice(&manifest).context("parsing manifest.json")?;
        ensure!(
            entries.len() <= MAX_IMAGES,
            "manifest.json exceeds the limit of {MAX_IMAGES} images"
        );
        let mut by_config: BTreeMap<PathBuf, Saved> = BTreeMap::new();
        for mut saved in entries {
            let names = saved.repo_tags.take().unwrap_or_default();
            let first = by_config
                .entry(members.require(&saved.config)?)
                .or_insert(saved);
            first.repo_tags.get_or_insert_default().extend(names);
        }
        let mut layers = BTreeMap::new();
        for (config, saved) in by_config {
            let image = assemble(architecture, members, &config, &saved, scratch, &mut layers);
            self.add(saved.repo_tags.unwrap_or_default(), None, image)?;
        }
        Ok(())
    }
}

/// Builds an image from an entry of `manifest.json`. `compressed` holds the layers so far, by diff ID.
fn assemble(
    architecture: Architecture,
    members: &Members,
    config: &Path,
    saved: &Saved,
    scratch: &Path,
    compressed: &mut BTreeMap<Digest, Blob>,
) -> Result<Image> {
    #[derive(Deserialize)]
    struct Config {
        rootfs: RootFs,
    }
    #[derive(Deserialize)]
    struct RootFs {
        diff_ids: Vec<Digest>,
    }
    let config = Blob::from_file(config)?;
    check_platform(&config, architecture)?;
    let Config { rootfs } = serde_json::from_slice(&config.bytes()?)
        .with_context(|| format!("parsing {}", saved.config))?;
    ensure!(
        rootfs.diff_ids.len() == saved.layers.len(),
        "manifest.json and {} disagree on the number of layers",
        saved.config
    );
    let mut layers = Vec::new();
    for (name, diff_id) in saved.layers.iter().zip(rootfs.diff_ids) {
        if !compressed.contains_key(&diff_id) {
            let path = scratch.join(diff_id.hex());
            let mut content = decompressed(&members.require(name)?)?;
            let copy = |out: &mut dyn Write| Ok(io::copy(&mut content, out).map(drop)?);
            let found = layer::compress(&mut File::create(&path)?, copy)?;
            ensure!(
                found == diff_id,
                "layer {name} is damaged: its digest is not {diff_id}"
            );
            compressed.insert(found, Blob::from_file(&path)?);
        }
        layers.push((layer::Format::Gzip, compressed[&diff_id].clone()));
    }
    Image::assemble(config, layers)
}
