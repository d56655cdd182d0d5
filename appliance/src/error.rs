//! The errors of the subcommands. Released public functions return their text.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::peers::IdentityError;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("the seed {} can't be read: {source}", path.display())]
    UnreadableSeed { path: PathBuf, source: io::Error },
    #[error("the seed {} can't be used: {source}", path.display())]
    InvalidSeed {
        path: PathBuf,
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error(
        "the boot report {} can't be read ({source}): this system was not started by hive's initrd",
        path.display()
    )]
    MissingBootReport { path: PathBuf, source: io::Error },
    #[error("the boot report {} is invalid: {source}", path.display())]
    InvalidBootReport {
        path: PathBuf,
        source: serde_json::Error,
    },
    /// `action` is a verb such as "reading".
    #[error("{action} {}: {source}", path.display())]
    File {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("parsing `ip -json {object}`: {source}")]
    InvalidIpOutput {
        object: &'static str,
        source: serde_json::Error,
    },
    #[error("an MTU of {0} needs Docker 24 or later; use `suite: trixie` or `docker: docker-ce`")]
    MtuUnsupported(u32),
    #[error("cannot hand over services: no manager with quorum responds")]
    NoManager,
    #[error("services were still moving after {} s", .0.as_secs())]
    StillDraining(Duration),
    #[error("{}", .0.with_causes())]
    Disks(#[from] hive_disks::Error),
    #[error(transparent)]
    Wipe(hive_disks::WipeError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Program(#[from] hive_system::Failure),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Error {
    /// For `map_err` on an operation on a file.
    pub fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::File {
            action,
            path,
            source,
        }
    }
}

impl From<Error> for String {
    fn from(error: Error) -> Self {
        error.to_string()
    }
}
