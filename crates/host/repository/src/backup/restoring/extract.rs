//! One file or directory from the backup of a volume or a directory.

use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use hive_system::Program;

use super::download::Stored;
use crate::backup::shell::stream::{END_MARKER, copy_until};
use crate::backup::shell::{Shell, tools};
use crate::backup::storage::scratch::Scratch;
use crate::backup::storage::store::Store;
use crate::error::{Context as _, Result, fail};
use crate::files::{self, PARTIAL_SUFFIX};
use crate::host::Host;

/// A path below the top directory of a backup.
pub struct Member {
    /// Empty, or starting with a slash.
    pub parent: String,
    pub name: String,
}

impl Member {
    fn parse(path: &str) -> Result<Self> {
        let mut parts = Vec::from_iter(path.split('/').filter(|part| !["", "."].contains(part)));
        match parts.pop() {
            Some(name) if name != ".." && !parts.contains(&"..") => Ok(Self {
                parent: parts.iter().map(|part| format!("/{part}")).collect(),
                name: name.into(),
            }),
            _ => fail!("--path {path:?} is not below the top directory of the backup"),
        }
    }
}

/// Writes the member as a tar archive, followed by the end marker.
pub(crate) fn send(host: &Host, file: &str, path: &str, out: &mut impl Write) -> Result {
    let (store, member) = (Store::open(host)?, Member::parse(path)?);
    let (scratch, shell) = (Scratch::create(host)?, Shell::new(Program::new("env")));
    let top = scratch.path.display().to_string();
    let inside = format!(".{}/{}", member.parent, member.name);
    let missing = format!(
        "{file} has no {path}; write the path from the top of the volume, without its mount point"
    );
    if let Some(snapshot) = Stored::find(host, &store, file)? {
        snapshot.extract(&member, &scratch)?;
    } else {
        let archive = store.path(file)?.display().to_string();
        let measure = r#"tar -xzOf "$1" --no-wildcards -- "$2" 2>/dev/null | wc -c"#;
        let bytes = tools::text(&shell, measure, &[&archive, &inside])?;
        scratch.require_space(bytes.trim().parse().context("measuring the files")?)?;
        let extract = Program::new("tar").args(["--numeric-owner", "--no-wildcards", "-xzpf"]);
        let extract = extract.args([&archive, "-C", &top, "--", &inside]);
        extract.output().context(&missing)?;
    }
    if scratch.path.join(&inside).symlink_metadata().is_err() {
        fail!("{missing}");
    }
    let pack = r#"tar --numeric-owner --sparse -C "$1" -cf - "./$2""#;
    let args = [&*(top + &member.parent), &member.name];
    shell.stream(pack, &args, Stdio::null(), &mut |b| Ok(out.write_all(b)?))?;
    out.write_all(END_MARKER.as_bytes())?;
    Ok(out.flush()?)
}

/// Where [`receive_path`] saves `path`.
///
/// # Errors
/// The path names no file, or `directory` has one of that name.
pub fn destination(path: &str, directory: &Path) -> Result<PathBuf> {
    let destination = directory.join(Member::parse(path)?.name);
    if destination.symlink_metadata().is_ok() {
        fail!(
            "{} exists; choose another directory with -o",
            destination.display()
        );
    }
    Ok(destination)
}

/// Saves a file or directory that the repository host sends. Returns false if the host has failed, and said why.
///
/// # Errors
/// It cannot be written. Nothing is left in that case.
pub fn receive_path(input: &mut dyn Read, destination: &Path) -> Result<bool> {
    let name = destination.file_name().unwrap_or_default();
    let partial = destination.with_file_name(format!(".backup-path{PARTIAL_SUFFIX}"));
    files::remove_directory(&partial)?;
    fs::create_dir_all(&partial).context(partial.display())?;
    let mut receive = || -> Result<bool> {
        let archive = partial.join("archive");
        let mut file = fs::File::create(&archive)?;
        if !copy_until(input, END_MARKER, &mut |bytes| Ok(file.write_all(bytes)?))? {
            return Ok(false);
        }
        let content = partial.join("content");
        fs::create_dir(&content)?;
        let tar = Program::new("tar").args(["--numeric-owner", "-xf"]);
        tar.arg(archive).arg("-C").arg(&content).output()?;
        fs::rename(content.join(name), destination)?;
        Ok(true)
    };
    let outcome = receive().context(destination.display());
    files::remove_directory(&partial)?;
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_within_the_backup() {
        let member = Member::parse("/a//./b c/d/").unwrap();
        assert_eq!([member.parent, member.name], ["/a/b c", "d"]);
        for path in ["", "/", ".", "..", "a/..", "../a"] {
            assert!(Member::parse(path).is_err(), "{path}");
        }
    }
}
