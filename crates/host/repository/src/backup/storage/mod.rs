//! Where backups are kept, and for how long: the backup directory and the off-site repository.

pub(crate) mod archive;
pub(crate) mod budget;
pub(crate) mod catalog;
pub(crate) mod copies;
pub(crate) mod damage;
pub(crate) mod history;
pub(crate) mod incremental;
pub(crate) mod listing;
pub(crate) mod offsite;
pub(crate) mod rebuild;
pub(crate) mod record;
pub(crate) mod restic_locks;
pub(crate) mod retention;
pub(crate) mod scratch;
pub(crate) mod store;
