//! HTTP/1.0 requests to Docker Engine. Their responses are not chunked and end with the connection, so they need no
//! asynchronous client.

use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

/// The text of a request. `target` is the method and the path: `GET /version`.
pub fn request(target: &str, json: &str) -> String {
    format!(
        "{target} HTTP/1.0\r\nHost: docker\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{json}",
        json.len()
    )
}

/// Sends a GET request and returns up to `limit` bytes of the response.
pub fn get(socket: &Path, path: &str, timeout: Duration, limit: u64) -> io::Result<String> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    stream.write_all(request(&format!("GET {path}"), "").as_bytes())?;
    let mut response = Vec::new();
    match stream.take(limit).read_to_end(&mut response) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Err(io::Error::new(
            io::ErrorKind::TimedOut,
            format!("no answer within {} s", timeout.as_secs()),
        )),
        Err(error) => Err(error),
        Ok(_) => Ok(String::from_utf8_lossy(&response).into_owned()),
    }
}

/// The status code, head and body of a response; `None` if it is not HTTP.
pub fn parse(response: &str) -> Option<(u16, &str, &str)> {
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut parsed = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(length) = parsed.parse(response.as_bytes()).ok()? else {
        return None;
    };
    let (head, body) = response.split_at(length);
    Some((parsed.code?, head.trim_end(), body))
}
