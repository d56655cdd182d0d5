//! The JSON messages of `POST /v1/volumes` between hosts. Hosts of all releases exchange them, so the names in JSON
//! are fixed.

use std::collections::{BTreeMap, BTreeSet};

use hive_volumes::inspection::Inspection;
use hive_volumes::peers::Replication;
use hive_volumes::record::Origin;
use hive_volumes::relocation::Policy;
use hive_volumes::{Record, State};
use hyper::body::Bytes;
use serde::{Deserialize, Serialize};

use super::encoding::{EncodedRecord, EncodedRecords};
use super::error::{Error, Result};
use crate::volumes::storage::Checksum;

const VERSION: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Request {
    /// This and the next two are a worker's requests to a manager.
    Read,
    Write {
        record: Box<EncodedRecord>,
        state: Box<State>,
        /// That of `state`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        origin: Option<Origin>,
    },
    #[serde(rename = "forget")]
    Remove { record: Box<EncodedRecord> },
    /// See [`hive_volumes::peers::confirms`].
    #[serde(rename = "agrees")]
    Confirm(Volume),
    /// See [`hive_volumes::peers::out_of_sync`].
    #[serde(rename = "counts")]
    OutOfSync(Volume),
    /// See [`hive_volumes::upkeep::spares`].
    #[serde(rename = "spares")]
    CanSpare(Volume),
    /// See [`hive_volumes::peers::replication`].
    #[serde(rename = "sees")]
    Replication(Volume),
    /// The host's replicas and snapshots.
    Inspect,
    /// The checksum of a flagged replica.
    Checksum(Volume),
    /// Whether the replica's disk completes a read now.
    Probe(Volume),
    /// A worker's request to a manager.
    Policy,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    #[serde(rename = "volume")]
    pub name: String,
    #[serde(rename = "birthmark")]
    pub instance: String,
}

impl Volume {
    pub fn of(record: &Record) -> Self {
        Self {
            name: record.identity.name.to_string(),
            instance: record.identity.birthmark.clone(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Response {
    /// The fields of [`Snapshot`](super::raft::Snapshot).
    Read {
        records: EncodedRecords,
        secrets: BTreeMap<String, String>,
        #[serde(rename = "there")]
        live: Option<BTreeSet<String>>,
    },
    /// Whether the compare-and-swap succeeded.
    Written(bool),
    #[serde(rename = "forgotten")]
    Removed,
    #[serde(rename = "agrees")]
    Confirmed(bool),
    #[serde(rename = "counts")]
    OutOfSync(Option<u64>),
    #[serde(rename = "spares")]
    CanSpare(bool),
    #[serde(rename = "sees")]
    Replication(Replication),
    Inspected(Inspection),
    Checksum(Checksum),
    Probed(bool),
    Policy(Policy),
    /// An error message, which follows the responding host's name.
    Refused(String),
}

#[derive(Serialize, Deserialize)]
struct RequestEnvelope {
    version: u32,
    /// The requesting host's recovery epoch. Record versions mean nothing in another one.
    epoch: u64,
    #[serde(rename = "ask")]
    request: Request,
}

#[derive(Serialize, Deserialize)]
struct ResponseEnvelope {
    version: u32,
    #[serde(rename = "told")]
    response: Response,
}

impl Request {
    pub fn encode(self, epoch: u64) -> Bytes {
        let envelope = RequestEnvelope {
            version: VERSION,
            epoch,
            request: self,
        };
        // These types always serialize.
        Bytes::from(serde_json::to_vec(&envelope).unwrap_or_default())
    }

    /// The epoch and the request, or `None` if this release does not support it.
    pub fn decode(text: &[u8]) -> Option<(u64, Self)> {
        let envelope: RequestEnvelope = serde_json::from_slice(text).ok()?;
        (envelope.version == VERSION).then_some((envelope.epoch, envelope.request))
    }
}

impl Response {
    pub fn encode(self) -> Option<Vec<u8>> {
        let (version, response) = (VERSION, self);
        serde_json::to_vec(&ResponseEnvelope { version, response }).ok()
    }

    pub fn decode(text: &[u8]) -> Result<Self> {
        let envelope: ResponseEnvelope = serde_json::from_slice(text)
            .map_err(|error| Error::Peer(format!("sent an invalid response: {error}")))?;
        match envelope.version {
            VERSION => Ok(envelope.response),
            other => Err(Error::Peer(format!(
                "responds in version {other}, this host reads {VERSION}"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Release 0.2.0 wrote the fixture: one message of each kind per line.
    #[test]
    fn the_messages_of_version_1_are_unchanged_and_another_version_is_refused() {
        let lines = include_str!("protocol-1.jsonl").lines();
        let (requests, responses): (Vec<_>, Vec<_>) = lines.partition(|l| l.contains(r#""ask""#));
        assert_eq!((requests.len(), responses.len()), (8, 11));
        let newer = |line: &str| line.replacen("\"version\":1", "\"version\":2", 1);
        for line in requests {
            let (epoch, request) = Request::decode(line.as_bytes()).unwrap();
            assert_eq!(request.encode(epoch), line);
            assert_eq!(Request::decode(newer(line).as_bytes()), None);
        }
        for line in responses {
            let response = Response::decode(line.as_bytes()).unwrap();
            assert_eq!(response.encode().unwrap(), line.as_bytes());
            let error = Response::decode(newer(line).as_bytes()).unwrap_err();
            assert!(error.to_string().contains("version 2"));
        }
    }
}
