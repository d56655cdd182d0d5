//! Why a command fails.

use std::fmt::Display;
use std::io;
use std::process::ExitStatus;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{0}: {1}")]
    Io(String, io::Error),
    /// Caddy's own message.
    #[error("{0}")]
    Rejected(String),
    #[error("Caddy has exited ({0})")]
    Exited(ExitStatus),
    #[error("Caddy has not started")]
    NotStarted,
    #[error("Caddy did not start with it, and keeps the previous one")]
    NotLoaded,
    #[error("Docker does not resolve {0}")]
    Unresolved(String),
    #[error("the issuer responds with status {0}")]
    Refused(u16),
}

impl Error {
    /// Adds what was being done to an error.
    pub fn io<E: Into<io::Error>>(action: impl Display) -> impl FnOnce(E) -> Self {
        move |error| Self::Io(action.to_string(), error.into())
    }
}

/// Logs the errors of a repeated step, but not the same one twice in a row.
#[derive(Default)]
pub(crate) struct Log(Option<String>);

impl Log {
    pub fn record(&mut self, step: &str, result: Result<()>) {
        let error = result.err().map(|error| error.to_string());
        if let Some(text) = error.as_ref().filter(|_| error != self.0) {
            eprintln!("{step}: {text}");
        }
        self.0 = error;
    }
}
