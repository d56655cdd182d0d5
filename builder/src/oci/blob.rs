//! Content addressed by its SHA-256.

use std::fmt;
use std::fs::File;
use std::io::{self, BufReader, Cursor, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

use crate::cache::{sha256_file, sha256_hex};

/// The largest manifest, configuration or index that is read into memory.
const MAX_DOCUMENT: u64 = 16 << 20;

/// A validated `sha256:HEX` digest. The hex part is safe to use as a file name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Digest(String);

impl Digest {
    /// Hashes bytes.
    pub fn of(bytes: &[u8]) -> Self {
        Self(format!("sha256:{}", sha256_hex(bytes)))
    }

    /// The digest with its algorithm.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The 64 hex digits.
    pub fn hex(&self) -> &str {
        &self.0["sha256:".len()..]
    }

    /// The blob's path in an OCI layout.
    pub fn path(&self) -> String {
        format!("blobs/sha256/{}", self.hex())
    }
}

impl TryFrom<String> for Digest {
    type Error = anyhow::Error;

    fn try_from(text: String) -> Result<Self> {
        let hex = text.strip_prefix("sha256:").unwrap_or_default();
        ensure!(
            hex.len() == 64 && hex.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')),
            "{text:?} is not `sha256:` followed by 64 lowercase hex digits"
        );
        Ok(Self(text))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A file or buffer with its expected digest and size.
#[derive(Debug, Clone)]
pub struct Blob {
    /// Digest of the content.
    pub digest: Digest,
    /// Size in bytes.
    pub size: u64,
    content: Content,
}

#[derive(Debug, Clone)]
enum Content {
    Memory(Arc<[u8]>),
    File(PathBuf),
}

impl Blob {
    /// Wraps bytes.
    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self {
            digest: Digest::of(bytes),
            size: bytes.len() as u64,
            content: Content::Memory(bytes.into()),
        }
    }

    /// Hashes a file.
    pub fn from_file(path: &Path) -> Result<Self> {
        let (hex, size) =
            sha256_file(path).with_context(|| format!("reading {}", path.display()))?;
        Ok(Self::at(path.into(), Digest(format!("sha256:{hex}")), size))
    }

    /// Refers to a file, which is verified when it is copied.
    pub fn at(path: PathBuf, digest: Digest, size: u64) -> Self {
        Self {
            digest,
            size,
            content: Content::File(path),
        }
    }

    /// Opens the content without verifying it.
    ///
    /// # Errors
    /// The file cannot be opened or has the wrong size.
    pub fn open(&self) -> Result<Box<dyn Read + Send>> {
        Ok(match &self.content {
            Content::Memory(bytes) => Box::new(Cursor::new(bytes.clone())),
            Content::File(path) => {
                let file = File::open(path).with_context(|| format!("opening {self}"))?;
                let size = file.metadata()?.len();
                ensure!(
                    size == self.size,
                    "{self} has {size} bytes instead of {}",
                    self.size
                );
                Box::new(file)
            }
        })
    }

    /// Streams the content to `out` and verifies it.
    pub fn copy_to(&self, out: &mut dyn Write) -> Result<()> {
        let (digest, _) = Self::copy_and_hash(&mut self.open()?, out)?;
        ensure!(
            digest == self.digest,
            "{self} is damaged: its digest is {digest}"
        );
        Ok(())
    }

    /// Reads and verifies a small document.
    pub fn bytes(&self) -> Result<Vec<u8>> {
        ensure!(
            self.size <= MAX_DOCUMENT,
            "{self} exceeds the 16 MiB limit for metadata"
        );
        let mut bytes = Vec::new();
        self.copy_to(&mut bytes)?;
        Ok(bytes)
    }

    /// Copies a stream and returns its digest and size.
    pub(crate) fn copy_and_hash(
        from: &mut dyn Read,
        out: &mut dyn Write,
    ) -> io::Result<(Digest, u64)> {
        let mut out = Hashing::new(out);
        let size = io::copy(&mut BufReader::with_capacity(1 << 18, from), &mut out)?;
        Ok((out.finish().1, size))
    }
}

impl fmt::Display for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.content {
            Content::Memory(_) => self.digest.fmt(f),
            Content::File(path) => path.display().fmt(f),
        }
    }
}

/// A writer that hashes what passes through it.
pub(super) struct Hashing<W>(W, ring::digest::Context);

impl<W> Hashing<W> {
    pub fn new(inner: W) -> Self {
        Self(inner, ring::digest::Context::new(&ring::digest::SHA256))
    }

    pub fn finish(self) -> (W, Digest) {
        (
            self.0,
            Digest(format!("sha256:{}", hex::encode(self.1.finish()))),
        )
    }
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.0.write(bytes)?;
        self.1.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
