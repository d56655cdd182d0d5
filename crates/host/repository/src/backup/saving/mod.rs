//! Making backups: the run on the repository host, and the snapshots on the hosts that have the volumes.

pub(crate) mod coverage;
pub(crate) mod create;
pub(crate) mod destination;
pub(crate) mod forecast;
pub(crate) mod pool;
pub(crate) mod schedule;
pub(crate) mod scope;
pub(crate) mod session;
pub(crate) mod set_backup;
pub(crate) mod snapshot;
pub(crate) mod upload;
