//! Serves one repository to one host for one operation, with restic's REST protocol.
//!
//! The agent authenticates the host and forwards its connections to a socket here. Unlike a general server, this one
//! enforces the backup budget, and lets the host change or remove nothing that exists, except locks.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::thread;

use hive_inventory::seed::Peer;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{self, HeaderValue};
use hyper::server::conn::http1;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Serialize;

use crate::error::{Context as _, Error, Result, log};
use crate::files::{self, Partial};
use crate::host::Host;

/// No path of Docker's API, which shares the agent's port, starts like this.
pub(crate) const PREFIX: &str = "/restic/";
const SOCKETS: &str = "/run/hive/gateway";
const KINDS: [&str; 5] = ["data", "index", "keys", "locks", "snapshots"];
const LISTING_TYPE: &str = "application/vnd.x.restic.rest.v2";
const MAX_LOCK_BYTES: i64 = 4096;

#[derive(Clone, Copy)]
pub(crate) enum Permission {
    Read,
    /// Add files of up to `quota` bytes in all, while the file system keeps `reserve` bytes free.
    Append {
        quota: i64,
        reserve: u64,
    },
}

struct Server {
    directory: PathBuf,
    permission: Permission,
    received: AtomicI64,
    is_full: AtomicBool,
    is_closed: AtomicBool,
}

pub(crate) struct Gateway {
    socket: PathBuf,
    server: Arc<Server>,
}

/// Where the gateway for `peer` listens, if there is one.
pub fn socket(host: &Host, peer: &Peer) -> PathBuf {
    host.path(SOCKETS).join(peer.address.to_string())
}

/// Whether a connection that starts with these bytes is for a gateway.
pub fn is_request(start: &[u8]) -> bool {
    let path = start.split(|byte| *byte == b' ').nth(1);
    path.is_some_and(|path| path.starts_with(PREFIX.as_bytes()))
}

impl Gateway {
    /// The caller holds the backup lock.
    pub fn open(
        host: &Host,
        peer: &Peer,
        directory: &Path,
        permission: Permission,
    ) -> Result<Self> {
        let (socket, sockets) = (socket(host, peer), host.path(SOCKETS));
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(sockets)?;
        files::remove(&socket)?;
        let listener = UnixListener::bind(&socket).context(socket.display())?;
        let server = Arc::new(Server {
            directory: directory.into(),
            permission,
            received: 0.into(),
            is_full: false.into(),
            is_closed: false.into(),
        });
        let shared = server.clone();
        thread::spawn(move || {
            let connections = listener.incoming().map_while(Result::ok);
            for connection in connections.take_while(|_| !shared.is_closed.load(SeqCst)) {
                let server = shared.clone();
                thread::spawn(move || server.serve(connection).unwrap_or_else(log));
            }
        });
        Ok(Self { socket, server })
    }

    /// Whether a file was refused for lack of space.
    pub fn is_full(&self) -> bool {
        self.server.is_full.load(SeqCst)
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.server.is_closed.store(true, SeqCst);
        // This wakes the listener.
        drop(UnixStream::connect(&self.socket));
        files::remove(&self.socket).unwrap_or_else(log);
    }
}

type Reply = Response<Full<Bytes>>;

fn reply(status: StatusCode, body: Vec<u8>) -> Reply {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response
}

