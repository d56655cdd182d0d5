//! The stage's private folder `.hive/<stage>`: images, keys, machines, ssh files.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};

use anyhow::Context;
use hive_site::{StageName, gitignore};

use crate::error::Result;

/// The folder, made private to its owner.
#[derive(Debug, Clone)]
pub struct ContextFolder {
    dir: PathBuf,
    needs_rsa: bool,
    is_preview: bool,
    secrets: Option<PathBuf>,
}

impl ContextFolder {
    /// The folder of a stage, whether it is there or not.
    pub fn of(root: &Path, stage: StageName) -> Self {
        Self::at(root.join(".hive").join(stage.name()))
    }

    /// A folder in another place, whether it is there or not.
    pub fn at(dir: PathBuf) -> Self {
        Self {
            dir,
            needs_rsa: false,
            is_preview: false,
            secrets: None,
        }
    }

    /// Sets whether a CA that is generated here must have an RSA key.
    pub fn with_rsa(self, needs_rsa: bool) -> Self {
        Self { needs_rsa, ..self }
    }

    /// See [`Self::with_rsa`].
    pub fn needs_rsa(&self) -> bool {
        self.needs_rsa
    }

    /// Names the stage's committed secrets, which show whether it has keys on another machine.
    pub fn with_secrets(self, directory: PathBuf) -> Self {
        Self {
            secrets: Some(directory),
            ..self
        }
    }

    /// See [`Self::with_secrets`].
    pub fn secrets(&self) -> Option<&Path> {
        self.secrets.as_deref()
    }

    /// Keeps hosts' new certificates and their keys from being stored, so that a plan can compute a seed.
    pub fn for_preview(self) -> Self {
        Self {
            is_preview: true,
            ..self
        }
    }

    /// See [`Self::for_preview`].
    pub fn is_preview(&self) -> bool {
        self.is_preview
    }

    /// The same as [`Self::of`], made if need be and closed to others: keys lie in it.
    pub fn make(root: &Path, stage: StageName) -> Result<Self> {
        Self::of(root, stage).made()
    }

    /// This folder, made if need be and closed to others.
    pub fn made(self) -> Result<Self> {
        let dir = &self.dir;
        // A directory of another name that has files already may hold the operator's own.
        let is_new = fs::read_dir(dir)
            .ok()
            .is_none_or(|mut entries| entries.next().is_none());
        make_folder(dir)
            .and_then(
                |()| match is_new && gitignore::private_root(dir).is_none() {
                    true => ignore_in_git(dir),
                    false => Ok(()),
                },
            )
            .and_then(|()| fs::set_permissions(dir, fs::Permissions::from_mode(0o700)))
            .with_context(|| format!("creating the private directory {}", dir.display()))?;
        Ok(self)
    }

    /// Waits until no other command makes keys in it, and keeps others waiting while the result lives.
    ///
    /// # Errors
    /// The folder is not there, or its file system has no locks.
    pub fn lock(&self) -> Result<File> {
        let doing = || format!("locking the private directory {}", self.dir.display());
        let dir = File::open(&self.dir).with_context(doing)?;
        rustix::fs::flock(&dir, rustix::fs::FlockOperation::LockExclusive).with_context(doing)?;
        Ok(dir)
    }

    /// A path in it.
    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.dir.join(name)
    }

    /// Where images and the record of their bake lie.
    pub fn images(&self) -> PathBuf {
        self.path("images")
    }

    /// What concerns one host and stays when its disks are made anew.
    pub fn host(&self, short_name: &str) -> PathBuf {
        self.path("hosts").join(short_name)
    }

    /// The host as a virtual machine: disks, sockets, logs.
    pub fn machine(&self, short_name: &str) -> PathBuf {
        self.path("run").join(short_name)
    }

    /// Where seeds are written that nobody said a place for.
    pub fn seeds(&self) -> PathBuf {
        self.path("seeds")
    }

    /// If this file exists, virtual machines start with no route out.
    pub fn isolation_marker(&self) -> PathBuf {
        self.path("isolated")
    }

    /// The scaled clock of the stage's VMs. It does not exist if they run in real time.
    pub fn vm_clock(&self) -> PathBuf {
        self.path("clock.json")
    }

    /// The private network of the virtual machines.
    pub fn switch(&self) -> PathBuf {
        self.path("run").join("switch")
    }
}

