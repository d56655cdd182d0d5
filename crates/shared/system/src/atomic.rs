//! Replaces files so that a reader sees either the old or the new content.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// Whether the new content must survive a power failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// Return once the content and its name are on disk.
    Synced,
    /// Leave writing to the kernel.
    Buffered,
}

/// Writes `temporary` and renames it to `path`, creating their directory. Writers of one path must not overlap.
pub fn replace(
    path: &Path,
    temporary: &Path,
    mode: u32,
    content: &[u8],
    durability: Durability,
) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("/"));
    let is_new = !directory.exists();
    fs::create_dir_all(directory)?;
    // One that a crash left behind would keep its mode.
    match fs::remove_file(temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(temporary)?;
    file.write_all(content)?;
    if durability == Durability::Buffered {
        return fs::rename(temporary, path);
    }
    file.sync_all()?;
    drop(file);
    fs::rename(temporary, path)?;
    File::open(directory)?.sync_all()?;
    match directory.parent().filter(|_| is_new) {
        Some(parent) => File::open(parent)?.sync_all(),
        None => Ok(()),
    }
}
