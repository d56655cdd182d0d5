//! The agent's listeners.

use std::io::{self, ErrorKind, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use hive_snapshots::instant;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::runtime::{Builder, Handle};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::exporter::Exporter;
use super::{Call, METRICS_PORT, PORT, PROTOCOL, may_control, tls};
use crate::backup::saving::session;
use crate::backup::saving::snapshot::Snapshots;
use crate::backup::storage::incremental::gateway;
use crate::error::{Context as _, Result, fail, log};
use crate::host::{DOCKER_SOCKET, Host};
use crate::report::{self, Report};

const MAX_CONNECTIONS: usize = 128;
/// The largest calls have the definitions of a stack.
const MAX_CALL_BYTES: u64 = 2 << 20;
const BUFFER_BYTES: usize = 64 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// A stalled client must not hold a snapshot forever.
const WRITE_TIMEOUT: Duration = Duration::from_secs(600);
const READ_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_secs(2);

pub fn serve(host: Host) -> Result {
    let acceptor = TlsAcceptor::from(tls::server(&host)?);
    let host = Arc::new(host);
    super::operations::start_background(&host);
    Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(async {
            let calls = bind(&host, PORT).await?;
            let scrapes = bind(&host, METRICS_PORT).await?;
            let exporter = Arc::new(Exporter::new(host.clone()));
            exporter.open_firewall().unwrap_or_else(log);
            tokio::join!(
                super::docker_api::serve(host.clone()),
                accept(calls, |socket| connection(
                    host.clone(),
                    acceptor.clone(),
                    socket
                )),
                accept(scrapes, |socket| exporter.clone().connection(socket)),
            );
            Ok(())
        })
}

/// Listens on the private address, waiting until the host has it.
async fn bind(host: &Host, port: u16) -> Result<TcpListener> {
    loop {
        match TcpListener::bind((host.me.address, port)).await {
            Err(error) if error.kind() == ErrorKind::AddrNotAvailable => sleep(RETRY).await,
            bound => return bound.context(format_args!("listening on port {port}")),
        }
    }
}

pub(super) async fn accept<F: Future<Output = Result> + Send + 'static>(
    listener: TcpListener,
    handle: impl Fn(TcpStream) -> F,
) {
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    while let Ok(permit) = permits.clone().acquire_owned().await {
        let Ok((socket, client)) = listener.accept().await else {
            sleep(RETRY).await;
            continue;
        };
        let handled = handle(socket);
        tokio::spawn(async move {
            handled.await.context(client).unwrap_or_else(log);
            drop(permit);
        });
    }
}

async fn connection(host: Arc<Host>, acceptor: TlsAcceptor, socket: TcpStream) -> Result {
    socket.set_nodelay(true)?;
    rustix::net::sockopt::set_socket_keepalive(&socket, true).context("enabling keepalive")?;
    let mut stream = timeout(REQUEST_TIMEOUT, acceptor.accept(socket))
        .await
        .context("TLS handshake")??;
    let (socket, session) = stream.get_ref();
    let caller = tls::caller(&host, session, socket.peer_addr()?.ip())?.clone();
    let (mut call, mut start) = (None, Vec::with_capacity(BUFFER_BYTES));
    if stream.get_ref().1.alpn_protocol() == Some(PROTOCOL) {
        let (mut reader, mut line) = (
            BufReader::new((&mut stream).take(MAX_CALL_BYTES)),
            String::new(),
        );
        timeout(REQUEST_TIMEOUT, reader.read_line(&mut line))
            .await
            .context("reading the call")??;
        call = Some(serde_json::from_str(&line)?);
    } else {
        let limit = if may_control(&caller) {
            WRITE_TIMEOUT
        } else {
            REQUEST_TIMEOUT
        };
        // Go's HTTP client opens connections that it then does not need.
        let Ok(Ok(1..)) = timeout(limit, stream.read_buf(&mut start)).await else {
            return Ok(());
        };
    }
    // A gateway exists only for a host that is saving or restoring a volume.
    let is_restic = gateway::is_request(&start);
    if !matches!(call, Some(Call::Report)) && !is_restic && !may_control(&caller) {
        fail!(
            "refused: {} is neither a manager nor the repository host",
            caller.host
        );
    }
    let Some(call) = call else {
        let path = match is_restic {
            true => gateway::socket(&host, &caller),
            false => host.path(DOCKER_SOCKET),
        };
        let mut server = UnixStream::connect(&path).await.context(path.display())?;
        server.write_all(&start).await?;
        // The Docker client routinely exits without closing its TLS session.
        drop(
            tokio::io::copy_bidirectional_with_sizes(
                &mut stream,
                &mut server,
                BUFFER_BYTES,
                BUFFER_BYTES,
            )
            .await,
        );
        return Ok(());
    };
    let mut writer = BlockingStream(stream);
    let response = spawn_blocking(move || {
        let responded = respond(&host, &call, &mut writer);
        drop(block_on(writer.0.shutdown()));
        responded
    });
    response.await.context("responding")?
}

fn respond(host: &Host, call: &Call, out: &mut BlockingStream) -> Result {
    match call {
        Call::Report => Ok(writeln!(
            out,
            "{}",
            serde_json::to_string(&Report::local(host))?
        )?),
        Call::Operation(operation) => operation.serve(host, out),
        Call::Snapshot(volume) => Snapshots::serve_archive(host, volume, out),
        Call::Checkpoint(order) => Ok(instant::serve(
            &host.root,
            &report::volumes(host),
            order,
            out,
        )?),
        Call::Snapshots(volumes) => session::serve(host, volumes, out),
    }
}

struct BlockingStream(TlsStream<TcpStream>);

impl Read for BlockingStream {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        Handle::current().block_on(timeout(READ_TIMEOUT, self.0.read(bytes)))?
    }
}

impl Write for BlockingStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        block_on(self.0.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        block_on(self.0.flush())
    }
}

fn block_on<T>(write: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    Handle::current().block_on(timeout(WRITE_TIMEOUT, write))?
}
