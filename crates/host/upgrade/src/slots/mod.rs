//! The system disk of a running host: two root slots and the EFI system partition (ESP).
//!
//! Whatever write is interrupted, the boot loader selects a complete image.

pub mod esp;
mod transfer;

pub use transfer::Transfer;
