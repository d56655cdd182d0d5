//! A file whose `flock` ends when its owner drops it.

use std::fs::File;
use std::io;
use std::ops::Deref;
use std::path::Path;

/// A file or directory that is locked with the methods of [`File`], and unlocked on drop.
///
/// Closing a file does not always unlock it. A process that another thread is spawning has a copy of every descriptor
/// until its `exec`, and meanwhile `try_lock` would report an operation that has already finished.
#[derive(Debug)]
pub struct LockFile(File);

impl LockFile {
    /// Creates or truncates the file, without locking it.
    pub fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        File::create(path).map(Self)
    }

    /// Opens an existing file or directory, without locking it.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        File::open(path).map(Self)
    }
}

impl Deref for LockFile {
    type Target = File;

    fn deref(&self) -> &File {
        &self.0
    }
}

impl Drop for LockFile {
    fn drop(&mut self) {
        // If this fails, the lock still ends with its last descriptor.
        drop(self.0.unlock());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_owner_releases_the_lock_even_if_its_descriptor_was_copied() {
        let path = std::env::temp_dir().join(format!("hive-lock-file-{}", std::process::id()));
        let is_locked = || LockFile::open(&path).unwrap().try_lock().is_err();
        let owner = LockFile::create(&path).unwrap();
        owner.lock().unwrap();
        let _inherited = owner.try_clone().unwrap();
        // The first check has dropped its file before the second.
        assert_eq!([is_locked(), is_locked()], [true, true]);
        drop(owner);
        assert!(!is_locked());
        std::fs::remove_file(path).unwrap();
    }
}
