//! The status of a stage, with its mirrored volumes.

pub mod volumes;

pub use hive_operations::site_status::*;
