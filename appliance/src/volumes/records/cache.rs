//! The last records read, on disk. At boot they bring resources up before Raft is available, and do nothing else.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::encoding::EncodedRecords;
use super::error::{Error, Result};
use super::raft::Snapshot;
use crate::durable;

const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Document {
    version: u32,
    records: EncodedRecords,
    secrets: BTreeMap<String, String>,
}

pub(super) fn error(path: &Path, cause: impl Display) -> Error {
    let (path, cause) = (path.to_owned(), cause.to_string());
    Error::Cache { path, cause }
}

/// A missing file is an empty snapshot.
pub(super) fn read(path: &Path) -> Result<Snapshot> {
    #[derive(Deserialize)]
    struct Header {
        version: u32,
    }
    let text = match fs::read(path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Snapshot::default()),
        text => text.map_err(|e| error(path, e))?,
    };
    let header: Header = serde_json::from_slice(&text).map_err(|e| error(path, e))?;
    if header.version != VERSION {
        return Err(error(path, format_args!("version {}", header.version)));
    }
    let document: Document = serde_json::from_slice(&text).map_err(|e| error(path, e))?;
    Ok(Snapshot {
        records: document.records.decode(),
        secrets: document.secrets,
        live: None,
    })
}

/// Replaces the file durably, unless it is unchanged.
pub(super) fn write(path: &Path, snapshot: &Snapshot) -> Result<()> {
    let document = Document {
        version: VERSION,
        records: EncodedRecords::new(&snapshot.records)?,
        secrets: snapshot.secrets.clone(),
    };
    let text = serde_json::to_vec_pretty(&document).map_err(|e| error(path, e))?;
    if fs::read(path).is_ok_and(|stored| stored == text) {
        return Ok(());
    }
    durable::store_secret(path, &text).map_err(|e| error(path, e))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swarm::Records;
    use crate::volumes::sample;

    #[test]
    fn version_1_is_read_and_written_and_damage_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("hive/volumes.json");
        assert_eq!(read(&path), Ok(Snapshot::default()));
        let snapshot = Snapshot {
            records: Records {
                volumes: BTreeMap::from([("web".to_owned(), sample::mesh("web", 1))]),
                unreadable: Vec::new(),
            },
            secrets: BTreeMap::from([("hive.volume-secret".to_owned(), "s".repeat(40))]),
            live: None,
        };
        write(&path, &snapshot).unwrap();
        let text = fs::read_to_string(&path).unwrap();
        assert_eq!(text, include_str!("cache-1.json"));
        assert_eq!(read(&path), Ok(snapshot));
        fs::write(&path, &text[..text.len() / 2]).unwrap();
        assert!(read(&path).is_err());
        fs::write(&path, r#"{"version":2}"#).unwrap();
        assert!(read(&path).unwrap_err().to_string().contains("version 2"));
    }
}
