//! Stacks from Compose files, which run beside the inventory's services.

pub(crate) mod conflicts;
pub(crate) mod declared;
pub mod deploy;
mod host_ports;
pub mod listing;
pub mod removal;
pub mod sources;
mod volumes;
