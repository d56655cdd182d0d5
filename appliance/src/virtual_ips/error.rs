//! The errors of `follow-swarm-service`.

use std::io;

use crate::docker;
use crate::peers::CallError;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Docker(#[from] docker::Error),
    #[error(transparent)]
    Ping(#[from] docker::DockerError),
    #[error("{}", with_causes(.0))]
    Kernel(#[from] hive_links::Error),
    #[error("{peer} {source}")]
    Peer { peer: String, source: CallError },
    #[error("{peer} does not respond in time")]
    PeerTimeout { peer: String },
    #[error("{peer} sent an invalid response: {reason}")]
    InvalidResponse { peer: String, reason: String },
    #[error(
        "this host has no certificate to query a manager with; write its seed again with `hive seed`"
    )]
    NoCertificate,
    #[error("no manager provides the swarm state; `hived status` shows which nodes are reachable")]
    NoManager,
    #[error("labelling the node {0}: its entry was changed in between; it is read again")]
    NodeChanged(String),
    #[error("interface {0} is gone")]
    InterfaceGone(String),
    #[error("its lease was not renewed in time; retrying")]
    LeaseExpired,
    #[error(
        "Docker's DOCKER-USER chain is missing, so virtual IP ports are not forwarded; retrying, see `systemctl status docker`"
    )]
    MissingChain,
    #[error("notifying systemd: {0}")]
    Systemd(io::Error),
    #[error("starting: {0}")]
    Runtime(io::Error),
    #[error("{}", Vec::from_iter(.0.iter().map(ToString::to_string)).join("; "))]
    Several(Vec<Error>),
}

impl From<Error> for String {
    fn from(error: Error) -> Self {
        error.to_string()
    }
}

fn with_causes(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    Vec::from_iter(chain.map(ToString::to_string)).join(": ")
}
