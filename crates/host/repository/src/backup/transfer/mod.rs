//! The hosts' side of `hive volumes import` and `export`.
//!
//! An import is a restore whose data comes from the CLI. The repository host records it, stops the services and
//! starts a [`Receiver`] for each volume. The CLI runs each [`Pass`] directly on the receiver's host, so no lock is
//! held while data is copied.

mod export;
pub(super) mod import;

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use serde::{Deserialize, Serialize};

use crate::backup::declared;
use crate::error::{Result, fail};
use crate::host::Host;
use crate::report::Stage;

pub use crate::backup::restoring::receiver::{Pass, Receiver};

/// A request to the repository host.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Transfer {
    /// Succeed if these mirrored volumes have a current replica.
    Find(Vec<String>),
    /// Start or resume imports, and print their [`Receiver`]s in the order of `sources`.
    Begin {
        /// By volume.
        sources: BTreeMap<String, Source>,
        /// Whether to skip the snapshots.
        no_undo: bool,
    },
    /// Unmount the volumes. Their imports remain unfinished.
    Suspend(Vec<Receiver>),
    /// Release the volumes and start their services, if all data is complete.
    Finish(Vec<Receiver>),
    /// Print a snapshot of this volume as tar.gz.
    Export(String),
}

/// The data to import into one volume.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Source {
    /// The CLI's options that select it, quoted for a shell.
    pub options: String,
    /// Its size without holes.
    pub bytes: u64,
}

impl Transfer {
    pub(crate) fn serve(self, host: &Host) -> Result {
        match self {
            Self::Find(volumes) => {
                let stage = declared::gather(host);
                volumes.iter().try_for_each(|name| find(&stage, name))
            }
            Self::Begin { sources, no_undo } => {
                let receivers = serde_json::to_string(&import::begin(host, &sources, no_undo)?)?;
                Ok(writeln!(io::stdout(), "{receivers}")?)
            }
            Self::Suspend(receivers) => receivers.iter().try_for_each(|r| r.remove(host)),
            Self::Finish(receivers) => import::finish(host, &receivers),
            Self::Export(volume) => export::write(host, &volume, &mut io::stdout().lock()),
        }
    }
}

fn find(stage: &Stage, name: &str) -> Result {
    if !super::volume::names(stage).contains(name) {
        fail!(
            "there is no mirrored volume {name:?} (see `hive volumes`){}",
            stage.unreachable()
        );
    }
    super::volume::current_replica(stage, name).map(drop)
}
