//! Plans: what to show, what to do, and what to wait for.

use std::fmt::Display;

use hive_volumes::inspection::Request;
use hive_volumes::storage::{Kind, SnapshotName};
use hive_volumes::{Identity, Record, State, VolumeName};

use crate::Observation;

/// A change that has been checked.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Plan {
    /// What is known and what will happen, in lines.
    pub summary: Vec<String>,
    /// In order. If there are none, an earlier run has done them.
    pub operations: Vec<Operation>,
    /// What the hosts then achieve, in order.
    pub goals: Vec<Goal>,
}

impl Plan {
    /// Appends another plan.
    pub fn extend(&mut self, other: Self) {
        self.summary.extend(other.summary);
        self.operations.extend(other.operations);
        self.goals.extend(other.goals);
    }
}

/// One change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// A request to the host with this short name.
    Request(String, Request),
    /// A compare-and-swap of a record.
    Change(Box<(Record, State)>),
    /// A new record.
    Create(Box<(Identity, State)>),
}

/// A state to wait for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Goal {
    /// The volume can be mounted.
    Usable(VolumeName),
    /// The volume has two current replicas.
    Redundant(VolumeName),
    /// The host has set its replica aside. That is then deleted, since the same data is kept elsewhere.
    SetAside {
        /// The volume.
        volume: VolumeName,
        /// The host.
        host: String,
        /// The snapshots that it had before.
        known: Vec<SnapshotName>,
    },
}

impl Goal {
    pub(crate) fn set_aside(observation: &Observation, record: &Record, host: &str) -> Self {
        let snapshots = observation.snapshots(record, host).into_iter();
        Self::SetAside {
            volume: record.identity.name.clone(),
            host: host.to_owned(),
            known: snapshots.map(|snapshot| snapshot.name).collect(),
        }
    }

    /// The operations that complete the goal once it is reached, or what it still waits for.
    pub fn check(&self, observation: &Observation) -> Result<Vec<Operation>, String> {
        let (Self::Usable(volume) | Self::Redundant(volume) | Self::SetAside { volume, .. }) = self;
        let record = observation.record(volume.as_str());
        let record = record.map_err(|error| error.to_string())?;
        let (is_reached, awaited) = match self {
            Self::Usable(_) => (observation.usable_on(record).is_some(), "a usable replica"),
            Self::Redundant(_) => (observation.is_redundant(record), "the resync"),
            Self::SetAside { host, known, .. } => {
                let mut snapshots = observation.snapshots(record, host).into_iter();
                let new =
                    snapshots.find(|s| s.name.kind() == Kind::Former && !known.contains(&s.name));
                let awaited =
                    || format!("volume {volume}: waiting for {host} to release its replica");
                let request = Request::DeleteSnapshot {
                    volume: volume.clone(),
                    snapshot: new.ok_or_else(awaited)?.name,
                };
                return Ok(vec![Operation::Request(host.clone(), request)]);
            }
        };
        let trouble = record.state.copies().find_map(|host| {
            let trouble = observation.report(record, host)?.trouble.as_ref()?;
            Some(format!("; {host} reports: {trouble}"))
        });
        match is_reached {
            true => Ok(Vec::new()),
            false => Err(format!(
                "volume {volume}: waiting for {awaited}{}",
                trouble.unwrap_or_default()
            )),
        }
    }
}

/// Why there is no plan. Nothing has been changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// No manager has quorum.
    #[error("the swarm's volume records cannot be read; run `hive doctor volumes`")]
    NoRecords,
    /// The swarm has no such volume.
    #[error("the swarm has no mirrored volume `{name}`; it has {}", list(.known))]
    NoVolume {
        /// The name that was given.
        name: String,
        /// The names of all volumes.
        known: Vec<String>,
    },
    /// The state of a volume does not allow the change.
    #[error("volume {volume}: {cause}")]
    Refused {
        /// The volume.
        volume: String,
        /// Why, and the next step.
        cause: String,
    },
}

impl Error {
    pub(crate) fn refused(record: &Record, cause: impl Display) -> Self {
        Self::Refused {
            volume: record.identity.name.to_string(),
            cause: cause.to_string(),
        }
    }
}

fn list(names: &[String]) -> String {
    match names.is_empty() {
        true => "none".to_owned(),
        false => names.join(", "),
    }
}
