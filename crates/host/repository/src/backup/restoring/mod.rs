//! Restoring backups: choosing them, writing them, and undoing that.

pub(crate) mod apply;
pub(crate) mod beside;
pub(crate) mod choice;
pub(crate) mod clones;
pub(crate) mod download;
pub(crate) mod extract;
pub(crate) mod fit;
pub(crate) mod journal;
pub(crate) mod place;
pub(crate) mod restore;
pub(crate) mod retrieve;
pub(crate) mod step;
pub(crate) mod undo;
