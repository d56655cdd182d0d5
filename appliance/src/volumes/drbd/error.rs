//! Why DRBD cannot be observed or changed.

use hive_volumes::VolumeName;

use crate::volumes::executor;

pub(super) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("writing the metadata to a temporary file: {0}")]
    Dump(std::io::ErrorKind),
    #[error(transparent)]
    Executor(#[from] executor::Error),
    #[error(
        "DRBD's kernel module is not loaded, so this host has no mirrored volumes; `modprobe drbd` shows why"
    )]
    NoModule,
    #[error("/proc/drbd does not contain DRBD's version")]
    NoVersion,
    #[error(
        "volume {volume} is kept by DRBD {wanted}, and this host has DRBD {loaded}: its image was baked with another `drbd.module` than the others'"
    )]
    OtherModule {
        volume: VolumeName,
        wanted: &'static str,
        loaded: &'static str,
    },
    /// DRBD's status cannot be parsed.
    #[error("{0}")]
    Status(String),
    #[error(
        "the swarm has no config {config} with the secret of volume {volume}; `hive build-volumes` creates it"
    )]
    NoSecret { volume: VolumeName, config: String },
    /// The resource file cannot be rendered, read or written.
    #[error("{0}")]
    ResourceFile(String),
    #[error("{host} is not a member of volume {volume}")]
    NotMember { volume: VolumeName, host: String },
}
