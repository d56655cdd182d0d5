//! Keeps files with private keys or data out of Git.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use hive_context::output;
use hive_site::gitignore;
use hive_system::Program;

use crate::error::{CommandError, Result};

/// A file that may not exist yet, in a directory that does.
struct Target {
    directory: PathBuf,
    name: PathBuf,
}

impl Target {
    /// Follows symbolic links.
    fn of(path: &Path) -> Option<Self> {
        let path = path.canonicalize().or_else(|_| std::path::absolute(path));
        let path = path.ok()?;
        Some(Self {
            directory: path.parent()?.canonicalize().ok()?,
            name: Path::new(".").join(path.file_name()?),
        })
    }

    fn is_in_repository(&self) -> bool {
        (self.directory.ancestors()).any(|directory| directory.join(".git").exists())
    }

    /// The exit status of a Git command about the file; `None` if Git is missing.
    fn git(&self, arguments: &[&str]) -> Option<i32> {
        let git = Program::new("git").arg("-C").arg(&self.directory);
        match git.args(arguments).arg("--").arg(&self.name).output() {
            Ok(_) => Some(0),
            Err(hive_system::Failure::Failed { status, .. }) => status.code(),
            Err(_) => None,
        }
    }

    /// The line of a `.gitignore` in its directory that matches only this file.
    fn pattern(&self) -> Vec<u8> {
        let name = self.name.file_name().unwrap_or_default().as_bytes();
        let mut pattern = vec![b'/'];
        for byte in name {
            match byte {
                b'\\' | b'*' | b'?' | b'[' | b' ' => pattern.extend([b'\\', *byte]),
                // A line cannot have these.
                b'\n' | b'\r' => pattern.push(b'?'),
                _ => pattern.push(*byte),
            }
        }
        pattern
    }
}

/// Makes Git ignore a file that is about to get `content`, such as "private keys", if it is in a repository or in the
/// `site`, which may become one.
///
/// # Errors
/// Git tracks the file.
pub fn hide(site: &Path, path: &Path, content: &str) -> Result<()> {
    // Writing the file reports a missing directory.
    let Some(target) = Target::of(path) else {
        return Ok(());
    };
    if !target.is_in_repository() && !target.directory.starts_with(site.canonicalize()?) {
        return Ok(());
    }
    if target.git(&["--literal-pathspecs", "ls-files", "--error-unmatch"]) == Some(0) {
        let path = path.display();
        let error = anyhow!("Git tracks {path}, which would hold {content}; nothing was written");
        return Err(CommandError::from(error).hint(format!("run `git rm --cached {path}`")));
    }
    let (list, mut line) = (target.directory.join(".gitignore"), target.pattern());
    let text = fs::read(&list).unwrap_or_default();
    let is_ignored = match target.git(&["check-ignore", "--quiet"]) {
        Some(status @ (0 | 1)) => status == 0,
        _ => {
            gitignore::private_root(&target.directory).is_some()
                || text.split(|byte| *byte == b'\n').any(|other| other == line)
        }
    };
    if is_ignored {
        return Ok(());
    }
    if !text.is_empty() && !text.ends_with(b"\n") {
        line.insert(0, b'\n');
    }
    line.push(b'\n');
    let file = File::options().create(true).append(true).open(&list);
    file.and_then(|mut file| file.write_all(&line))
        .with_context(|| format!("adding {} to {}", path.display(), list.display()))?;
    output::say(&format!(
        "added {} to {}, because it holds {content}",
        path.display(),
        list.display()
    ));
    Ok(())
}

/// Refuses a directory for private keys whose files Git would add. It may hold the operator's own files too.
pub fn require_ignored(directory: &Path) -> Result<()> {
    let key = Target::of(&directory.join("seed-key.pk8")).filter(Target::is_in_repository);
    if key.is_none_or(|key| key.git(&["check-ignore", "--quiet"]) != Some(1)) {
        return Ok(());
    }
    let (shown, list) = (directory.display(), directory.join(".gitignore"));
    let error = anyhow!("Git would add the private keys in {shown}; no keys were created");
    Err(CommandError::from(error).hint(format!("run `echo '*' >> {}`", list.display())))
}

/// A private directory beside `path` for temporary files. Git ignores it, since a killed command leaves it behind.
pub fn scratch_beside(path: &Path) -> std::io::Result<tempfile::TempDir> {
    let scratch = tempfile::Builder::new()
        .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700))
        .tempdir_in(std::path::absolute(path)?.with_file_name("."))?;
    gitignore::ignore_all(scratch.path())?;
    Ok(scratch)
}
