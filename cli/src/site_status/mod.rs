//! The status of a stage, with its mirrored volumes.

pub use hive_operations::site_status::*;
pub use hive_storage::status as volumes;
