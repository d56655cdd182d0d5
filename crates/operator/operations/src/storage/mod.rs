//! Volumes.

pub mod mirrored;
pub mod volumes;
