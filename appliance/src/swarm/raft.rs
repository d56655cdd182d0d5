//! A client of the local manager's gRPC API, for what Docker's REST API lacks.
//!
//! That API is internal to Swarm, so callers must work without it. On its TCP port a manager responds from its own
//! state, even while it has no leader. The messages have only the fields that hive uses.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use h2::client::SendRequest;
use hyper::Request;
use hyper::body::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderValue, TE};
use prost::Message;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::member::certified;
use super::{Engine, MANAGER_PORT};

/// The name in every manager's certificate.
const SERVER_NAME: &str = "swarm-manager";
/// A flag for compression, and the length of the message.
const FRAME_HEADER: usize = 5;
/// Raft's `MsgTimeoutNow`, on which a follower campaigns at once.
const TIMEOUT_NOW: i32 = 14;

/// Why a request to the local manager failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RaftError {
    #[error("reading {}: {source}", path.display())]
    Credentials { path: PathBuf, source: pem::Error },
    #[error(transparent)]
    Tls(#[from] rustls::Error),
    #[error("connecting to the local manager: {0}")]
    Connection(#[from] io::Error),
    #[error(transparent)]
    Request(#[from] hyper::http::Error),
    #[error(transparent)]
    Http(#[from] h2::Error),
    #[error("the local manager refused {method}: {message}")]
    Refused {
        method: &'static str,
        message: String,
    },
    #[error("the local manager's response is invalid: {0}")]
    Response(#[from] prost::DecodeError),
    #[error("the local manager does not list itself")]
    NotListed,
}

/// The members of Raft, as the local manager knows them. Hosts have their short names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Members {
    pub managers: BTreeSet<String>,
    pub leader: Option<String>,
    /// The local manager's Raft ID.
    own: u64,
}

/// A connection to the local manager, with the node's own certificate.
pub(crate) struct RaftClient {
    sender: SendRequest<Bytes>,
    node: Option<String>,
}

impl Engine {
    pub(crate) async fn connect_to_raft(&self) -> Result<RaftClient, RaftError> {
        let connector = TlsConnector::from(Arc::new(tls_config(&self.certificate)?));
        let name = ServerName::try_from(SERVER_NAME).map_err(io::Error::other)?;
        let stream = TcpStream::connect((self.own, MANAGER_PORT)).await?;
        stream.set_nodelay(true)?;
        let stream = connector.connect(name, stream).await?;
        let (sender, connection) = h2::client::handshake(stream).await?;
        // It ends with the client, and requests report its errors.
        tokio::spawn(connection);
        let node = certified(&self.certificate).map(|(node, _)| node);
        Ok(RaftClient { sender, node })
    }
}

impl RaftClient {
    pub async fn members(&self) -> Result<Members, RaftError> {
        let list: NodeList = self.call("Control/ListNodes", &()).await?;
        let (mut managers, mut leader, mut own) = (BTreeSet::new(), None, None);
        for node in list.nodes {
            let Some(status) = node.manager_status else {
                continue;
            };
            let host = node.description.unwrap_or_default().hostname;
            if status.leader {
                leader = Some(host.clone());
            }
            if self.node.as_ref() == Some(&node.id) {
                own = Some(status.raft_id);
            }
            managers.insert(host);
        }
        let own = own.ok_or(RaftError::NotListed)?;
        Ok(Members {
            managers,
            leader,
            own,
        })
    }

    /// Makes the local manager a candidate. The voters then do not wait for their leader's lease to expire.
    pub async fn campaign(&self, members: &Members) -> Result<(), RaftError> {
        let message = Some(RaftMessage {
            kind: TIMEOUT_NOW,
            to: members.own,
            from: members.own,
        });
        let request = RaftRequest { message };
        self.call("Raft/ProcessRaftMessage", &request).await
    }

    async fn call<R: Message + Default>(
        &self,
        method: &'static str,
        message: &impl Message,
    ) -> Result<R, RaftError> {
        let request = Request::post(format!("https://{SERVER_NAME}/docker.swarmkit.v1.{method}"))
            .header(CONTENT_TYPE, "application/grpc")
            .header(TE, "trailers")
            .body(())?;
        let mut sender = self.sender.clone().ready().await?;
        let (response, mut stream) = sender.send_request(request, false)?;
        let length = u32::try_from(message.encoded_len()).map_err(io::Error::other)?;
        let frame = [&[0][..], &length.to_be_bytes(), &message.encode_to_vec()].concat();
        stream.send_data(frame.into(), true)?;

        let (head, mut body) = response.await?.into_parts();
        let mut frame = Vec::new();
        while let Some(chunk) = body.data().await.transpose()? {
            body.flow_control().release_capacity(chunk.len())?;
            frame.extend_from_slice(&chunk);
        }
        // An error can come without a body, and so without trailers.
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        let field = |name| trailers.get(name).map(HeaderValue::as_bytes);
        if field("grpc-status") != Some(b"0") {
            let message = String::from_utf8_lossy(field("grpc-message").unwrap_or(b"no status"));
            let message = message.into_owned();
            return Err(RaftError::Refused { method, message });
        }
        Ok(R::decode(frame.get(FRAME_HEADER..).unwrap_or_default())?)
    }
}

/// Docker renews the files, so they are read for each connection.
fn tls_config(certificate: &Path) -> Result<ClientConfig, RaftError> {
    let chain = read_pem(certificate, certificates)?;
    let key = read_pem(
        &certificate.with_extension("key"),
        PrivateKeyDer::from_pem_slice,
    )?;
    let authority = certificate.with_file_name("swarm-root-ca.crt");
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(read_pem(&authority, certificates)?);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, pem::Error> {
    CertificateDer::pem_slice_iter(text).collect()
}

/// Skips the PEM headers in which Swarm stores Raft's encryption key, since the parser rejects them.
fn read_pem<T>(path: &Path, parse: fn(&[u8]) -> Result<T, pem::Error>) -> Result<T, RaftError> {
    let parsed = std::fs::read_to_string(path)
        .map_err(pem::Error::Io)
        .and_then(|text| {
            let lines = text.lines().filter(|line| !line.contains(':'));
            parse(Vec::from_iter(lines).join("\n").as_bytes())
        });
    parsed.map_err(|source| RaftError::Credentials {
        path: path.to_owned(),
        source,
    })
}

#[derive(Message)]
struct NodeList {
    #[prost(message, repeated, tag = "1")]
    nodes: Vec<Node>,
}

#[derive(Message)]
struct Node {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(message, optional, tag = "4")]
    description: Option<Description>,
    #[prost(message, optional, tag = "6")]
    manager_status: Option<ManagerStatus>,
}

#[derive(Message)]
struct Description {
    #[prost(string, tag = "1")]
    hostname: String,
}

#[derive(Message)]
struct ManagerStatus {
    #[prost(uint64, tag = "1")]
    raft_id: u64,
    #[prost(bool, tag = "3")]
    leader: bool,
}

#[derive(Message)]
struct RaftRequest {
    #[prost(message, optional, tag = "1")]
    message: Option<RaftMessage>,
}

/// It has no term, so Raft does not compare one.
#[derive(Message)]
struct RaftMessage {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    to: u64,
    #[prost(uint64, tag = "3")]
    from: u64,
}
