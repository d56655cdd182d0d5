//! What lies below and above a DRBD device: its logical volume, its file system, and the containers that use it.

mod checksums;
pub(super) mod containers;
mod damage;
pub(super) mod direct;
mod error;
mod failures;
mod file_system;
mod growth;
pub(super) mod lvm;
pub(super) mod mounts;
pub(super) mod overwrite;
mod users;

pub(super) use checksums::{Checksum, Checksums};
pub(super) use error::{Error, removed};
pub(super) use failures::DiskFailures;
pub(super) use file_system::FileSystems;
pub(super) use lvm::Lvm;
pub(super) use users::UserLists;
