//! Applies roles to running hosts, and upgrades them.

pub mod roles;
pub mod upgrade;

// Released paths, for other crates only.
pub use crate::site_status;
pub use crate::workflow::retire;
pub use crate::workflow::setup;
