//! Mirrored volumes: what is wanted, what is there, and the next step between them.
//!
//! No file is opened and no program started here. [`record`] is what the swarm's Raft knows of a
//! volume, [`lease`] how Raft keeps two copies from going their own ways. [`replicas`], [`relocation`]
//! and [`repair`] change which hosts hold a volume, and [`sets`] keeps together those that services use together.
//! [`health`] handles hosts that are sick but still running.

pub mod backoff;
mod bytes;
pub mod driver;
pub mod eviction;
pub mod file_system;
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
pub mod replicas;
pub mod resource;
pub mod room;
#[cfg(test)]
mod sample;
pub mod seen;
pub mod sets;
pub mod storage;
pub mod upkeep;

pub use bytes::Bytes;
pub use file_system::FileSystem;
pub use name::{NameError, VolumeName};
pub use record::{Birth, Identity, Module, OnNoQuorum, Part, PartKind, Record, State};
