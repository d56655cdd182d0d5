//! Copies the files of a site.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The start of a generated secret, which only the real stage's key decrypts.
const ENCRYPTED: &[u8; 12] = b"hive secret ";
/// State, history and provider credentials.
const OMITTED: [&str; 6] = [
    ".hive",
    ".git",
    ".vagrant",
    "gcp_credential.json",
    "clouds.yaml",
    "secure.yaml",
];

/// A site and its copy. All paths are canonical.
pub struct Transfer<'a> {
    pub from: &'a Path,
    pub to: &'a Path,
    pub excluded: &'a [PathBuf],
    /// Whether the copy gets the real stage's secrets.
    pub has_secrets: bool,
}

impl Transfer<'_> {
    /// Replaces the files of the copy, except its state, lock and generated secrets.
    pub fn run(&self) -> Result<()> {
        for entry in fs::read_dir(self.to)? {
            let entry = entry?;
            if ![".hive", "hive.lock", "secrets"]
                .iter()
                .any(|kept| entry.file_name() == *kept)
            {
                remove(&entry.path())?;
            }
        }
        self.directory(Path::new(""))
    }

    fn directory(&self, relative: &Path) -> Result<()> {
        fs::create_dir_all(self.to.join(relative))?;
        for entry in fs::read_dir(self.from.join(relative))? {
            let path = relative.join(entry?.file_name());
            if !OMITTED.iter().any(|name| path == Path::new(name)) {
                self.entry(&path)
                    .with_context(|| format!("copying {}", path.display()))?;
            }
        }
        Ok(())
    }

    fn entry(&self, relative: &Path) -> Result<()> {
        let (from, to) = (self.from.join(relative), self.to.join(relative));
        let real = fs::canonicalize(&from).ok();
        if real
            .as_ref()
            .is_some_and(|real| self.excluded.contains(real))
        {
            return Ok(());
        }
        // The copy writes its own secrets, so no link may lead from there to the real ones.
        let is_secret = relative.starts_with("secrets");
        if from.is_symlink()
            && !is_secret
            && let Some(target) = self.link_target(&from, real)?
        {
            remove(&to)?;
            symlink(target, to)?;
        } else if from.is_dir() {
            self.directory(relative)?;
        } else if from.is_file() && (self.has_secrets || !(is_secret && is_encrypted(&from)?)) {
            remove(&to)?;
            fs::copy(from, to)?;
        }
        Ok(())
    }

    /// The target of a link in the copy; `None` for a file outside the site, which is copied instead.
    fn link_target(&self, link: &Path, real: Option<PathBuf>) -> io::Result<Option<PathBuf>> {
        let written = fs::read_link(link)?;
        let Some(real) = real else {
            return Ok(Some(written));
        };
        Ok(match real.strip_prefix(self.from) {
            Ok(_) if written.is_relative() => Some(written),
            Ok(inside) => Some(self.to.join(inside)),
            Err(_) => real.is_dir().then_some(real),
        })
    }
}

fn is_encrypted(path: &Path) -> io::Result<bool> {
    let mut start = [0; ENCRYPTED.len()];
    Ok(File::open(path)?.read_exact(&mut start).is_ok() && start == *ENCRYPTED)
}

/// Removes a file, link or directory if it exists.
pub fn remove(path: &Path) -> Result<()> {
    let removed = if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    };
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other.with_context(|| format!("removing {}", path.display())),
    }
}
