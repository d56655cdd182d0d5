//! Backups of services, mirrored volumes and the repository host's own data.

mod create;
mod job;
mod listing;
mod offsite;
pub(crate) mod restore;
mod shell;
pub(crate) mod snapshot;
mod state;
mod store;
mod stream;
mod volume;

pub(crate) use create::run;
pub use listing::{BackupFile, Listing, receive};
pub(crate) use listing::{list, send};
pub use restore::{RestoreStep, Selection};
pub(crate) use state::health;
pub use state::{Health, notices};
