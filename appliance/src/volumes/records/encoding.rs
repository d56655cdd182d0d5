//! Records outside Raft: in a response to a worker, or in the cache.
//!
//! They keep the form of Docker configs and pass the same strict parser, so a newer release's record is refused here
//! too.

use std::collections::BTreeMap;

use hive_volumes::Record;
use hive_volumes::record::document::{self, Config};
use serde::{Deserialize, Serialize};

use super::error::{Error, Result};
use crate::swarm::Records;
use crate::volumes::executor::with_causes;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncodedRecord {
    id: String,
    version: u64,
    name: String,
    data: String,
    labels: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncodedRecords {
    volumes: Vec<EncodedRecord>,
    unreadable: Vec<String>,
}

impl EncodedRecord {
    pub fn new(record: &Record) -> Result<Self> {
        let invalid = |e: serde_json::Error| Error::Invalid(format!("encoding a record: {e}"));
        let data = document::data(&record.identity).map_err(invalid)?;
        Ok(Self {
            id: record.config.clone(),
            version: record.version,
            name: document::config_name(&record.identity.name),
            data: String::from_utf8_lossy(&data).into_owned(),
            labels: document::labels(&record.state).map_err(invalid)?,
        })
    }

    pub fn decode(&self) -> Result<Record> {
        // The ID becomes part of a path in Docker's API.
        if !self.id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(Error::Invalid(format!("{:?} is not a Docker ID", self.id)));
        }
        let record = document::read(Config {
            id: &self.id,
            version: self.version,
            name: &self.name,
            data: self.data.as_bytes(),
            labels: &self.labels,
        });
        record.map_err(|error| Error::Invalid(with_causes(&error)))
    }
}

impl EncodedRecords {
    pub fn new(records: &Records) -> Result<Self> {
        let volumes = records.volumes.values().map(EncodedRecord::new);
        Ok(Self {
            volumes: volumes.collect::<Result<_>>()?,
            unreadable: records.unreadable.clone(),
        })
    }

    /// Invalid records are added to [`Records::unreadable`].
    pub fn decode(&self) -> Records {
        let mut records = Records {
            unreadable: self.unreadable.clone(),
            ..Records::default()
        };
        for encoded in &self.volumes {
            match encoded.decode() {
                Ok(record) => {
                    let name = record.identity.name.to_string();
                    records.volumes.insert(name, record);
                }
                Err(error) => records.unreadable.push(error.to_string()),
            }
        }
        records
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::sample;

    #[test]
    fn records_round_trip_and_a_newer_version_is_unreadable() {
        let records = Records {
            volumes: BTreeMap::from([("db".to_owned(), sample::pair("db", 2))]),
            unreadable: vec!["x".into()],
        };
        let text = serde_json::to_string(&EncodedRecords::new(&records).unwrap()).unwrap();
        let mut encoded: EncodedRecords = serde_json::from_str(&text).unwrap();
        assert_eq!(encoded.decode(), records);
        let mut traversal = encoded.volumes[0].clone();
        traversal.id = "../services/web".into();
        assert!(traversal.decode().is_err());
        let data = &mut encoded.volumes[0].data;
        *data = data.replace("\"version\":1", "\"version\":2");
        let decoded = encoded.decode();
        assert!(decoded.volumes.is_empty());
        assert!(decoded.unreadable[1].contains("version 2"), "{decoded:?}");
    }
}
