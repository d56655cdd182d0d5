//! Requests to Docker Engine, each with a timeout.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bollard::{API_DEFAULT_VERSION, Docker};
use hive_system::docker_http;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

/// bollard's own timeout in seconds. It exceeds the time for which Docker waits for a leader.
const MAX_REQUEST_SECONDS: u64 = 120;
/// In bytes. A longer response does not parse.
const MAX_RESPONSE: u64 = 64 << 20;

/// Why a request failed. `doing` describes the request, as in "listing nodes".
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("Docker is not responding on {socket}: {cause}; see `systemctl status docker`")]
    Unreachable { socket: String, cause: String },
    #[error("Docker did not finish {doing} within {} s", .within.as_secs())]
    Timeout {
        doing: &'static str,
        within: Duration,
    },
    #[error("{doing}: Docker says: {message}")]
    Refused {
        doing: &'static str,
        status: u16,
        message: String,
    },
    /// The manager's clock is ahead, or was when it created the swarm.
    #[error(
        "the swarm's certificates are not valid until {date}, which is in the future according \
         to NTP. This host will join then, or sooner after `docker swarm ca --rotate` on a \
         manager whose clock is correct"
    )]
    NotYetValid { date: String },
    #[error("{doing}: Docker's answer can't be used: {what}")]
    InvalidResponse { doing: &'static str, what: String },
}

/// The engine behind a Unix socket.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    socket: PathBuf,
}

impl Client {
    pub fn new(socket: &Path) -> Self {
        Self {
            socket: socket.to_owned(),
        }
    }

    /// Returns bollard's handle, for streams and for several requests in a row.
    pub fn connect(&self) -> Result<Docker, Error> {
        let socket = self.socket.to_string_lossy();
        Docker::connect_with_unix(&socket, MAX_REQUEST_SECONDS, API_DEFAULT_VERSION)
            .map_err(|error| self.unreachable(&error))
    }

    /// Connects, and waits for the request that `send` makes.
    pub async fn request<T, F>(
        &self,
        doing: &'static str,
        within: Duration,
        send: impl FnOnce(Docker) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, bollard::errors::Error>>,
    {
        self.wait(doing, within, send(self.connect()?)).await
    }

    /// Waits for a request that was made with the result of [`Self::connect`].
    pub async fn wait<T>(
        &self,
        doing: &'static str,
        within: Duration,
        request: impl Future<Output = Result<T, bollard::errors::Error>>,
    ) -> Result<T, Error> {
        let response = timeout(within, request).await;
        let response = response.map_err(|_| Error::Timeout { doing, within })?;
        response.map_err(|error| self.classify(doing, error))
    }

    /// Converts an error of bollard.
    pub fn classify(&self, doing: &'static str, error: bollard::errors::Error) -> Error {
        use bollard::errors::Error::{DockerResponseServerError, JsonDataError, JsonSerdeError};
        match error {
            DockerResponseServerError {
                status_code,
                message,
            } => Error::Refused {
                doing,
                status: status_code,
                message,
            },
            JsonDataError { .. } | JsonSerdeError { .. } => Error::InvalidResponse {
                doing,
                what: error.to_string(),
            },
            error => self.unreachable(&error),
        }
    }

    /// Sends a GET request and blocks. For threads without a runtime, and for fields that bollard's types lack.
    pub fn get<T: DeserializeOwned>(
        &self,
        doing: &'static str,
        within: Duration,
        path: &str,
    ) -> Result<T, Error> {
        let response = docker_http::get(&self.socket, path, within, MAX_RESPONSE)
            .map_err(|error| self.unreachable(&error))?;
        let invalid = |what| Error::InvalidResponse { doing, what };
        match docker_http::parse(&response) {
            Some((200, _, body)) => {
                serde_json::from_str(body).map_err(|error| invalid(error.to_string()))
            }
            Some((status, _, body)) => Err(Error::Refused {
                doing,
                status,
                message: body.trim().to_owned(),
            }),
            None => Err(invalid("it is not HTTP".into())),
        }
    }

    fn unreachable(&self, cause: &dyn std::error::Error) -> Error {
        Error::Unreachable {
            socket: self.socket.display().to_string(),
            cause: cause.to_string(),
        }
    }
}
