//! Backups of services, mirrored volumes and the repository host's own data.
//!
//! Start reading at `saving`, `restoring`, `storage` or `snapshots`. The other modules are shared.

pub(crate) mod declared;
pub mod dump;
mod job;
pub(crate) mod journal;
mod place;
pub(crate) mod restoring;
pub(crate) mod saving;
mod services;
pub(crate) mod sets;
mod shell;
#[cfg(test)]
mod simulation;
pub(crate) mod snapshots;
pub(crate) mod stacks;
mod state;
pub(crate) mod storage;
pub mod transfer;
pub(crate) mod volume;

pub use journal::step::{RestoreOptions, RestoreStep};
pub use restoring::extract::{destination, receive_path};
pub use restoring::restore::Selection;
pub(crate) use saving::create::{accept, follow_renames, run, run_scheduled};
pub(crate) use state::health;
pub use state::{Health, notices};
pub use storage::copies::{OffsiteSnapshot, offsite_snapshots, volume_snapshots};
pub use storage::listing::{BackupFile, Listing, Location, OffsiteFile, receive};
pub(crate) use storage::listing::{list, list_offsite};
pub use storage::offsite::{KIT_FILE, Kit};
pub use storage::rebuild::{IMAGES_FILE, PACKAGES_DIRECTORY, Packages};
pub use storage::retention::Retention;

/// A restore mounts a mirrored volume under its name with this prefix, which no volume's own name can have.
pub const RESTORE_PREFIX: &str = "restore+";
/// While this file exists in a mirrored volume, the driver mounts it only for a restore.
pub const RESTORE_HOLD: &str = ".hive-restoring";
