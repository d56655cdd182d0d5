//! Name lookups and HTTP requests. This program is static, so the container's `getent` resolves names for it.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hive_system::Program;
use http_body_util::{BodyExt as _, Limited};
use hyper::Request;
use hyper::header::HOST;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// A thousand certificates with their chains take a tenth of this.
const MAX_BODY: usize = 64 << 20;

/// The addresses of a name; none if it cannot be resolved.
pub(crate) fn resolve(name: &str) -> BTreeSet<IpAddr> {
    let getent = Program::new("getent").args(["ahosts", "--", name]);
    let output = getent.within(LOOKUP_TIMEOUT).text().unwrap_or_default();
    let address = |line: &str| line.split_whitespace().next()?.parse().ok();
    output.lines().filter_map(address).collect()
}

/// The status and the complete body of a response.
pub(crate) fn get(
    address: SocketAddr,
    host: &str,
    path: &str,
    timeout: Duration,
) -> io::Result<(u16, Vec<u8>)> {
    let exchange = async {
        let stream = TokioIo::new(TcpStream::connect(address).await?);
        let handshake = hyper::client::conn::http1::handshake(stream).await;
        let (mut sender, connection) = handshake.map_err(io::Error::other)?;
        tokio::spawn(connection);
        let request = Request::get(path).header(HOST, host).body(String::new());
        let response = sender.send_request(request.map_err(io::Error::other)?);
        let (head, body) = response.await.map_err(io::Error::other)?.into_parts();
        let body = Limited::new(body, MAX_BODY).collect().await;
        let body = body.map_err(io::Error::other)?.to_bytes();
        Ok((head.status.as_u16(), body.into()))
    };
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build()?;
    runtime.block_on(async { tokio::time::timeout(timeout, exchange).await? })
}
