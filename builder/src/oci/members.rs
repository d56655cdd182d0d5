//! The files of an image archive or directory.
//!
//! An archive is unpacked into numbered files. Its directories, modes and links never reach the disk, so any
//! user can remove the result.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};

const MAX_MEMBERS: usize = 20_000;
/// The deepest member of any format is `blobs/sha256/HEX`.
const MAX_DEPTH: usize = 4;
/// The tar crate reads long names and extended headers into memory.
const MAX_HEADER_BYTES: u64 = 1 << 16;
const MAX_LINKS: usize = 8;
pub const EXPECTED: &str = "expected an OCI layout or the output of `docker save`";

pub enum Member {
    File(PathBuf),
    Link(String),
}

pub enum Members {
    Directory(PathBuf),
    Unpacked(BTreeMap<String, Member>),
}

impl Members {
    pub fn open(source: &Path, scratch: &Path) -> Result<Self> {
        match source.is_dir() {
            true => Ok(Self::Directory(fs::canonicalize(source)?)),
            false => unpack(decompressed(source)?, scratch).map(Self::Unpacked),
        }
    }

    /// The file with a member's content. Docker stores repeated layers as symbolic links.
    pub fn find(&self, name: &str) -> Result<Option<PathBuf>> {
        let outside = || anyhow!("{name:?} is not a file inside the archive");
        match self {
            Self::Directory(dir) => match fs::canonicalize(dir.join(name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                Err(error) => Err(error).with_context(|| format!("finding {name:?}")),
                Ok(path) if path.starts_with(dir) && path.is_file() => Ok(Some(path)),
                Ok(_) => Err(outside()),
            },
            Self::Unpacked(members) => {
                let mut current = name;
                for _ in 0..MAX_LINKS {
                    match members.get(&normalize(current).ok_or_else(outside)?) {
                        None => return Ok(None),
                        Some(Member::File(path)) => return Ok(Some(path.clone())),
                        Some(Member::Link(target)) => current = target,
                    }
                }
                Err(outside())
            }
        }
    }

    pub fn require(&self, name: &str) -> Result<PathBuf> {
        self.find(name)?
            .with_context(|| format!("the archive lacks {name:?}; save the image again"))
    }
}

/// `None` if the name leaves the archive.
fn normalize(name: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in name.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()?),
            part => parts.push(part),
        }
    }
    Some(parts.join("/"))
}

pub fn decompressed(path: &Path) -> Result<Box<dyn Read>> {
    decompress(File::open(path)?)
}

/// Recognizes the compression by its first bytes.
pub fn decompress(input: impl Read + 'static) -> Result<Box<dyn Read>> {
    let mut file = BufReader::with_capacity(1 << 18, input);
    Ok(match file.fill_buf()? {
        [0x1f, 0x8b, ..] => Box::new(flate2::bufread::MultiGzDecoder::new(file)),
        // pzstd starts with a skippable frame.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            Box::new(zstd::Decoder::with_buffer(file)?)
        }
        [0xfd, b'7', b'z', b'X', b'Z', ..] => {
            Box::new(liblzma::bufread::XzDecoder::new_multi_decoder(file))
        }
        [b'B', b'Z', b'h', b'1'..=b'9', b'1', b'A', b'Y', ..] => {
            bail!(
                "it is compressed with bzip2, which hive does not read; run `bunzip2` on it first"
            )
        }
        [0xff, 0xfe, ..] => bail!(
            "it is UTF-16 text, not a tar archive; PowerShell's `>` damages archives, so use `docker save -o FILE`"
        ),
        _ => Box::new(file),
    })
}

/// Ends the stream when a budget of bytes is used up.
struct Metered<'a>(Box<dyn Read>, &'a Cell<u64>);

impl Read for Metered<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = (&mut self.0).take(self.1.get()).read(buffer)?;
        self.1.set(self.1.get() - count as u64);
        Ok(count)
    }
}

fn unpack(stream: Box<dyn Read>, scratch: &Path) -> Result<BTreeMap<String, Member>> {
    const DAMAGED: &str = "the archive is truncated or damaged; copy or save it again";
    let budget = Cell::new(MAX_HEADER_BYTES);
    let mut members = BTreeMap::new();
    for (number, entry) in tar::Archive::new(Metered(stream, &budget))
        .entries()?
        .enumerate()
    {
        ensure!(
            number < MAX_MEMBERS,
            "it exceeds the limit of {MAX_MEMBERS} members; {EXPECTED}"
        );
        // The tar crate's messages quote raw bytes.
        let mut entry = entry.map_err(|error| match number {
            _ if error.raw_os_error().is_some() => error.into(),
            _ if budget.get() == 0 => {
                anyhow!("a tar header exceeds the limit of 64 KiB; {EXPECTED}")
            }
            0 => anyhow!("it is not a tar archive; write one with `docker save -o FILE`"),
            _ => anyhow!(DAMAGED),
        })?;
        let name = normalize(&String::from_utf8_lossy(&entry.path_bytes())).unwrap_or_default();
        ensure!(
            name.split('/').count() <= MAX_DEPTH,
            "{:?} exceeds the limit of {MAX_DEPTH} directory levels; {EXPECTED}, not of `docker export`",
            format!("{name:.100}")
        );
        let kind = entry.header().entry_type();
        if kind.is_file() || kind.is_contiguous() {
            budget.set(u64::MAX);
            let path = scratch.join(number.to_string());
            let mut file = io::BufWriter::with_capacity(1 << 18, File::create(&path)?);
            let size =
                io::copy(&mut entry, &mut file).with_context(|| format!("unpacking {name:?}"))?;
            file.into_inner().map_err(io::IntoInnerError::into_error)?;
            ensure!(size == entry.size(), DAMAGED);
            members.insert(name, Member::File(path));
        } else if let Some(target) = entry.link_name_bytes() {
            let base = if kind.is_symlink() {
                format!("{name}/../")
            } else {
                String::new()
            };
            members.insert(name, Member::Link(base + &String::from_utf8_lossy(&target)));
        }
        budget.set(MAX_HEADER_BYTES);
    }
    Ok(members)
}
