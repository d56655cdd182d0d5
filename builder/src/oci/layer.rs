//! Writes reproducible layers: sorted entries, fixed times, numeric owners.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};
use tar::{Builder, EntryType, Header};

use super::blob::Hashing;
use super::{Blob, Digest};
use crate::chroot::Chroot;
use crate::recipe::{self, TreeFile};
use crate::tree::ground::{Ground, Place};
use crate::tree::unpack::{Owners, PackageFile, unpack};
use crate::tree::{configure, database, scrub};

/// The layer in a step's output.
pub const FILE: &str = "layer.tar.gz";
/// The layer's [`Summary`] in a step's output.
pub const SUMMARY: &str = "layer.json";
/// 2025-01-01, the `SOURCE_DATE_EPOCH` of package scripts.
const MTIME: u64 = 1_735_689_600;

/// Identifies a compressed layer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub digest: Digest,
    pub size: u64,
    /// Digest of the uncompressed archive.
    pub diff_id: Digest,
}

/// Installs packages into an empty tree and writes it as a layer. Runs in [`crate::namespace`].
#[derive(Debug, Serialize, Deserialize)]
pub struct LayerTask {
    pub packages: Vec<PackageFile>,
    pub scripts: Vec<(String, Vec<u8>)>,
    pub scratch: PathBuf,
    pub place: Place,
    pub out: PathBuf,
}

impl LayerTask {
    pub fn run(&self) -> Result<()> {
        let ground = Ground::prepare(&self.scratch, self.place)?;
        let root = ground.root();
        let unpacked = unpack(root, &self.packages, Owners::Keep, &|_| {})?;
        database::write(root, &unpacked)?;
        let chroot = Chroot::enter(root)?;
        configure::configure(&chroot, root, &unpacked, &|_| {})?;
        configure::addons(&chroot, root, &self.scripts)?;
        chroot.leave()?;
        scrub::scrub(root, &recipe::container_scrub())?;
        // These were hidden by tmpfs mounts while the package scripts ran.
        for dir in ["tmp", "run/lock"] {
            fs::create_dir_all(root.join(dir))?;
            fs::set_permissions(root.join(dir), fs::Permissions::from_mode(0o1777))?;
        }
        let summary = from_tree(root, &self.out.join(FILE))?;
        Ok(fs::write(
            self.out.join(SUMMARY),
            serde_json::to_vec(&summary)?,
        )?)
    }
}

/// The compression of a layer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Gzip,
    /// A quarter smaller and faster to unpack, but it needs Docker 23.
    Zstd,
}

impl Format {
    /// The best one that the Docker of a Debian suite can pull.
    pub fn for_suite(suite: &str) -> Self {
        if suite == "bookworm" {
            Self::Gzip
        } else {
            Self::Zstd
        }
    }

    pub fn media_type(self) -> &'static str {
        match self {
            Self::Gzip => "application/vnd.oci.image.layer.v1.tar+gzip",
            Self::Zstd => "application/vnd.oci.image.layer.v1.tar+zstd",
        }
    }

    pub fn compress(self, mut from: File, to: File) -> io::Result<()> {
        match self {
            Self::Gzip => {
                let mut gzip = encoder(to);
                io::copy(&mut from, &mut gzip)?;
                gzip.try_finish()
            }
            Self::Zstd => zstd::stream::copy_encode(from, to, 9),
        }
    }
}

fn encoder<W: Write>(out: W) -> GzEncoder<W> {
    GzEncoder::new(out, Compression::new(3))
}

/// Compresses what `fill` writes and returns the uncompressed digest.
pub fn compress(
    out: &mut dyn Write,
    fill: impl FnOnce(&mut dyn Write) -> Result<()>,
) -> Result<Digest> {
    let mut stream = Hashing::new(encoder(out));
    fill(&mut stream)?;
    let (gzip, diff_id) = stream.finish();
    gzip.finish()?;
    Ok(diff_id)
}

pub fn from_files(files: &[TreeFile]) -> Result<(Blob, Digest)> {
    let sorted: BTreeMap<_, _> = files.iter().map(|file| (&file.path, file)).collect();
    let mut bytes = Vec::new();
    let diff_id = compress(&mut bytes, |out| {
        let mut tar = Builder::new(out);
        for (path, file) in sorted {
            let mut header = header(file.mode, file.content.len() as u64);
            tar.append_data(&mut header, path, file.content.as_slice())?;
        }
        Ok(tar.finish()?)
    })?;
    Ok((Blob::from_bytes(&bytes), diff_id))
}

pub fn from_tree(root: &Path, out: &Path) -> Result<Summary> {
    let diff_id = compress(&mut File::create(out)?, |out| {
        let mut tar = Builder::new(out);
        append_directory(&mut tar, root, Path::new(""), &mut BTreeMap::new())?;
        Ok(tar.finish()?)
    })
    .context("writing the image layer")?;
    let Blob { digest, size, .. } = Blob::from_file(out)?;
    Ok(Summary {
        digest,
        size,
        diff_id,
    })
}

fn header(mode: u32, size: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(EntryType::Regular);
    header.set_mode(mode & 0o7777);
    header.set_size(size);
    header.set_mtime(MTIME);
    header.set_uid(0);
    header.set_gid(0);
    header
}

fn append_directory(
    tar: &mut Builder<&mut dyn Write>,
    root: &Path,
    dir: &Path,
    inodes: &mut BTreeMap<u64, PathBuf>,
) -> io::Result<()> {
    let mut entries = fs::read_dir(root.join(dir))?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_cached_key(fs::DirEntry::file_name);
    for entry in entries {
        let (name, path, meta) = (dir.join(entry.file_name()), entry.path(), entry.metadata()?);
        let mut header = header(meta.mode(), 0);
        header.set_uid(meta.uid().into());
        header.set_gid(meta.gid().into());
        if meta.is_dir() {
            header.set_entry_type(EntryType::Directory);
            tar.append_data(&mut header, &name, io::empty())?;
            append_directory(tar, root, &name, inodes)?;
        } else if meta.is_symlink() {
            header.set_entry_type(EntryType::Symlink);
            tar.append_link(&mut header, &name, fs::read_link(&path)?)?;
        } else if let Some(first) = inodes.get(&meta.ino()) {
            header.set_entry_type(EntryType::Link);
            tar.append_link(&mut header, &name, first)?;
        } else if meta.is_file() {
            let mut value = [0; 64];
            if let Ok(length) = rustix::fs::getxattr(&path, "security.capability", &mut value[..]) {
                tar.append_pax_extensions([(
                    "SCHILY.xattr.security.capability",
                    &value[..length],
                )])?;
            }
            header.set_size(meta.len());
            tar.append_data(&mut header, &name, File::open(&path)?)?;
            if meta.nlink() > 1 {
                inodes.insert(meta.ino(), name);
            }
        }
    }
    Ok(())
}
