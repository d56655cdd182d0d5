//! Why a record cannot be read or written.

use std::path::PathBuf;
use std::time::Duration;

use hive_volumes::VolumeName;

pub(super) type Result<T> = std::result::Result<T, Error>;

/// A failed request for records. After a failed write, it is unknown whether Raft has the change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "the messages are the documentation")]
pub enum Error {
    #[error(
        "the swarm has lost quorum, so volume records cannot be read or changed; see `hived status`"
    )]
    NoQuorum,
    #[error("this host is not in the site's swarm yet")]
    NotInSwarm,
    #[error("no manager is reachable; see `hived status`")]
    NoManager,
    /// Each manager's name and error.
    #[error("the request failed on every manager: {}", .0.join("; "))]
    AllManagersFailed(Vec<String>),
    /// The response is not shown, since it may hold DRBD's secret.
    #[error("unexpected response from a manager's hived; it may run another release")]
    UnexpectedResponse,
    #[error("the swarm's managers did not {action} within {} s", .limit.as_secs())]
    Timeout {
        action: &'static str,
        limit: Duration,
    },
    #[error("volume {0} was removed")]
    Removed(VolumeName),
    /// This and the next three follow the peer's name in a message.
    #[error("is not a swarm manager")]
    NotManager,
    #[error("knows the swarm as of epoch {own}, this host as of epoch {requested}")]
    OtherEpoch { own: u64, requested: u64 },
    #[error("does not answer in time")]
    PeerTimeout,
    #[error("{0}")]
    Peer(String),
    /// The message of [`Engine`](crate::swarm::Engine).
    #[error("{0}")]
    Docker(String),
    /// The membership record is unreadable.
    #[error("{0}")]
    Membership(String),
    /// A record is of another release, or contradicts itself.
    #[error("{0}")]
    Invalid(String),
    #[error("the cached volume records in {}: {cause}", .path.display())]
    Cache { path: PathBuf, cause: String },
}
