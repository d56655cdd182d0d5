//! Decisions about mirrored volumes, without I/O.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`record`], [`seen`] | The volume as the swarm's Raft store wants it, and as DRBD reports it |
//! | [`decision`] | A host's next action, which combines [`health`], [`repair`] and [`upkeep`] |
//! | [`freshness`] | Whether a replica has every acknowledged write, from the hosts' reports |
//! | [`lease`] | How Raft keeps two DRBD 8.4 replicas from diverging |
//! | [`replicas`], [`relocation`], [`replacement`] | Changing which hosts hold a volume |
//! | [`sets`] | Keeping together the volumes that services use together |
//! | [`plan`] | The records that the inventory needs |
//! | [`driver`] | The steps of mounting and unmounting |
//! | [`verify`] | When an online verify may run |

pub mod backoff;
mod bytes;
pub mod decision;
pub mod driver;
pub mod eviction;
pub mod file_system;
pub mod freshness;
pub mod growth;
pub mod health;
pub mod inspection;
pub mod lease;
pub mod name;
pub mod peers;
pub mod plan;
pub mod record;
pub mod relocation;
pub mod repair;
pub mod replacement;
pub mod replicas;
pub mod resource;
pub mod room;
#[cfg(test)]
mod sample;
pub mod seen;
pub mod sets;
mod snapshot_name;
pub mod storage;
pub mod switch;
pub mod upkeep;
pub mod verify;

pub use bytes::Bytes;
pub use file_system::FileSystem;
pub use name::{NameError, VolumeName};
pub use record::{Birth, Identity, Module, OnNoQuorum, Part, PartKind, Record, State};
