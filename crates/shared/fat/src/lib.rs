//! FAT12, FAT16 and FAT32 volumes, made, filled and read without mounting them.
//!
//! [`format()`] creates an empty volume with the crate `fatfs`. [`Volume`] reads and changes one without it, because
//! `fatfs` 0.3.6 does not order its writes for a power failure, writes directories that `fsck.fat` rejects, and does not
//! detect cyclic chains on a damaged drive. What is written depends only on the arguments: every timestamp is FAT's
//! first day, and space is allocated in the order of the calls.
//!
//! Format: Microsoft, "FAT: General Overview of On-Disk Format", version 1.03.

mod atomic;
mod directory;
mod error;
mod format;
mod geometry;
mod name;
mod table;
mod volume;

pub use directory::Entry;
pub use error::FatError;
pub use format::format;
pub use geometry::FatKind;
pub use volume::Volume;
