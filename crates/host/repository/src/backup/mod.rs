//! Backups of services, mirrored volumes and the repository host's own data.

pub(crate) mod apply;
mod archive;
mod budget;
pub(crate) mod coverage;
mod create;
mod forecast;
pub(crate) mod freeze;
pub(crate) mod incremental;
mod job;
pub(crate) mod journal;
mod listing;
pub(crate) mod offsite;
mod place;
mod pool;
mod record;
mod restic_locks;
pub(crate) mod restore;
mod retention;
pub(crate) mod retrieve;
pub(crate) mod schedule;
mod scope;
mod services;
pub(crate) mod session;
mod set_backup;
pub(crate) mod sets;
mod shell;
pub(crate) mod snapshot;
mod state;
mod store;
mod stream;
mod tools;
pub mod transfer;
pub(crate) mod undo;
pub(crate) mod volume;

pub(crate) use create::{accept, follow_renames, run, run_scheduled};
pub use listing::{BackupFile, Listing, Location, receive};
pub(crate) use listing::{list, send};
pub use offsite::{KIT_FILE, Kit, OffsiteSnapshot, offsite_snapshots};
pub use restore::{RestoreOptions, RestoreStep, Selection};
pub use retention::Retention;
pub(crate) use state::health;
pub use state::{Health, notices};

/// A restore mounts a mirrored volume under its name with this prefix, which no volume's own name can have.
pub const RESTORE_PREFIX: &str = "restore+";
/// While this file exists in a mirrored volume, the driver mounts it only for a restore.
pub const RESTORE_HOLD: &str = ".hive-restoring";
