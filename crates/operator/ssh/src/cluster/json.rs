//! Questions to an engine whose answers have to be whole. The library loses what it does not know, and health checks, which it
//! reads under another name than docker writes.

use std::path::Path;
use std::time::Duration;

use bollard::errors::Error;
use hive_system::docker_http;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::timeout;

/// How long one question to the engine may take.
const PATIENCE: Duration = Duration::from_secs(60);

/// Asks the engine at `socket`: `GET /services/web`.
pub async fn ask(socket: &Path, question: &str, body: &str) -> Result<Value, Error> {
    let question = docker_http::request(question, body);
    let exchange = async {
        let mut stream = UnixStream::connect(socket).await?;
        stream.write_all(question.as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok::<_, Error>(answer)
    };
    let answer = timeout(PATIENCE, exchange).await;
    let answer = answer.map_err(|_| Error::RequestTimeoutError)??;
    let (status, _, body) = docker_http::parse(&answer).unwrap_or_default();
    let read = serde_json::from_str::<Value>(body);
    match status {
        200..=299 => Ok(read?),
        status => Err(Error::DockerResponseServerError {
            status_code: status,
            message: match read.as_ref().map(|said| &said["message"]) {
                Ok(Value::String(message)) => message.clone(),
                _ => answer,
            },
        }),
    }
}
