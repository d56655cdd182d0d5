//! The boot entry, the disks and the layers of `/etc`.

pub mod clock;
pub(crate) mod disk_growth;
pub mod entry;
pub mod esp;
pub mod layers;
pub mod mirrored_disk;
