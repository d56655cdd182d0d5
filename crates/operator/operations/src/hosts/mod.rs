//! Applies roles to running hosts, and upgrades them.

pub mod roles;
pub mod upgrade;
