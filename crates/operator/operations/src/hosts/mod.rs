//! Sets up, queries, upgrades and retires running hosts.

pub mod retire;
pub mod setup;
pub mod site_status;
pub mod upgrade;
