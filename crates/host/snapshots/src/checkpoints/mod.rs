//! The state of services before an update: their definitions, and where the snapshots of their mirrored volumes are.
//!
//! The manual calls a checkpoint a snapshot. `scope` decides what one covers, `history` which ones are kept and restored,
//! and `store` keeps each in a Docker config.

mod history;
mod scope;
mod store;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use history::{History, Wanted};
pub(crate) use scope::volumes_of;
pub use scope::{Needs, Update, definitions};
pub use store::{images, settle};
pub(crate) use store::{remove, store};

use hive_docker::{Engine, Error, Result};

/// `false` waives the snapshot before an update. With `true`, a stage that cannot take one refuses the update.
pub const SETTING_LABEL: &str = "hive.snapshot-before-update";
/// In seconds.
pub const LIFETIME: i64 = 7 * 24 * 3600;
/// The next step if a snapshot cannot be taken.
pub const WAIVE: &str = "to update without a snapshot, add --no-snapshot";
const VERSION: u32 = 1;

/// What a checkpoint precedes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// An update.
    #[default]
    Update,
    /// A rollback to the checkpoint with this ID.
    Rollback(String),
}

/// The snapshots of one volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshots {
    /// The full names of the hosts that have one.
    pub hosts: Vec<String>,
    /// The used bytes of its file system.
    pub bytes: u64,
}

/// Services and their data at one instant.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Checkpoint {
    version: u32,
    /// Later ones have higher numbers.
    number: u64,
    /// In Unix time.
    pub time: i64,
    /// What it precedes.
    pub cause: Cause,
    /// The stack or service.
    pub name: String,
    /// Docker's specifications; `None` for a service that did not exist.
    pub services: BTreeMap<String, Option<Value>>,
    /// By mirrored volume.
    pub volumes: BTreeMap<String, Snapshots>,
    /// The images of the update that it precedes, or that the rollback undoes, by service.
    pub updates: BTreeMap<String, String>,
    /// Whether the update or rollback has succeeded. It is a label of the config.
    #[serde(skip)]
    pub is_finished: bool,
    /// Whether a setting demands it, as opposed to the default.
    #[serde(skip)]
    is_required: bool,
}

/// What the hosts are to snapshot at one instant.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Request {
    /// The name of the snapshots.
    pub id: String,
    /// The mirrored volumes.
    pub volumes: BTreeSet<String>,
    /// The names of earlier snapshots that are no longer needed.
    pub discard: Vec<String>,
    /// Only check that it is possible.
    pub is_preview: bool,
}

/// The result of a [`Request`] that has not failed.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Response {
    /// By volume.
    Taken(BTreeMap<String, Snapshots>),
    /// Why the stage could not restore them. Only hosts of release 0.5.0 respond with this.
    Unsupported(String),
}

impl Checkpoint {
    /// Also the name of its snapshots.
    pub fn id(&self) -> String {
        match self.cause {
            Cause::Update => format!("hive-update-{}", self.number),
            Cause::Rollback(_) => format!("hive-rollback-{}", self.number),
        }
    }

    /// Whether the hosts have removed its snapshots by `now`.
    pub fn is_expired(&self, now: i64) -> bool {
        now - self.time > LIFETIME
    }

    /// Whether it has the stack or service with this name.
    pub fn covers(&self, name: &str) -> bool {
        let mut specs = self.services.values().flatten();
        self.name == name
            || self.services.contains_key(name)
            || specs.any(|spec| scope::stack(spec) == Some(name))
    }

    /// The request for its snapshots.
    pub fn request(&self) -> Request {
        Request {
            id: self.id(),
            volumes: self.volumes.keys().cloned().collect(),
            discard: Vec::new(),
            is_preview: false,
        }
    }

    /// The volumes and directories that its services can write, and that have no snapshot.
    pub fn unsaved(&self) -> BTreeSet<&str> {
        let mounts = self.services.values().flatten().flat_map(scope::mounts);
        let writable = mounts.filter(|mount| mount["ReadOnly"] != true);
        let sources = writable.filter_map(|mount| mount["Source"].as_str());
        sources
            .filter(|source| !source.ends_with(".sock") && !self.volumes.contains_key(*source))
            .collect()
    }

    /// Has the hosts take the snapshots through `send`, and records them. Returns a line for the operator.
    ///
    /// With `is_preview`, it changes nothing.
    pub fn take(
        mut self,
        engine: &Engine,
        is_preview: bool,
        send: impl FnOnce(Request) -> Result<Response>,
    ) -> Result<String> {
        let name = self.name.clone();
        if self.volumes.is_empty() {
            return Ok(format!(
                "{name} gets no snapshot: neither it nor a service that it needs has a mirrored volume"
            ));
        }
        let start = std::time::Instant::now();
        let history = History::read(engine)?;
        (self.number, self.time) = (history.next_number(), jiff::Timestamp::now().as_second());
        let superseded = history.superseded_by(&self);
        let request = Request {
            discard: superseded.clone(),
            is_preview,
            ..self.request()
        };
        let refused = |cause| {
            Error::Refused(format!(
                "no snapshot of {name} can be taken before its update: {cause}"
            ))
        };
        self.volumes = match send(request).map_err(|error| refused(error.to_string()))? {
            Response::Taken(volumes) => volumes,
            Response::Unsupported(cause) if self.is_required => return Err(refused(cause)),
            Response::Unsupported(cause) => return Ok(format!("{name} gets no snapshot: {cause}")),
        };
        let mut line = match is_preview {
            true => format!("{name} gets a snapshot before it changes: "),
            false => {
                store(engine, &self).map_err(|error| refused(error.to_string()))?;
                remove(engine, &superseded)?;
                let (id, seconds) = (self.id(), start.elapsed().as_secs_f64());
                format!("took snapshot {id} of {name} in {seconds:.1} s: ")
            }
        };
        let volumes = self.volumes.iter().map(|(volume, snapshots)| {
            let hosts = snapshots.hosts.iter();
            let hosts = hosts.filter_map(|host| host.split('.').next());
            format!("{volume} on {}", Vec::from_iter(hosts).join(" and "))
        });
        line += &Vec::from_iter(volumes).join(", ");
        let unsaved = Vec::from_iter(self.unsaved()).join(", ");
        if !unsaved.is_empty() {
            line += &format!("; NOT {unsaved}, since only mirrored volumes have snapshots");
        }
        Ok(line)
    }
}

/// The checkpoints that these updates need.
pub fn plan(engine: &Engine, updates: &[Update], needs: Needs) -> Result<Vec<Checkpoint>> {
    if !updates.iter().any(Update::may_need_snapshot) {
        return Ok(Vec::new());
    }
    scope::checkpoints(&definitions(engine)?, updates, needs)
}
