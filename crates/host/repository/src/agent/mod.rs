//! The agent that runs on every host, apart from `hived`, so that a backup cannot stall membership or volumes.
//!
//! Its TLS port admits only the current key of each host, from that host's address. A client that negotiates
//! [`PROTOCOL`] sends one [`Call`] as a line of JSON. Any other client is connected to Docker's socket, or restic to the
//! backup gateway.

pub mod client;
mod docker_api;
mod exporter;
pub mod operations;
mod server;
pub mod tls;

use hive_inventory::seed::{Member, Peer};
use serde::{Deserialize, Serialize};

pub use server::serve;

pub const PORT: u16 = 10053;
pub const METRICS_PORT: u16 = 10054;
const PROTOCOL: &[u8] = b"hive-agent/1";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Call {
    /// The response is a `Report`.
    Report,
    /// The response is a line with an error message or `null`, then the archive of this volume and the end marker.
    Snapshot(String),
    /// Starts a [`crate::backup::saving::session`].
    Snapshots(Vec<String>),
    Operation(operations::Operation),
    /// See [`hive_snapshots::instant`].
    Checkpoint(hive_snapshots::instant::Order),
}

/// Whether a host may use the engines and volumes of other hosts. Managers can already do so through the swarm.
pub fn may_control(peer: &Peer) -> bool {
    peer.member == Some(Member::Manager) || crate::host::is_repository(peer)
}
