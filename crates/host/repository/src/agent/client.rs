//! Calls to the agent of a host.

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use hive_docker::{Connection, Engine};
use hive_inventory::seed::Peer;
use hive_snapshots::instant::{self, Order};
use rustix::net::sockopt;
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use serde::de::DeserializeOwned;

use super::{Call, PORT, PROTOCOL, tls};
use crate::backup::saving::session::Reply;
use crate::error::{Context as _, Result, fail};
use crate::host::{DOCKER_SOCKET, Host};
use crate::report::Report;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Covers both Docker requests of a report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(20);
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);
/// A call to a host that has lost power fails after ten of these.
const KEEPALIVE: Duration = Duration::from_secs(3);
const MAX_RESPONSE_BYTES: u64 = 16 << 20;

type Tls = StreamOwned<ClientConnection, TcpStream>;
pub type Stream = BufReader<Tls>;

fn connect(host: &Host, peer: &Peer, protocol: Option<&[u8]>, timeout: Duration) -> Result<Tls> {
    let socket = TcpStream::connect_timeout(&(peer.address, PORT).into(), CONNECT_TIMEOUT)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(timeout))?;
    (sockopt::set_socket_keepalive(&socket, true))
        .and_then(|()| sockopt::set_tcp_keepidle(&socket, KEEPALIVE))
        .and_then(|()| sockopt::set_tcp_keepintvl(&socket, KEEPALIVE))
        .context("enabling keepalive")?;
    let name = ServerName::try_from(peer.host.clone()).context("host name")?;
    let connection =
        ClientConnection::new(tls::client(host, protocol)?, name).context("starting TLS")?;
    let mut stream = StreamOwned::new(connection, socket);
    while stream.conn.is_handshaking() {
        stream.conn.complete_io(&mut stream.sock)?;
    }
    tls::caller(host, &stream.conn, peer.address)?;
    Ok(stream)
}

struct Tunnel(Tls);

impl Read for Tunnel {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.read(bytes)
    }
}

impl Write for Tunnel {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Connection for Tunnel {
    fn set_read_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.0.sock.set_read_timeout(Some(timeout))
    }
}

/// The Docker Engine of a host.
pub fn engine(host: &Host, peer: &Peer) -> Engine {
    if *peer == host.me {
        return Engine::at(host.path(DOCKER_SOCKET));
    }
    let (host, peer) = (host.clone(), peer.clone());
    Engine::over(move || {
        let stream = connect(&host, &peer, None, REPORT_TIMEOUT).context(&peer.host);
        Ok(Box::new(Tunnel(stream.map_err(io::Error::other)?)))
    })
}

/// Returns the first line of the response, and the rest as a stream.
pub(super) fn call<T: DeserializeOwned>(
    host: &Host,
    peer: &Peer,
    call: &Call,
    timeout: Duration,
) -> Result<(T, Stream)> {
    let mut stream = connect(host, peer, Some(PROTOCOL), timeout)?;
    stream.write_all((serde_json::to_string(call)? + "\n").as_bytes())?;
    let (mut stream, mut line) = (BufReader::new(stream), String::new());
    match stream
        .by_ref()
        .take(MAX_RESPONSE_BYTES)
        .read_line(&mut line)
    {
        Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error.into()),
        Ok(0) | Err(_) => fail!("the agent closed the connection without a response"),
        Ok(_) => {}
    }
    Ok((serde_json::from_str(&line)?, stream))
}

pub fn report(host: &Host, peer: &Peer) -> Result<Report> {
    let response = call(host, peer, &Call::Report, REPORT_TIMEOUT);
    Ok(response
        .context(format_args!("querying hive-agent on {}", peer.host))?
        .0)
}

/// Fails unless this host and each of the named ones accept each other's keys.
pub fn check_peers(host: &Host, names: &[&str]) -> Result {
    names.iter().try_for_each(
        |name| match host.peers.iter().find(|peer| peer.host == *name) {
            Some(peer) => report(host, peer).map(drop),
            None => fail!("{name} is not in this host's seed"),
        },
    )
}

pub fn snapshots(host: &Host, peer: &Peer, volumes: &[&str]) -> Result<(Reply, Stream)> {
    let volumes = volumes.iter().map(|name| name.to_string()).collect();
    call(host, peer, &Call::Snapshots(volumes), SNAPSHOT_TIMEOUT)
        .context(format_args!("querying hive-agent on {}", peer.host))
}

pub fn checkpoint(host: &Host, peer: &Peer, order: Order) -> Result<Stream> {
    let response = call::<()>(host, peer, &Call::Checkpoint(order), instant::TIMEOUT);
    Ok(response
        .context(format_args!("querying hive-agent on {}", peer.host))?
        .1)
}

pub fn snapshot(host: &Host, peer: &Peer, volume: &str) -> Result<Stream> {
    let response = call::<Option<String>>(
        host,
        peer,
        &Call::Snapshot(volume.to_owned()),
        SNAPSHOT_TIMEOUT,
    );
    match response.context(format_args!("querying hive-agent on {}", peer.host))? {
        (None, stream) => Ok(stream),
        (Some(error), _) => fail!("creating a snapshot on {}: {error}", peer.host),
    }
}
