//! OCI layouts and `docker save` archives.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use super::{Blob, Digest, Image, Manifest, layer};

const FULL_NAME: &str = "io.containerd.image.name";
const REF_NAME: &str = "org.opencontainers.image.ref.name";
/// The two zero blocks that end a tar archive.
pub(crate) const END: [u8; 1024] = [0; 1024];

/// An entry of `manifest.json` in a `docker save` archive.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

/// Streams tagged images as a tar file that is both an OCI layout and input for `docker load`.
///
/// # Errors
/// A blob is damaged or writing fails.
pub fn write(images: &[(String, Image)], mut out: impl Write) -> Result<()> {
    let (mut saved, mut index, mut files) = (Vec::new(), Vec::new(), BTreeMap::new());
    for (name, image) in images {
        saved.push(Saved {
            config: image.config.digest.path(),
            repo_tags: Some(vec![name.clone()]),
            layers: image
                .layers
                .iter()
                .map(|layer| layer.digest.path())
                .collect(),
        });
        let mut descriptor = image.descriptor();
        descriptor
            .annotations
            .insert(FULL_NAME.into(), name.clone());
        index.push(descriptor);
        files.extend(image.blobs().map(|blob| (blob.digest.path(), blob.clone())));
    }
    for (name, content) in [
        ("oci-layout", br#"{"imageLayoutVersion":"1.0.0"}"#.to_vec()),
        ("index.json", serde_json::to_vec(&Manifest::index(index))?),
        ("manifest.json", serde_json::to_vec(&saved)?),
    ] {
        files.insert(name.into(), Blob::from_bytes(&content));
    }
    for (name, blob) in &files {
        append(&mut out, name, blob)?;
    }
    out.write_all(&END)?;
    Ok(out.flush()?)
}

/// The canonical tar header of a file. Bundle import compares headers byte for byte.
pub(crate) fn header(name: &str, size: u64) -> io::Result<tar::Header> {
    let mut header = tar::Header::new_gnu();
    header.set_path(name)?;
    header.set_entry_type(tar::EntryType::Regular);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(size);
    header.set_cksum();
    Ok(header)
}

/// The zeros between a file of this size and the next tar header.
pub(crate) fn padding(size: u64) -> &'static [u8] {
    &END[..(size.wrapping_neg() % 512) as usize]
}

/// Appends a verified blob to a tar stream.
pub(crate) fn append(out: &mut dyn Write, name: &str, blob: &Blob) -> Result<()> {
    out.write_all(header(name, blob.size)?.as_bytes())?;
    blob.copy_to(out)?;
    Ok(out.write_all(padding(blob.size))?)
}

/// Reads the images of a directory or (compressed) tar file, each with the names recorded for it.
/// They may refer to new files under `scratch`, which must outlive them.
///
/// # Errors
/// The source has neither format, is damaged, or has no linux/amd64 image.
pub fn read(source: &Path, scratch: &Path) -> Result<Vec<(Vec<String>, Image)>> {
    let images = || {
        let scratch = tempfile::tempdir_in(scratch)?.keep();
        let mut dir = source.to_owned();
        if !source.is_dir() {
            dir = scratch.join("unpacked");
            tar::Archive::new(decompressed(source)?)
                .unpack(&dir)
                .context("unpacking it as a tar archive")?;
        }
        let dir = fs::canonicalize(dir)?;
        // Docker 25 writes both formats, with uncompressed layers that `read_saved` compresses.
        let images = if dir.join("manifest.json").exists() {
            read_saved(&dir, &scratch)?
        } else if dir.join("index.json").exists() {
            read_layout(&dir)?
        } else {
            bail!(
                "found neither index.json nor manifest.json; expected an OCI layout or the output of `docker save`"
            );
        };
        ensure!(!images.is_empty(), "it contains no image for linux/amd64");
        Ok(images)
    };
    images().with_context(|| format!("reading images from {}", source.display()))
}

fn decompressed(path: &Path) -> Result<Box<dyn Read>> {
    let mut file = BufReader::with_capacity(1 << 18, File::open(path)?);
    Ok(match file.fill_buf()? {
        [0x1f, 0x8b, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(file)),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Box::new(zstd::Decoder::with_buffer(file)?),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => Box::new(liblzma::bufread::XzDecoder::new(file)),
        _ => Box::new(file),
    })
}

/// Resolves a path that the archive names. Docker stores repeated layers as symbolic links.
fn member(dir: &Path, name: &str) -> Result<PathBuf> {
    let path = fs::canonicalize(dir.join(name)).with_context(|| format!("finding {name:?}"))?;
    ensure!(
        path.starts_with(dir) && path.is_file(),
        "{name:?} is not a file inside the archive"
    );
    Ok(path)
}

fn read_layout(dir: &Path) -> Result<Vec<(Vec<String>, Image)>> {
    let index = Manifest::parse(&Blob::from_file(&member(dir, "index.json")?)?)?;
    let entries = index.manifests.iter().filter(|entry| entry.runs_on_hosts());
    entries
        .map(|entry| {
            // `ref.name` is often a bare tag, which does not name a repository.
            let full = entry
                .annotations
                .get(REF_NAME)
                .filter(|name| name.contains([':', '/']));
            let name = entry.annotations.get(FULL_NAME).or(full);
            Ok((
                name.into_iter().cloned().collect(),
                Image::from_layout(dir, entry)?,
            ))
        })
        .collect()
}

fn read_saved(dir: &Path, scratch: &Path) -> Result<Vec<(Vec<String>, Image)>> {
    #[derive(Deserialize)]
    struct Config {
        rootfs: RootFs,
    }
    #[derive(Deserialize)]
    struct RootFs {
        diff_ids: Vec<Digest>,
    }
    let manifest = Blob::from_file(&member(dir, "manifest.json")?)?.bytes()?;
    let entries: Vec<Saved> = serde_json::from_slice(&manifest).context("parsing manifest.json")?;
    let mut images = Vec::new();
    for saved in entries {
        let config = Blob::from_file(&member(dir, &saved.config)?)?;
        let Config { rootfs } = serde_json::from_slice(&config.bytes()?)
            .with_context(|| format!("parsing {}", saved.config))?;
        ensure!(
            rootfs.diff_ids.len() == saved.layers.len(),
            "manifest.json and {} disagree on the number of layers",
            saved.config
        );
        let mut layers = Vec::new();
        for (name, diff_id) in saved.layers.iter().zip(&rootfs.diff_ids) {
            let path = scratch.join(diff_id.hex());
            if !path.exists() {
                let mut content = decompressed(&member(dir, name)?)?;
                let copy = |out: &mut dyn Write| Ok(io::copy(&mut content, out).map(drop)?);
                let found = layer::compress(&mut File::create(&path)?, copy)?;
                ensure!(
                    found == *diff_id,
                    "layer {name} is damaged: its digest is not {diff_id}"
                );
            }
            layers.push(Blob::from_file(&path)?);
        }
        images.push((
            saved.repo_tags.unwrap_or_default(),
            Image::assemble(config, layers)?,
        ));
    }
    Ok(images)
}