/// Writes a file with these permissions, whatever the umask is, by one rename, so that nobody ever reads half of it.
pub fn write(path: &Path, mode: u32, content: &[u8]) -> Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}.new", std::process::id()));
    write_through(path, &path.with_file_name(name), mode, content)
}

/// The same through this file beside it, for those who hold a lock and so need one name only.
pub fn write_through(path: &Path, aside: &Path, mode: u32, content: &[u8]) -> Result<()> {
    let doing = || format!("writing {}", path.display());
    if let Some(parent) = path.parent() {
        make_folder(parent).with_context(doing)?;
    }
    // Left behind by a run that was killed, perhaps.
    drop(fs::remove_file(aside));
    let mut file = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(aside)
        .with_context(doing)?;
    // Keys are worth the wait: after a power cut a name must not lead to an empty file.
    file.set_permissions(fs::Permissions::from_mode(mode))
        .and_then(|()| file.write_all(content))
        .and_then(|()| file.sync_all())
        .with_context(doing)?;
    leave_to_owner(aside);
    fs::rename(aside, path).with_context(doing)?;
    Ok(())
}

/// Makes a folder with all that are missing above it, for the owner of what is there. If it is in
/// `.hive`, that directory gets a `.gitignore`.
pub fn make_folder(path: &Path) -> io::Result<()> {
    create_directories(path)?;
    gitignore::private_root(path).map_or(Ok(()), ignore_in_git)
}

fn ignore_in_git(directory: &Path) -> io::Result<()> {
    if let Some(path) = gitignore::ignore_all(directory)? {
        leave_to_owner(&path);
    }
    Ok(())
}

fn create_directories(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    if let Some(parent) = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
    {
        create_directories(parent)?;
    }
    match fs::create_dir(path) {
        Err(e) if e.kind() != io::ErrorKind::AlreadyExists => return Err(e),
        // Whatever else is there is not ours to give away.
        Err(_) => {}
        Ok(()) => leave_to_owner(path),
    }
    Ok(())
}

/// What root makes in somebody's site folder (`sudo hive seed … --device`) is theirs: they could not read it otherwise.
fn leave_to_owner(path: &Path) {
    let parent = path
        .parent()
        .filter(|_| rustix::process::geteuid().is_root());
    if let Some(folder) = parent.and_then(|parent| fs::metadata(parent).ok()) {
        // Some file systems know no owners.
        drop(lchown(path, Some(folder.uid()), Some(folder.gid())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_is_closed_to_others() {
        let dir = tempfile::tempdir().unwrap();
        let folder = ContextFolder::make(dir.path(), StageName::Staging).unwrap();
        let path = folder.path("key");
        write(&path, 0o600, b"secret").unwrap();
        write(&path, 0o600, b"other").unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(
            (mode(&dir.path().join(".hive/staging")), mode(&path)),
            (0o700, 0o600)
        );
        assert_eq!(fs::read(&path).unwrap(), b"other");
    }

    #[test]
    fn what_root_makes_in_a_folder_belongs_to_its_owner() {
        let dir = tempfile::tempdir().unwrap();
        if !rustix::process::geteuid().is_root() {
            hive_testkit::skip("only root can make what belongs to somebody else");
            return;
        }
        lchown(dir.path(), Some(1234), Some(1235)).unwrap();
        let path = dir.path().join("hosts/p-hive0/key");
        write(&path, 0o600, b"secret").unwrap();
        for path in [path.as_path(), path.parent().unwrap()] {
            let owner = fs::metadata(path).unwrap();
            assert_eq!(
                (owner.uid(), owner.gid()),
                (1234, 1235),
                "{}",
                path.display()
            );
        }
    }
}
