//! Restoring backups: choosing them, writing them, and undoing that.

pub(crate) mod abort;
pub(crate) mod apply;
pub(crate) mod beside;
pub(crate) mod choice;
pub(crate) mod download;
pub(crate) mod extract;
pub(crate) mod fit;
mod prepare;
pub(crate) mod receiver;
pub(crate) mod restore;
pub(crate) mod retrieve;
mod undo;
mod write;
