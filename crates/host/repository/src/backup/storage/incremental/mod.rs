//! Incremental backups of mirrored volumes: restic runs on the host that has the volume.
//!
//! It writes to the volume's [`local`] repository on the repository host, through the [`gateway`]. The repository host
//! copies that snapshot [`offsite`]. A volume that does not fit locally is written to the off-site repository directly.

pub(crate) mod access;
pub(crate) mod gateway;
pub(crate) mod local;
pub(crate) mod offsite;

use std::sync::OnceLock;

use hive_system::Program;
use serde::Deserialize;

use crate::error::{Result, fail};

/// The tag of the volumes' snapshots. Earlier releases expect the site directory in every snapshot tagged `hive`.
pub(crate) const TAG: &str = "hive-volume";

/// restic's feature flags. It has had them since 0.17, which also brought the options that hive needs.
pub(crate) fn features() -> Option<&'static str> {
    static FEATURES: OnceLock<String> = OnceLock::new();
    if FEATURES.get().is_none() {
        drop(FEATURES.set(Program::new("restic").arg("features").text().ok()?));
    }
    FEATURES.get().map(String::as_str)
}

/// Whether this host has a recent enough restic.
pub(crate) fn has_restic() -> bool {
    features().is_some()
}

/// The space that a snapshot takes alone. Fails unless the index has all of its data.
pub(crate) fn stored_bytes(restic: Program, id: &str) -> Result<u64> {
    #[derive(Deserialize)]
    struct Stats {
        total_size: u64,
        snapshots_count: u64,
    }
    let stats = restic.args(["--no-lock", "stats", "--json", "--mode=raw-data", id]);
    let stats: Stats = serde_json::from_str(&stats.text()?)?;
    // restic only warns about a snapshot that it cannot load.
    if stats.snapshots_count == 0 {
        fail!("snapshot {id:.8} cannot be read");
    }
    Ok(stats.total_size)
}

/// A snapshot as restic lists it.
#[derive(Deserialize)]
pub(crate) struct Listed {
    pub(crate) id: String,
    original: Option<String>,
    pub(crate) hostname: String,
    #[serde(default)]
    pub(crate) tags: Vec<String>,
}

impl Listed {
    pub(crate) fn all(restic: Program, tag: &str) -> Result<Vec<Self>> {
        let list = restic.args(["--no-lock", "snapshots", "--json", "--tag", tag]);
        Ok(serde_json::from_str::<Option<_>>(&list.text()?)?.unwrap_or_default())
    }

    /// The ID that it was created with.
    pub(crate) fn origin(&self) -> &str {
        self.original.as_ref().unwrap_or(&self.id)
    }

    /// The ID in this repository of the snapshot that was created as `origin`.
    pub(crate) fn find(restic: Program, origin: &str) -> Result<Option<String>> {
        let mut all = Self::all(restic, TAG)?.into_iter();
        Ok(all.find(|s| s.origin() == origin).map(|s| s.id))
    }
}
