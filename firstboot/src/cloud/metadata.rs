//! Requests to the instance metadata service.

use std::io::{self, Read, Write};
use std::net::{SocketAddrV4, TcpStream};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use hive_inventory::cloud::{GCE_SEED_KEY, Platform};

const TIMEOUT: Duration = Duration::from_secs(5);
/// Twice the largest value that any cloud stores.
const MAX_RESPONSE: u64 = 512 << 10;

/// The seed document. `None`: there is none, or the service is disabled. Errors are worth a retry.
pub(super) fn seed(platform: Platform, endpoint: SocketAddrV4) -> io::Result<Option<String>> {
    let text = match platform {
        Platform::Aws => {
            let headers = "X-aws-ec2-metadata-token-ttl-seconds: 60\r\nContent-Length: 0";
            let Some(token) = request(endpoint, "PUT /latest/api/token", headers)? else {
                return Ok(None);
            };
            request(
                endpoint,
                "GET /latest/user-data",
                &format!("X-aws-ec2-metadata-token: {}", token.trim()),
            )?
        }
        Platform::Gce => {
            let line = format!("GET /computeMetadata/v1/instance/attributes/{GCE_SEED_KEY}");
            request(endpoint, &line, "Metadata-Flavor: Google")?
        }
        Platform::Azure => {
            let line = "GET /metadata/instance/compute/userData?api-version=2021-01-01&format=text";
            // Missing user data is an empty response. 404 means that the service is not ready.
            let encoded = request(endpoint, line, "Metadata: true")?
                .ok_or_else(|| io::Error::other("the service does not know this VM yet"))?;
            let bytes = BASE64_STANDARD
                .decode(encoded.trim())
                .map_err(io::Error::other)?;
            String::from_utf8(bytes).ok()
        }
        Platform::Openstack => request(endpoint, "GET /openstack/latest/user_data", "Accept: */*")?,
    };
    Ok(text.filter(|text| is_seed(text)))
}

/// A script or cloud-config is meant for another system, and must not hide a seed on a disk.
pub(super) fn is_seed(user_data: &str) -> bool {
    user_data.trim_start().starts_with('{')
}

fn request(endpoint: SocketAddrV4, line: &str, headers: &str) -> io::Result<Option<String>> {
    request_with_body(endpoint, line, headers, "")
}

pub(super) fn request_with_body(
    endpoint: SocketAddrV4,
    line: &str,
    headers: &str,
    content: &str,
) -> io::Result<Option<String>> {
    let mut stream = TcpStream::connect_timeout(&endpoint.into(), TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    // HTTP/1.0 rules out chunked responses and persistent connections.
    stream.write_all(
        format!(
            "{line} HTTP/1.0\r\nHost: {}\r\n{headers}\r\n\r\n{content}",
            endpoint.ip()
        )
        .as_bytes(),
    )?;
    let mut response = Vec::new();
    stream.take(MAX_RESPONSE).read_to_end(&mut response)?;
    body(&response).map_err(|cause| io::Error::other(format!("{line}: {cause}")))
}

fn body(bytes: &[u8]) -> Result<Option<String>, String> {
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut response = httparse::Response::new(&mut headers);
    let Ok(httparse::Status::Complete(start)) = response.parse(bytes) else {
        return Err("invalid HTTP response".into());
    };
    let body = &bytes[start..];
    let is_truncated = response.headers.iter().any(|header| {
        header.name.eq_ignore_ascii_case("content-length")
            && header.value != body.len().to_string().as_bytes()
    });
    match response.code.unwrap_or_default() {
        200 if is_truncated => Err("truncated response".into()),
        200 => Ok(Some(String::from_utf8_lossy(body).into_owned())),
        403 | 404 => Ok(None),
        status => Err(format!("HTTP status {status}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_response_is_a_result() {
        assert_eq!(
            body(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}"),
            Ok(Some("{}".into()))
        );
        assert_eq!(body(b"HTTP/1.0 404 Not Found\r\n\r\nx"), Ok(None));
        assert_eq!(body(b"HTTP/1.0 403 Forbidden\r\n\r\n"), Ok(None));
        for bytes in [
            "",
            "HTTP/1.1 200 OK\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n{}",
            "HTTP/1.1 401 X\r\n\r\n",
            "HTTP/1.1 503 X\r\n\r\n",
        ] {
            assert!(body(bytes.as_bytes()).is_err(), "{bytes}");
        }
    }
}
