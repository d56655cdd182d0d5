//! The host's own network: interfaces, tunnels, firewall, time synchronization and the load balancer's health check.

pub(crate) mod cluster_address;
pub mod health;
pub(crate) mod host_ports;
pub(crate) mod https;
pub(crate) mod hung_cards;
pub(crate) mod interfaces;
pub(crate) mod load_balancers;
pub(crate) mod overlay_addresses;
pub(crate) mod time_sync;
pub mod wireguard;
