//! Keeps `.hive`, which holds private keys and generated passwords, out of Git.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The nearest directory named `.hive` that is or contains `path`.
pub fn private_root(path: &Path) -> Option<&Path> {
    path.ancestors()
        .find(|ancestor| ancestor.ends_with(".hive"))
}

/// Gives `directory` a `.gitignore` that covers all of it, unless it has one. Returns the path if it was written.
pub fn ignore_all(directory: &Path) -> io::Result<Option<PathBuf>> {
    let path = directory.join(".gitignore");
    // An empty file is what an interrupted run leaves.
    if path.metadata().is_ok_and(|file| file.len() > 0) {
        return Ok(None);
    }
    File::create(&path)?.write_all(b"*\n")?;
    Ok(Some(path))
}
