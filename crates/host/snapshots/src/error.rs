//! Why an operation failed. Each message includes its causes.

use std::io;
use std::path::PathBuf;

/// The result of an operation of this crate.
pub type Result<T = (), E = Error> = std::result::Result<T, E>;

/// See the messages.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages document the variants")]
pub enum Error {
    #[error("this host has no volume {0:?}")]
    NoVolume(String),
    #[error("volume {0} has no replica on this host")]
    NoReplica(String),
    #[error("the replica of volume {volume} is not current: {states}")]
    NotCurrent { volume: String, states: String },
    #[error("{} cannot be frozen", .0.display())]
    NotFrozen(PathBuf),
    #[error(
        "{} was thawed before the snapshots were complete (the limit is {} s)", .0.display(), crate::freeze::MAX_SECONDS
    )]
    Thawed(PathBuf),
    #[error("a volume was mounted or unmounted meanwhile")]
    Remounted,
    #[error("waiting for {0}: {1}")]
    Barrier(String, io::Error),
    #[error("on {host}: {cause}")]
    Remote { host: String, cause: String },
    #[error("it has expired, or was removed because the thin pool was nearly full")]
    Expired,
    /// With the ways to end it.
    #[error("{0}")]
    Unfinished(String),
    #[error("another command has continued or ended this rollback; run the command again")]
    Superseded,
    #[error(transparent)]
    VolumeName(#[from] hive_volumes::NameError),
    #[error(transparent)]
    SnapshotName(#[from] hive_volumes::storage::InvalidSnapshotName),
    #[error(transparent)]
    Docker(#[from] hive_docker::Error),
    #[error(transparent)]
    Lvm(#[from] hive_system::lvm::LvmError),
    #[error(transparent)]
    Program(#[from] hive_system::Failure),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}
