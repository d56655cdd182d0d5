//! Why an operation on LVM or a file system failed.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use hive_inventory::volumes::Cause;
use hive_volumes::growth;

use crate::volumes::executor;

pub(super) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Executor(#[from] executor::Error),
    #[error(transparent)]
    Growth(#[from] growth::Unconfirmed),
    #[error("{action} {}: {cause}", .path.display())]
    Io {
        action: String,
        path: PathBuf,
        cause: String,
    },
    /// LVM's report cannot be parsed.
    #[error("{0}")]
    Listing(String),
    #[error(
        "the thin pool {0} is not active, so no replica on this host is up; `lvchange \
         --activate y {0}` shows why. If its check fails, replace the disk with a blank \
         one to resync from the peers: DRBD cannot detect blocks lost in a pool repair"
    )]
    PoolInactive(String),
    #[error("{cause}\nthe file system needs manual repair: `e2fsck {device}` on this host")]
    Check { device: String, cause: String },
    /// A failed check or mount whose error code means corruption.
    #[error("{}", Cause::FileSystemDamaged.message(&.0.to_string()))]
    Damaged(Box<Self>),
    #[error("{path} is still in use; see `fuser --mount {path}`", path = .0.display())]
    Busy(PathBuf),
    #[error(
        "/dev/drbd{minor} is mounted at {path}, where {device} belongs; unmount it with `umount {path}`",
        path = .at.display()
    )]
    WrongDevice {
        minor: u32,
        device: String,
        at: PathBuf,
    },
    #[error("the thin pool has too little free space for one")]
    NoSpaceForSnapshot,
    #[error("the kernel does not report the size of {0}")]
    NoDeviceSize(String),
    #[error("the end of the file system on {device} is not known: {output}")]
    NoFileSystemSize { device: String, output: String },
}

impl Error {
    pub(in crate::volumes) fn io(action: &str, path: &Path, cause: impl Display) -> Self {
        Self::Io {
            action: action.to_owned(),
            path: path.to_owned(),
            cause: cause.to_string(),
        }
    }
}

/// The result of removing a path that need not exist.
pub(in crate::volumes) fn removed(path: &Path, result: std::io::Result<()>) -> Result<()> {
    match result {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => Err(Error::io("removing", path, e)),
        _ => Ok(()),
    }
}
