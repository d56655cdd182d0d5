//! Work that one step leaves for a later one. It is stored, so that the next `hive apply` finishes an interrupted run.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

use crate::context_folder::{self, ContextFolder};
use crate::error::Result;

const FILE: &str = "pending.json";

/// Names of services, and of volumes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pending {
    /// Their image was rebuilt, and has not been deployed.
    pub deploy: BTreeSet<String>,
    /// `hive apply` created them, and their `initialize_roles` have not succeeded.
    pub initialize: BTreeSet<String>,
    /// The mirrored volumes that were created from here, and have no data yet. Their first service needs no snapshot.
    pub unused_volumes: BTreeSet<String>,
}

impl Pending {
    /// Reads the stage's pending work.
    pub fn load(private: &ContextFolder) -> Result<Self> {
        let path = private.path(FILE);
        let reading = || {
            format!(
                "reading {}; if it is damaged, delete it and run `hive deploy-services`",
                path.display()
            )
        };
        match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            read => Ok(serde_json::from_slice(&read.with_context(reading)?).with_context(reading)?),
        }
    }

    /// Changes it. Nothing is written if `change` has no effect.
    pub fn update(private: &ContextFolder, change: impl FnOnce(&mut Self)) -> Result<()> {
        let _guard = private.clone().made()?.lock()?;
        let old = Self::load(private)?;
        let mut new = old.clone();
        change(&mut new);
        match new == old {
            true => Ok(()),
            false => context_folder::write(&private.path(FILE), 0o600, &serde_json::to_vec(&new)?),
        }
    }
}
