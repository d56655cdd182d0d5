//! The snapshots before an update, and the rollback to them. [`hive_access::checkpoints`] has their records.
//!
//! A manager has all replicas snapshotted at one instant (`instant`). Each host keeps its snapshots until they expire
//! (`local`). The repository host restores them like a backup, together with the services' definitions (`rollback`).

pub(crate) mod instant;
pub(crate) mod local;
pub(crate) mod rollback;
