//! The opt-in Docker API. dockerd could serve it, but it cannot refuse a replaced key or reload its CA.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use super::{server, tls};
use crate::error::{Context as _, Result, log};
use crate::host::{DOCKER_SOCKET, Host};

const PORT: u16 = 2376;
/// Written by `hive setup-hosts`. Older images apply it to dockerd; this one masks it in `system.control`.
const SWITCH: &str = "/etc/systemd/system/docker.service.d/40-api.conf";
const POLL: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_secs(30);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(20);

/// Listens whenever the API is enabled.
pub async fn serve(host: Arc<Host>) {
    let until = async |is_enabled: bool| {
        while host.path(SWITCH).exists() != is_enabled {
            sleep(POLL).await;
        }
    };
    loop {
        until(true).await;
        tokio::select! {
            () = until(false) => {}
            Err(error) = listen(&host) => {
                log(error);
                sleep(RETRY).await;
            }
        }
    }
}

async fn listen(host: &Arc<Host>) -> Result {
    let acceptor = TlsAcceptor::from(Arc::new(tls::mutual(host, rustls::ALL_VERSIONS)?));
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await;
    let listener = listener.context(format_args!("listening on port {PORT}"))?;
    server::accept(listener, |socket| {
        connection(host.clone(), acceptor.clone(), socket)
    })
    .await;
    Ok(())
}

async fn connection(host: Arc<Host>, acceptor: TlsAcceptor, socket: TcpStream) -> Result {
    socket.set_nodelay(true)?;
    rustix::net::sockopt::set_socket_keepalive(&socket, true).context("enabling keepalive")?;
    let handshake = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(socket)).await;
    let mut stream = handshake.context("TLS handshake")??;
    if tls::is_host_certificate(stream.get_ref().1)? {
        tls::owner(&host, stream.get_ref().1)?;
    }
    let docker = UnixStream::connect(host.path(DOCKER_SOCKET)).await;
    // Clients routinely exit without closing their TLS session.
    drop(tokio::io::copy_bidirectional(&mut stream, &mut docker.context(DOCKER_SOCKET)?).await);
    Ok(())
}
