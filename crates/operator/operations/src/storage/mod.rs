//! Volumes.

pub mod mirrored;
pub mod transfer;
pub mod volumes;
