//! The host's own network: interfaces, tunnels, firewall, time synchronization and the load balancer's health check.

pub mod health;
pub(crate) mod host_ports;
pub(crate) mod https;
pub(crate) mod interfaces;
pub(crate) mod overlay_addresses;
pub(crate) mod time_sync;
pub mod wireguard;
