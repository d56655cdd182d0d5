//! Errors and progress messages.

use std::fmt::Display;
use std::io::{self, Write as _};

/// The result of an operation of this crate.
pub type Result<T = (), E = Error> = std::result::Result<T, E>;

/// Why an operation failed. The message includes all causes.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The arguments are invalid.
    #[error("usage: {0}")]
    Usage(&'static str),
    /// The operation was refused or failed.
    #[error("{0}")]
    Failed(String),
    /// An external program failed.
    #[error(transparent)]
    Program(#[from] hive_system::Failure),
    /// A snapshot or a rollback failed.
    #[error(transparent)]
    Snapshot(#[from] hive_snapshots::Error),
    /// A request to Docker failed.
    #[error(transparent)]
    Docker(#[from] hive_docker::Error),
    /// Reading or writing failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A document is malformed.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}

/// Prefixes an error with the operation that failed.
pub(crate) trait Context<T> {
    fn context(self, operation: impl Display) -> Result<T>;
}

impl<T, E: Display> Context<T> for Result<T, E> {
    fn context(self, operation: impl Display) -> Result<T> {
        self.map_err(|error| Error::Failed(format!("{operation}: {error}")))
    }
}

macro_rules! fail {
    ($($message:tt)*) => { return Err($crate::Error::Failed(format!($($message)*))) };
}
pub(crate) use fail;

/// Prints to standard error. Unlike `eprintln!`, it lets a restore continue after ssh has disconnected.
pub(crate) fn log(message: impl Display) {
    drop(writeln!(io::stderr(), "{message}"));
}
