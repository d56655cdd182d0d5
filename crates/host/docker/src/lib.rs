//! Blocking requests to Docker Engine. Objects stay JSON, so that an update keeps the fields that hive does not know.

mod service;

use std::fmt;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_system::docker_http;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub use service::Service;

const TIMEOUT: Duration = Duration::from_secs(30);

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The connection failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A document does not parse.
    #[error("invalid JSON: {0}")]
    Json(#[from] serde_json::Error),
    /// Docker's HTTP status and message.
    #[error("{1}")]
    Docker(u16, String),
    /// The request is not permitted or not possible.
    #[error("{0}")]
    Refused(String),
}

impl Error {
    /// Whether the request may succeed later or through another manager. A write may have been applied.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Io(_) | Self::Json(_) | Self::Docker(500.., _) => true,
            Self::Docker(_, message) => message.contains("out of sequence"),
            Self::Refused(_) => false,
        }
    }
}

/// The query that filters a list.
pub fn filter(key: &str, value: &str) -> String {
    // A host finds the label in a viewer's query without decoding it.
    const SET: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');
    let filters = json!({key: [value]}).to_string();
    format!("filters={}", utf8_percent_encode(&filters, SET))
}

/// The result of a request.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A connection to Docker Engine.
pub trait Connection: Read + Write + Send {
    /// Limits the wait for each read.
    fn set_read_timeout(&self, timeout: Duration) -> io::Result<()>;
}

impl Connection for UnixStream {
    fn set_read_timeout(&self, timeout: Duration) -> io::Result<()> {
        Self::set_read_timeout(self, Some(timeout))
    }
}

type Connect = dyn Fn() -> io::Result<Box<dyn Connection>> + Send + Sync;

/// A Docker Engine. Each request has a connection of its own.
#[derive(Clone)]
pub struct Engine(Arc<Connect>);

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Engine")
    }
}

/// A Docker config.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Config {
    /// Its ID.
    #[serde(rename = "ID")]
    pub id: String,
    /// An update must name it.
    pub version: Version,
    /// Its name, labels and data.
    pub spec: Value,
}

/// The Raft index of an object's last change.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Version {
    /// The index.
    pub index: u64,
}

impl Config {
    /// Its name.
    pub fn name(&self) -> &str {
        self.spec["Name"].as_str().unwrap_or_default()
    }

    /// Parses its data as JSON.
    pub fn data<T: DeserializeOwned>(&self) -> Result<T> {
        let data = STANDARD.decode(self.spec["Data"].as_str().unwrap_or_default());
        Ok(serde_json::from_slice(&data.unwrap_or_default())?)
    }
}

impl Engine {
    /// The engine behind a Unix socket.
    pub fn at(socket: PathBuf) -> Self {
        Self::over(move || Ok(Box::new(UnixStream::connect(&socket)?)))
    }

    /// The engine behind the connections of `connect`.
    pub fn over(
        connect: impl Fn() -> io::Result<Box<dyn Connection>> + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(connect))
    }

    /// Sends a request, such as `GET /info`. The response ends with the connection.
    pub fn send(&self, target: &str, body: &str) -> io::Result<Box<dyn Connection>> {
        self.send_with(target, "", body)
    }

    fn send_with(
        &self,
        target: &str,
        headers: &str,
        body: &str,
    ) -> io::Result<Box<dyn Connection>> {
        let request =
            docker_http::request(target, body).replacen("\r\n", &format!("\r\n{headers}"), 1);
        let mut stream = self.0()?;
        stream.write_all(request.as_bytes())?;
        stream.flush()?;
        Ok(stream)
    }

    /// Sends a request, and parses the response.
    pub fn call<T: DeserializeOwned>(&self, target: &str, body: &str) -> Result<T> {
        self.call_with(target, "", body)
    }

    /// Each line of `headers` ends with CRLF.
    pub fn call_with<T: DeserializeOwned>(
        &self,
        target: &str,
        headers: &str,
        body: &str,
    ) -> Result<T> {
        let (mut stream, mut response) = (self.send_with(target, headers, body)?, String::new());
        stream.set_read_timeout(TIMEOUT)?;
        stream.read_to_string(&mut response)?;
        let closed = || io::Error::other("Docker closed the connection");
        let (status, _, body) = docker_http::parse(&response).ok_or_else(closed)?;
        match status {
            200..300 if body.trim().is_empty() => Ok(serde_json::from_value(Value::Null)?),
            200..300 => Ok(serde_json::from_str(body)?),
            _ => {
                let error: Value = serde_json::from_str(body).unwrap_or_default();
                let message = error["message"].as_str().unwrap_or(body);
                Err(Error::Docker(status, message.trim().to_owned()))
            }
        }
    }

    /// The configs that have this label.
    pub fn configs(&self, label: &str) -> Result<Vec<Config>> {
        let configs: Option<_> =
            self.call(&format!("GET /configs?{}", filter("label", label)), "")?;
        Ok(configs.unwrap_or_default())
    }

    /// Returns false if the name is taken.
    pub fn create_config(&self, name: &str, label: &str, data: &impl Serialize) -> Result<bool> {
        let data = STANDARD.encode(serde_json::to_vec(data)?);
        let spec = json!({"Name": name, "Labels": {label: ""}, "Data": data});
        match self.call::<Value>("POST /configs/create", &spec.to_string()) {
            Err(Error::Docker(409, _)) => Ok(false),
            result => result.map(|_| true),
        }
    }

    /// Writes the labels of a config. Fails if it has changed since it was read.
    pub fn update_config(&self, config: &Config) -> Result<()> {
        let request = format!(
            "POST /configs/{}/update?version={}",
            config.id, config.version.index
        );
        self.call::<Value>(&request, &config.spec.to_string())
            .map(drop)
    }

    /// Returns false if it was already gone.
    pub fn remove_config(&self, config: &Config) -> Result<bool> {
        match self.call::<Value>(&format!("DELETE /configs/{}", config.id), "") {
            Err(Error::Docker(404, _)) => Ok(false),
            result => result.map(|_| true),
        }
    }
}
