//! DRBD's state of a resource, parsed into types.

pub mod half_agreed;
pub mod history;
pub mod left_over;
pub mod proc_drbd;
pub mod standstill;
pub mod status_json;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A resource that is up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    /// Whether this host is primary.
    pub primary: bool,
    /// The state of this host's disk.
    pub disk: DiskState,
    /// Whether I/O is suspended.
    pub suspended: bool,
    /// Whether this host has quorum; always true with DRBD 8.4.
    pub quorum: bool,
    /// The other hosts, by short name.
    pub peers: BTreeMap<String, Peer>,
}

impl Resource {
    /// The peer that is primary.
    pub fn user(&self) -> Option<&str> {
        let mut users = self.peers.iter().filter(|(_, peer)| peer.primary);
        users.next().map(|(host, _)| host.as_str())
    }

    /// The peers with which an online verify is running.
    pub fn verifying_with(&self) -> impl Iterator<Item = &str> {
        let peers = self.peers.iter();
        let verifying = peers.filter(|(_, peer)| peer.connection == Connection::Verifying);
        verifying.map(|(host, _)| host.as_str())
    }

    /// The peers with which this replica is exchanging bitmaps; none if it is inconsistent anyway.
    pub fn agreeing_with(&self) -> impl Iterator<Item = &str> {
        use DiskState::{Consistent, Outdated, UpToDate};
        let counts = [Outdated, Consistent, UpToDate].contains(&self.disk);
        let agreeing = self
            .peers
            .iter()
            .filter(move |(_, peer)| counts && peer.connection == Connection::Agreeing);
        agreeing.map(|(host, _)| host.as_str())
    }
}

/// A peer, as DRBD reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The connection and replication state.
    pub connection: Connection,
    /// Whether the peer is primary.
    pub primary: bool,
    /// The state of the peer's disk.
    pub disk: DiskState,
    /// The bytes that are known to be out of sync.
    pub out_of_sync: u64,
    /// The KiB sent and received over this connection. It is 0 with DRBD 8.4, whose counters span connections.
    pub carried: u64,
}

/// The connection and replication state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Connection {
    /// Disconnected until a command connects, as after a split brain or a mismatched secret.
    StandAlone,
    /// Disconnected, and trying to connect.
    Trying,
    /// Exchanging bitmaps before a resync.
    Agreeing,
    /// Connected, without a resync or verify.
    Connected,
    /// Resyncing to the peer.
    SyncSource,
    /// Resyncing from the peer.
    SyncTarget,
    /// Running an online verify.
    Verifying,
}

impl Connection {
    /// Parses the name in a host's report.
    pub(crate) fn named(word: &str) -> Option<Self> {
        Some(match word {
            "StandAlone" => Self::StandAlone,
            "Trying" => Self::Trying,
            "Agreeing" => Self::Agreeing,
            "Connected" => Self::Connected,
            "SyncSource" => Self::SyncSource,
            "SyncTarget" => Self::SyncTarget,
            "Verifying" => Self::Verifying,
            _ => return None,
        })
    }

    /// Whether the hosts are connected.
    pub fn is_up(self) -> bool {
        !matches!(self, Self::StandAlone | Self::Trying)
    }

    /// Whether the hosts are connected and need no resync. Writes are replicated as usual during a verify.
    pub fn is_established(self) -> bool {
        matches!(self, Self::Connected | Self::Verifying)
    }
}

/// The state of a disk (drbdsetup(8), "disk states").
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DiskState {
    /// No disk is attached.
    Diskless,
    /// It is being attached.
    Attaching,
    /// It is being detached.
    Detaching,
    /// It failed.
    Failed,
    /// Its data generation is being compared with the peers'.
    Negotiating,
    /// It holds no usable data: it is new, or resyncing.
    Inconsistent,
    /// It is consistent, but may lack writes.
    Outdated,
    /// The peer is not connected.
    Unknown,
    /// It is consistent, and DRBD does not know whether it is outdated.
    Consistent,
    /// It is consistent and has all writes.
    UpToDate,
}

impl DiskState {
    /// Parses DRBD's name of a state.
    pub fn named(word: &str) -> Option<Self> {
        Some(match word {
            "Diskless" => Self::Diskless,
            "Attaching" => Self::Attaching,
            "Detaching" => Self::Detaching,
            "Failed" => Self::Failed,
            "Negotiating" => Self::Negotiating,
            "Inconsistent" => Self::Inconsistent,
            "Outdated" => Self::Outdated,
            "DUnknown" => Self::Unknown,
            "Consistent" => Self::Consistent,
            "UpToDate" => Self::UpToDate,
            _ => return None,
        })
    }
}

/// DRBD's status cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub enum SeenError {
    /// An unknown state.
    #[error("DRBD says {word:?} of {of}, which this version of hive does not know")]
    Word {
        /// What it is the state of.
        of: &'static str,
        /// Its name.
        word: String,
    },
    /// Invalid JSON.
    #[error("cannot parse the output of `drbdsetup status --json`")]
    Json(#[from] serde_json::Error),
    /// An invalid line of `/proc/drbd`.
    #[error("cannot parse a line of /proc/drbd: {0:?}")]
    Line(String),
}

/// Parses a connection state of DRBD 8.4 or 9, or a replication state of DRBD 9.
fn connection(word: &str) -> Result<Connection, SeenError> {
    Ok(match word {
        "StandAlone" | "Disconnecting" => Connection::StandAlone,
        "Unconnected" | "Timeout" | "BrokenPipe" | "NetworkFailure" | "ProtocolError"
        | "TearDown" | "Connecting" | "WFConnection" | "WFReportParams" => Connection::Trying,
        "Connected" | "Established" | "Off" | "Ahead" | "Behind" => Connection::Connected,
        "StartingSyncS" | "WFBitMapS" | "StartingSyncT" | "WFBitMapT" | "WFSyncUUID" => {
            Connection::Agreeing
        }
        "SyncSource" | "PausedSyncS" => Connection::SyncSource,
        "SyncTarget" | "PausedSyncT" => Connection::SyncTarget,
        "VerifyS" | "VerifyT" => Connection::Verifying,
        word => {
            let word = word.to_owned();
            return Err(SeenError::Word {
                of: "a connection",
                word,
            });
        }
    })
}

fn disk_state(word: &str) -> Result<DiskState, SeenError> {
    DiskState::named(word).ok_or_else(|| SeenError::Word {
        of: "a disk",
        word: word.to_owned(),
    })
}

fn primary(word: &str) -> Result<bool, SeenError> {
    match word {
        "Primary" => Ok(true),
        "Secondary" | "Unknown" => Ok(false),
        word => Err(SeenError::Word {
            of: "a role",
            word: word.to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_exchanges_bitmaps_agrees_and_is_not_at_rest() {
        for word in ["WFBitMapS", "WFBitMapT", "WFSyncUUID", "StartingSyncS"] {
            assert_eq!(connection(word).unwrap(), Connection::Agreeing, "{word}");
        }
        assert_eq!(connection("PausedSyncS").unwrap(), Connection::SyncSource);
        assert_eq!(connection("SyncTarget").unwrap(), Connection::SyncTarget);
        assert_eq!(connection("Established").unwrap(), Connection::Connected);
        assert!(connection("Sideways").is_err());
    }
}
