//! Reads and writes single entries of `/etc`.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};

/// Path prefixes that the host's daemons write at any time, or that belong to its identity.
const UNTRACKED: &[&str] = &[
    ".pwd.lock",
    "docker/key.json",
    "hive/tls",
    "issue.d/50-hive",
    "lvm/archive",
    "lvm/backup",
    "lvm/devices",
    "mtab",
];
/// `/etc` is kept in memory.
const MAX_MIB: u64 = 32;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    mode: u32,
    uid: u32,
    gid: u32,
    content: Content,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Content {
    Directory,
    /// Base64.
    File(String),
    Link(PathBuf),
}

impl Entry {
    /// A world-readable file with the owner of `like`.
    pub(crate) fn text(text: &str, like: &fs::Metadata) -> Self {
        Self {
            mode: 0o644,
            uid: like.uid(),
            gid: like.gid(),
            content: Content::File(BASE64_STANDARD.encode(text)),
        }
    }
}

/// Entries by relative path. A directory sorts before its content.
pub(crate) type Tree = BTreeMap<String, Entry>;

/// Maps a missing file to `None`.
pub(crate) fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        other => other.map(Some),
    }
}

/// The entry at `path`. Sockets, pipes and devices count as absent.
pub(crate) fn read(path: &Path) -> io::Result<Option<Entry>> {
    let Some(metadata) = optional(path.symlink_metadata())? else {
        return Ok(None);
    };
    let content = match metadata.file_type() {
        kind if kind.is_dir() => Content::Directory,
        kind if kind.is_symlink() => Content::Link(fs::read_link(path)?),
        kind if kind.is_file() => Content::File(BASE64_STANDARD.encode(fs::read(path)?)),
        _ => return Ok(None),
    };
    Ok(Some(Entry {
        mode: metadata.mode() & 0o7777,
        uid: metadata.uid(),
        gid: metadata.gid(),
        content,
    }))
}

pub(crate) fn scan(etc: &Path) -> io::Result<Tree> {
    let (mut tree, mut pending, mut bytes) = (Tree::new(), vec![String::new()], 0);
    while let Some(directory) = pending.pop() {
        for child in fs::read_dir(etc.join(&directory))? {
            let child = child?;
            let name = child.file_name().into_string();
            let name = name.map_err(|name| {
                io::Error::other(format!(
                    "the name {name:?} in /etc/{directory} is not UTF-8"
                ))
            })?;
            let name = format!("{directory}{name}");
            let is_volume = directory == "drbd.d/" && name.contains(".res");
            if is_volume || UNTRACKED.iter().any(|prefix| name.starts_with(prefix)) {
                continue;
            }
            bytes += optional(child.metadata())?.map_or(0, |metadata| metadata.len());
            if bytes > MAX_MIB << 20 {
                return Err(io::Error::other(format!(
                    "/etc exceeds {MAX_MIB} MiB at /etc/{name}; move large files to /var"
                )));
            }
            let Some(entry) = read(&child.path())? else {
                continue;
            };
            if entry.content == Content::Directory {
                pending.push(format!("{name}/"));
            }
            tree.insert(name, entry);
        }
    }
    Ok(tree)
}

/// Removes an entry. A directory with other content stays.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    let removed = match optional(path.symlink_metadata())? {
        Some(metadata) if metadata.is_dir() => fs::remove_dir(path),
        Some(_) => fs::remove_file(path),
        None => Ok(()),
    };
    match removed {
        Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => Ok(()),
        other => other,
    }
}

/// Replaces what is at `path`, without following a link there.
pub(crate) fn write(path: &Path, entry: &Entry) -> io::Result<()> {
    remove(path)?;
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    match &entry.content {
        Content::Directory => fs::create_dir_all(path)?,
        Content::Link(target) => symlink(target, path)?,
        Content::File(encoded) => {
            let content = BASE64_STANDARD.decode(encoded).map_err(io::Error::other)?;
            File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(path)?
                .write_all(&content)?;
        }
    }
    lchown(path, Some(entry.uid), Some(entry.gid))?;
    match entry.content {
        Content::Link(_) => Ok(()),
        _ => fs::set_permissions(path, Permissions::from_mode(entry.mode)),
    }
}
