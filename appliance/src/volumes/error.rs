//! The errors of operations that span records, DRBD and storage.

use std::io;
use std::path::PathBuf;

use hive_volumes::{VolumeName, lease};

use super::{drbd, records, storage};

pub(super) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Records(#[from] records::Error),
    #[error(transparent)]
    Drbd(#[from] drbd::Error),
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The message of [`Engine`](crate::swarm::Engine).
    #[error("{0}")]
    Docker(String),
    #[error("volume {volume}: {refusal}")]
    Lease {
        volume: VolumeName,
        refusal: lease::Refusal,
    },
    #[error(
        "the replica of volume {volume} on {host} predates the host's removal and must be recreated first"
    )]
    FormerReplica { volume: VolumeName, host: String },
    #[error(
        "the disk of volume {volume} on {host} has failed, so its replica must be recreated first"
    )]
    DiskFailed { volume: VolumeName, host: String },
    #[error("it was interrupted, and is repeated in an hour")]
    VerifyInterrupted,
    #[error("it continues later, because {0}")]
    VerifyStopped(hive_volumes::verify::Stop),
    #[error("volume {volume} is not up on {host}")]
    Down { volume: VolumeName, host: String },
    #[error("volume {volume} is not in use on {host}")]
    NotPrimary { volume: VolumeName, host: String },
    #[error("{0} is not there")]
    NoBackingDevice(String),
    #[error("the swarm's record of volume {0} was changed by others; trying again")]
    Conflict(VolumeName),
    #[error("volume {0} is already formatted, or is being removed")]
    NotFormattable(VolumeName),
    #[error("another host took over creating the file system of volume {0}")]
    FormatTakenOver(VolumeName),
    #[error("writing {}: {source}", path.display())]
    Readiness { path: PathBuf, source: io::Error },
    #[error("this release does not support {0}")]
    Unsupported(String),
}

/// Reports, Docker's plugin protocol and the public functions carry only the message.
macro_rules! into_message {
    ($($error:ty),*) => {$(
        impl From<$error> for String {
            fn from(error: $error) -> Self {
                error.to_string()
            }
        }
    )*};
}
into_message!(Error, records::Error, drbd::Error, storage::Error);
