//! Snapshots of mirrored volumes, and the rollback to them.
//!
//! [`freeze`] takes the snapshots of one host, for all purposes, and [`instant`] those of several hosts together.
//! [`kept`] lets those that precede an update or a restore expire. [`checkpoints`] records them in the swarm with the
//! definitions of their services, and [`rollback`] returns to one. `hive_volumes::switch` replaces the data.

pub mod checkpoints;
mod error;
pub mod freeze;
pub mod instant;
pub mod kept;
pub mod replica;
pub mod rollback;
pub mod services;

pub use error::{Error, Result};
