//! Atomic writes, JSON documents and directory listings.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;

use crate::error::{Context as _, Result};

pub const PARTIAL_SUFFIX: &str = ".partial";

/// A file that gets its name only when it is complete, and is removed otherwise.
pub struct Partial {
    pub file: File,
    pub path: PathBuf,
    destination: PathBuf,
}

impl Partial {
    pub fn create(destination: &Path, mode: u32) -> Result<Self> {
        let name = destination.file_name().unwrap_or_default().display();
        let path =
            destination.with_file_name(format!(".{name}.{}{PARTIAL_SUFFIX}", std::process::id()));
        remove(&path)?;
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(&path);
        Ok(Self {
            file: file.context(format_args!("creating {}", destination.display()))?,
            path,
            destination: destination.to_owned(),
        })
    }

    /// Writes in the background, so that [`Self::commit`] waits less and the services keep their page cache.
    pub fn start_writeback(&self) {
        // It is only advice; `commit` reports write errors.
        let _ = rustix::fs::fadvise(&self.file, 0, None, rustix::fs::Advice::DontNeed);
    }

    pub fn commit(self) -> io::Result<()> {
        self.file.sync_all()?;
        fs::rename(&self.path, &self.destination)?;
        File::open(self.destination.with_file_name("."))?.sync_all()
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        drop(fs::remove_file(&self.path));
    }
}

/// Replaces a file atomically and durably, creating its directory.
pub fn write(path: &Path, mode: u32, content: &[u8]) -> Result {
    let writing = format!("writing {}", path.display());
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory).context(&writing)?;
    }
    let mut partial = Partial::create(path, mode)?;
    partial.file.write_all(content).context(&writing)?;
    partial.commit().context(&writing)
}

/// Reads a text file that may be absent.
pub fn read(path: &Path) -> Result<Option<String>> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read
            .map(Some)
            .context(format_args!("reading {}", path.display())),
    }
}

/// Reads a JSON document that may be absent.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    let parsed = read(path)?.map(|text| serde_json::from_str(&text));
    parsed
        .transpose()
        .context(format_args!("reading {}", path.display()))
}

/// Removes a file that may be absent.
pub fn remove(path: &Path) -> Result {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.context(format_args!("removing {}", path.display())),
    }
}

/// Removes a directory that may be absent, with its content.
pub fn remove_directory(path: &Path) -> Result {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.context(format_args!("removing {}", path.display())),
    }
}

/// The sorted UTF-8 names in a directory that may be absent.
pub fn names(directory: &Path) -> Result<Vec<String>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.context(format_args!("listing {}", directory.display()))?,
    };
    let mut names: Vec<String> = entries
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .collect();
    names.sort();
    Ok(names)
}

/// Whether a name is a single path component.
pub fn is_plain_name(name: &str) -> bool {
    !matches!(name, "" | "." | "..") && !name.contains(|c: char| c == '/' || c.is_control())
}

/// The size and free space of a file system, in bytes.
pub struct Space {
    pub total: u64,
    pub free: u64,
}

pub fn space(path: &Path) -> io::Result<Space> {
    let stat = rustix::fs::statvfs(path)?;
    Ok(Space {
        // Like df(1), without the blocks that are reserved for root.
        total: (stat.f_blocks - stat.f_bfree + stat.f_bavail) * stat.f_frsize,
        free: stat.f_bavail * stat.f_frsize,
    })
}
