//! Forwards this host's container logs to the repository host over TLS.
//!
//! Docker's own TLS transport connects when a container starts and blocks while it writes. Datagrams to the loopback
//! address do neither, so containers do not depend on the repository host.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use rustix::net::sockopt;
use rustls::crypto::ring::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::RELAY_PORT;
use crate::agent;
use crate::config::Logs;
use crate::error::{Context as _, Result, log};
use crate::host::{Host, TLS_AUTHORITY, TLS_CERTIFICATE, TLS_KEY};

/// Lines beyond this are dropped while the repository host is down.
const MAX_QUEUED_BYTES: usize = 16 << 20;
const SOCKET_BUFFER_BYTES: usize = 8 << 20;
const TIMEOUT: Duration = Duration::from_secs(20);
const RETRY: Duration = Duration::from_secs(3);

type Stream = StreamOwned<ClientConnection, TcpStream>;

pub fn serve(host: &Host) -> Result {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, RELAY_PORT)).context("the log relay")?;
    sockopt::set_socket_recv_buffer_size_force(&socket, SOCKET_BUFFER_BYTES).unwrap_or_else(log);
    let (queued, dropped) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let (sender, frames) = mpsc::channel::<Vec<u8>>();
    thread::scope(|scope| {
        scope.spawn(|| forward(host, frames, &queued, &dropped));
        let mut line = vec![0; 1 << 16];
        loop {
            let Ok(length) = socket.recv(&mut line) else {
                thread::sleep(RETRY);
                continue;
            };
            // Octet counting, RFC 5425.
            let frame = [format!("{length} ").as_bytes(), &line[..length]].concat();
            if length == 0 || queued.load(Relaxed) + frame.len() > MAX_QUEUED_BYTES {
                dropped.fetch_add(1, Relaxed);
            } else {
                queued.fetch_add(frame.len(), Relaxed);
                drop(sender.send(frame));
            }
        }
    })
}

fn forward(
    host: &Host,
    frames: mpsc::Receiver<Vec<u8>>,
    queued: &AtomicUsize,
    dropped: &AtomicUsize,
) {
    let mut connection: Option<Stream> = None;
    for frame in frames {
        let mut reported = false;
        while let Err(error) = send(host, &mut connection, &frame) {
            if !std::mem::replace(&mut reported, true) {
                log(format_args!("queueing container logs: {error}"));
            }
            thread::sleep(RETRY);
        }
        // Reported once the backlog is gone, rather than for every line.
        if queued.fetch_sub(frame.len(), Relaxed) == frame.len()
            && let count @ 1.. = dropped.swap(0, Relaxed)
        {
            log(format_args!("dropped {count} lines of container logs"));
        }
    }
}

fn send(host: &Host, connection: &mut Option<Stream>, frame: &[u8]) -> Result {
    let open = connection.take().and_then(still_open);
    let mut stream = open.map_or_else(|| connect(host), Ok)?;
    stream.write_all(frame)?;
    stream.flush()?;
    *connection = Some(stream);
    Ok(())
}

/// The first write to a connection that the receiver has closed succeeds, and its line would be lost.
fn still_open(mut stream: Stream) -> Option<Stream> {
    stream.sock.set_nonblocking(true).ok()?;
    let error = stream.read(&mut [0]).err()?;
    stream.sock.set_nonblocking(false).ok()?;
    (error.kind() == ErrorKind::WouldBlock).then_some(stream)
}

fn connect(host: &Host) -> Result<Stream> {
    let peer = host.repository()?;
    let port = agent::client::report(host, peer)?.log_port;
    let port = port.unwrap_or(Logs::default().port);
    let socket = TcpStream::connect_timeout(&(peer.address, port).into(), TIMEOUT)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.set_write_timeout(Some(TIMEOUT))?;
    sockopt::set_tcp_user_timeout(&socket, TIMEOUT.as_millis() as u32).context("TCP timeout")?;
    let certificates = |path| {
        CertificateDer::pem_file_iter(host.path(path))
            .and_then(Iterator::collect::<Result<Vec<_>, _>>)
            .context(path)
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(TLS_AUTHORITY)?);
    let chain = certificates(TLS_CERTIFICATE)?;
    let key = PrivateKeyDer::from_pem_file(host.path(TLS_KEY)).context(TLS_KEY)?;
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| {
            builder
                .with_root_certificates(roots)
                .with_client_auth_cert(chain, key)
        })
        .context("configuring TLS")?;
    let name = ServerName::try_from(peer.host.clone()).context("host name")?;
    let connection = ClientConnection::new(Arc::new(config), name).context("starting TLS")?;
    Ok(StreamOwned::new(connection, socket))
}