pub(crate) fn is_id(name: &str) -> bool {
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The files of one kind in a repository.
pub(crate) fn files_in(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for name in files::names(directory)? {
        match directory.join(&name) {
            path if is_id(&name) => found.push(path),
            path if name.len() == 2 => found.extend(files_in(&path)?),
            _ => {}
        }
    }
    Ok(found)
}

impl Server {
    /// Each connection has a thread, so file access may block.
    fn serve(&self, connection: UnixStream) -> Result {
        connection.set_nonblocking(true)?;
        let service = hyper::service::service_fn(|request| async move {
            io::Result::Ok(match self.respond(request).await {
                Ok(response) => response,
                Err(Error::Io(error)) if error.kind() == ErrorKind::NotFound => {
                    reply(StatusCode::NOT_FOUND, Vec::new())
                }
                Err(error) => {
                    log(format_args!("{}: {error}", self.directory.display()));
                    // restic would retry a server error for 15 minutes.
                    reply(StatusCode::FORBIDDEN, Vec::new())
                }
            })
        });
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_io().build()?.block_on(async {
            let connection = TokioIo::new(tokio::net::UnixStream::from_std(connection)?);
            // restic reports a broken connection.
            drop(
                http1::Builder::new()
                    .serve_connection(connection, service)
                    .await,
            );
            Ok(())
        })
    }

    async fn respond(&self, request: Request<Incoming>) -> Result<Reply> {
        let (head, body) = request.into_parts();
        let resource = head.uri.path().strip_prefix(PREFIX).unwrap_or_default();
        let (kind, name) = resource.split_once('/').unwrap_or((resource, ""));
        let directory = self.directory.join(kind);
        let refused = Ok(reply(StatusCode::FORBIDDEN, Vec::new()));
        let path = match (kind, name) {
            _ if self.is_closed.load(SeqCst) => return refused,
            ("config", "") => directory,
            _ if !KINDS.contains(&kind) => return refused,
            (_, "") if head.method == Method::GET => return list(&directory),
            _ if !is_id(name) => return refused,
            ("data", _) => directory.join(&name[..2]).join(name),
            _ => directory.join(name),
        };
        let mut response = reply(StatusCode::OK, Vec::new());
        match (head.method, self.permission) {
            (Method::GET, _) => return read(&path, head.headers.get(header::RANGE)),
            (Method::HEAD, _) => {
                let size = fs::metadata(path)?.len().into();
                response.headers_mut().insert(header::CONTENT_LENGTH, size);
            }
            (Method::DELETE, Permission::Append { .. }) if kind == "locks" => {
                fs::remove_file(path)?
            }
            (Method::POST, Permission::Append { quota, reserve })
                if !matches!(kind, "config" | "keys") =>
            {
                let size = hyper::body::Body::size_hint(&body).exact();
                let Some(size) = size
                    .and_then(|size| u32::try_from(size).ok())
                    .map(i64::from)
                else {
                    return refused;
                };
                let fits = kind == "locks" && size <= MAX_LOCK_BYTES
                    || self.received.fetch_add(size, SeqCst) + size <= quota
                        && files::space(&self.directory)?.free >= reserve + size.cast_unsigned();
                // A file that exists is a repeated request.
                receive(body, Some(path).filter(|path| fits && !path.exists())).await?;
                if !fits {
                    self.is_full.store(true, SeqCst);
                    return refused;
                }
            }
            _ => return refused,
        }
        Ok(response)
    }
}

/// Reads the body even if it is not stored, since restic would take a closed connection for a temporary error.
async fn receive(mut body: Incoming, path: Option<PathBuf>) -> Result {
    if let Some(parent) = path.as_ref().and_then(|path| path.parent()) {
        fs::create_dir_all(parent)?;
    }
    let mut partial = path.map(|path| Partial::create(&path, 0o400)).transpose()?;
    while let Some(frame) = body.frame().await {
        let frame = frame.context("receiving a file")?;
        if let Some((partial, bytes)) = partial.as_mut().zip(frame.data_ref()) {
            partial.file.write_all(bytes)?;
        }
    }
    Ok(partial.map_or(Ok(()), Partial::commit)?)
}

fn list(directory: &Path) -> Result<Reply> {
    #[derive(Serialize)]
    struct Entry {
        name: String,
        size: u64,
    }
    let mut entries = Vec::new();
    for path in files_in(directory)? {
        let name = path.file_name().unwrap_or_default().display().to_string();
        match fs::metadata(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            metadata => {
                let size = metadata?.len();
                entries.push(Entry { name, size });
            }
        }
    }
    let mut response = reply(StatusCode::OK, serde_json::to_vec(&entries)?);
    let listing_type = HeaderValue::from_static(LISTING_TYPE);
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, listing_type);
    Ok(response)
}

fn read(path: &Path, range: Option<&HeaderValue>) -> Result<Reply> {
    let file = File::open(path)?;
    let size = file.metadata()?.len();
    let bounds = range.and_then(|range| range.to_str().ok()?.strip_prefix("bytes="));
    let (first, last) = bounds
        .and_then(|text| text.split_once('-'))
        .unwrap_or_default();
    let end = last
        .parse()
        .map_or(size, |last: u64| size.min(last.saturating_add(1)));
    let start = first.parse().unwrap_or(0).min(end);
    let mut bytes = vec![0; (end - start) as usize];
    file.read_exact_at(&mut bytes, start)?;
    let status = range.map_or(StatusCode::OK, |_| StatusCode::PARTIAL_CONTENT);
    Ok(reply(status, bytes))
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn a_host_can_only_append_within_its_quota() {
        let root = tempfile::tempdir().unwrap();
        let me: Peer = serde_json::from_str(r#"{"host": "a", "address": "10.77.0.1"}"#).unwrap();
        let host = Host {
            root: root.path().into(),
            me,
            peers: Vec::new(),
        };
        let open = |permission| Gateway::open(&host, &host.me, root.path(), permission).unwrap();
        let send = |request: &str, body: &str| {
            let mut stream = UnixStream::connect(socket(&host, &host.me)).unwrap();
            let request = request
                .replace("ID", &"a".repeat(64))
                .replace(" /", " /restic/");
            let length = body.len();
            let text = format!(
                "{request} HTTP/1.1\r\nConnection: close\r\nRange: bytes=1-2\r\nContent-Length: {length}\r\n\r\n{body}"
            );
            assert!(is_request(text.as_bytes()));
            stream.write_all(text.as_bytes()).unwrap();
            let mut response = String::new();
            stream.read_to_string(&mut response).unwrap();
            response[9..12].to_owned() + response.rsplit('\n').next().unwrap()
        };
        let (quota, reserve) = (10, 0);
        let gateway = open(Permission::Append { quota, reserve });
        for (request, body, expected) in [
            ("GET /data/ID", "", "404"),
            ("POST /data/ID", "abcd", "200"),
            ("POST /data/ID", "wxyz", "200"),
            ("DELETE /data/ID", "", "403"),
            ("GET /data/ID", "", "206bc"),
            ("GET /data/../run", "", "403"),
            ("GET /../", "", "403"),
            ("POST /keys/ID", "k", "403"),
            ("POST /index/ID", "abc", "403"),
            ("GET /index/", "", "200[]"),
            ("POST /locks/ID", "abc", "200"),
            ("DELETE /locks/ID", "", "200"),
        ] {
            assert_eq!(send(request, body), expected, "{request}");
        }
        assert!(gateway.is_full());
        drop(gateway);
        assert!(!socket(&host, &host.me).exists());
        let _gateway = open(Permission::Read);
        assert_eq!(send("POST /index/ID", "a"), "403");
    }
}
