//! Putting seeds onto finished images and sticks, without touching anything but their seed volume.
//!
//! [`place`] finds the volume, [`raw`] writes to files and devices byte for byte, [`qcow2`] to
//! images in QEMU's format, and [`target`] decides which it is.

mod disk;
mod ova;
mod place;
mod qcow2;
mod raw;
mod target;

pub use disk::create_disk;
pub use ova::create_ova;
pub use target::{into_device, into_image};

#[cfg(test)]
mod tests;
