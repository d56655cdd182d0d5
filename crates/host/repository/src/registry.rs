//! Serves the registry over TLS, and lets only the operator's login write.
//!
//! docker-registry checks the passwords, but gives all users the same rights. It listens on a private socket.

use std::fs::{File, TryLockError};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_system::Program;
use http_body_util::{Either, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{self, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use rustls::ServerConfig;
use rustls::crypto::ring::default_provider;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::agent::tls::certificates;
use crate::error::{Context as _, Result, fail, log};
use crate::files;
use crate::host::below;

const CONFIG: &str = "/etc/hive/registry.yml";
const CREDENTIALS: &str = "/run/credentials/hive-registry.service";
const DATA: &str = "/var/lib/docker-registry";
const SOCKET: &str = "/run/hive-registry/socket";
/// `:PORT`, from `port.env`. Older images pass it to docker-registry itself.
const ADDRESS_VARIABLE: &str = "REGISTRY_HTTP_ADDR";
const DEFAULT_PORT: u16 = 5000;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(200);
const WATCH: Duration = Duration::from_secs(2);
const DENIED: &str = r#"{"errors":[{"code":"DENIED","message":"this login may only pull"}]}"#;

struct Proxy {
    acceptor: TlsAcceptor,
    socket: PathBuf,
    data: PathBuf,
    /// The first user in htpasswd, with the colon that follows it.
    writer: String,
}

/// Excludes the garbage collection of `/usr/lib/hive/registry` during one request of a push, and records its end as the
/// modification time of the data directory.
struct PushLock(File);

impl PushLock {
    /// A client that finds a blob with `HEAD` does not upload it, so that counts too.
    fn is_needed(request: &Request<Incoming>) -> bool {
        request.headers().contains_key(header::AUTHORIZATION)
            && match *request.method() {
                Method::GET => false,
                Method::HEAD => request.uri().path().rsplit('/').nth(1) == Some("blobs"),
                _ => true,
            }
    }

    async fn acquire(data: &Path) -> io::Result<Self> {
        let directory = File::open(data)?;
        loop {
            match directory.try_lock_shared() {
                Ok(()) => return Ok(Self(directory)),
                Err(TryLockError::WouldBlock) => sleep(POLL).await,
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
    }
}

impl Drop for PushLock {
    fn drop(&mut self) {
        if let Err(error) = self.0.set_modified(SystemTime::now()) {
            log(format_args!("registry: touching {DATA}: {error}"));
        }
    }
}

/// Runs until docker-registry exits.
pub fn serve(root: &Path) -> Result {
    let credentials = below(root, CREDENTIALS);
    let chain = certificates(&credentials.join("certificate.pem"))?;
    let key =
        PrivateKeyDer::from_pem_file(credentials.join("key.pem")).context("reading key.pem")?;
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
        .context("configuring TLS")?;
    let htpasswd = files::read(&credentials.join("htpasswd"))?.unwrap_or_default();
    let Some((writer, _)) = htpasswd.split_once(':') else {
        fail!("the registry has no login; run `hive setup-hosts`");
    };
    let port = match std::env::var(ADDRESS_VARIABLE) {
        Ok(address) => address
            .trim_start_matches(':')
            .parse()
            .context(ADDRESS_VARIABLE)?,
        Err(_) => DEFAULT_PORT,
    };
    let proxy = Arc::new(Proxy {
        acceptor: TlsAcceptor::from(Arc::new(config)),
        socket: below(root, SOCKET),
        data: below(root, DATA),
        writer: format!("{writer}:"),
    });
    let program = Program::new("setpriv")
        .args(["--pdeathsig", "TERM", "docker-registry", "serve"])
        .arg(below(root, CONFIG));
    let child = program.command().env_remove(ADDRESS_VARIABLE).spawn();
    let child = child.map_err(|error| program.start_error(error))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async {
        tokio::select! {
            result = watch(child) => result,
            result = proxy.listen(port) => result,
        }
    })
}

async fn watch(mut registry: Child) -> Result {
    loop {
        if let Some(status) = registry.try_wait()? {
            fail!("docker-registry stopped ({status})");
        }
        sleep(WATCH).await;
    }
}

impl Proxy {
    async fn listen(self: Arc<Self>, port: u16) -> Result {
        // The CLI takes an open port for a registry that is ready.
        while UnixStream::connect(&self.socket).await.is_err() {
            sleep(POLL).await;
        }
        let listener = match TcpListener::bind((Ipv6Addr::UNSPECIFIED, port)).await {
            Err(_) => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await,
            bound => bound,
        };
        let listener = listener.context(format_args!("listening on port {port}"))?;
        loop {
            match listener.accept().await {
                Ok((socket, _)) => drop(tokio::spawn(self.clone().connection(socket))),
                Err(_) => sleep(POLL).await,
            }
        }
    }

    /// Errors are the client's to report.
    async fn connection(self: Arc<Self>, socket: TcpStream) -> Option<()> {
        socket.set_nodelay(true).ok()?;
        rustix::net::sockopt::set_socket_keepalive(&socket, true).ok()?;
        let stream = timeout(HANDSHAKE_TIMEOUT, self.acceptor.accept(socket))
            .await
            .ok()?
            .ok()?;
        let service = hyper::service::service_fn(|request| async {
            self.forward(request)
                .await
                .inspect_err(|error| log(format_args!("registry: {error}")))
        });
        hyper::server::conn::http1::Builder::new()
            .timer(TokioTimer::new())
            .serve_connection(TokioIo::new(stream), service)
            .await
            .ok()
    }

    /// A request without a login passes, so that the registry can ask for one.
    fn may_pass(&self, request: &Request<Incoming>) -> bool {
        let is_writer = |value: &HeaderValue| {
            let login = value.to_str().ok().and_then(|value| value.split_once(' '));
            let login = login.and_then(|(_, login)| STANDARD.decode(login).ok());
            login.is_some_and(|login| login.starts_with(self.writer.as_bytes()))
        };
        [Method::GET, Method::HEAD].contains(request.method())
            || request
                .headers()
                .get_all(header::AUTHORIZATION)
                .iter()
                .all(is_writer)
    }

    async fn forward(
        &self,
        mut request: Request<Incoming>,
    ) -> Result<Response<Either<Incoming, Full<Bytes>>>> {
        if !self.may_pass(&request) {
            return Response::builder()
                .status(StatusCode::FORBIDDEN)
                .header(header::CONTENT_TYPE, "application/json")
                .body(Either::Right(Full::from(DENIED)))
                .context("building the response");
        }
        let _lock = match PushLock::is_needed(&request) {
            true => Some(PushLock::acquire(&self.data).await.context(DATA)?),
            false => None,
        };
        // The registry builds upload URLs from this.
        request
            .headers_mut()
            .insert("x-forwarded-proto", HeaderValue::from_static("https"));
        let socket = UnixStream::connect(&self.socket).await.context(SOCKET)?;
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(socket)).await;
        let (mut sender, connection) = handshake.context(SOCKET)?;
        tokio::spawn(connection);
        let response = sender
            .send_request(request)
            .await
            .context("forwarding a request")?;
        Ok(response.map(Either::Left))
    }
}
