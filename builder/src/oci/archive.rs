//! OCI layouts and `docker save` archives.

use std::collections::BTreeMap;
use std::io::{self, Write};

use anyhow::Result;
use serde::{Deserialize, Serialize};

pub use super::reader::{Contents, Entry};
use super::{Blob, Image, Manifest};

pub(super) const FULL_NAME: &str = "io.containerd.image.name";
/// The two zero blocks that end a tar archive.
pub(crate) const END: [u8; 1024] = [0; 1024];

/// An entry of `manifest.json` in a `docker save` archive.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Saved {
    pub config: String,
    pub repo_tags: Option<Vec<String>>,
    pub layers: Vec<String>,
}

/// Streams tagged images as a tar file that is both an OCI layout and input for `docker load`.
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
