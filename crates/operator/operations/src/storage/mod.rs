//! Volumes.

pub mod conversion;
pub mod mirrored;
pub mod transfer;
pub mod volumes;
