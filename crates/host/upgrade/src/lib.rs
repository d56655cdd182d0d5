//! Upgrades and reconfigures running hosts.
//!
//! The CLI uses [`client`] to talk over ssh to an [`agent`] on each host, in the terms of [`protocol`].
//! The agent writes an [`image`] to the host's [`slots`]. [`rollout`] decides, without I/O, which host
//! may restart next.

pub mod agent;
pub mod changes;
pub mod client;
pub mod image;
pub mod manifest;
pub mod protocol;
pub mod rollout;
pub mod services;
pub mod slots;
pub mod swarm;
pub mod uki;
