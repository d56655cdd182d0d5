//! The daemons of a host: `hived`, its subcommands, and `follow-swarm-service`.
//!
//! Every loop is level-triggered: it observes the current state, decides without I/O, and applies the result. A missed
//! event only delays it.
//!
//! | Module | Job |
//! |---|---|
//! | [`daemon`] | Starts the parts of `hived` |
//! | [`boot`] | Marks the boot successful, prepares and grows disks, applies the layers of `/etc` |
//! | [`status`] | Observes the host and reports its status |
//! | [`membership`] | Joins the swarm, and drains the node for a reboot |
//! | `eviction` | Moves services off a dead host before Swarm marks it down |
//! | [`volumes`] | Mirrored volumes |
//! | [`virtual_ips`] | Addresses and node labels that follow containers; a separate process |
//! | [`guard`] | Keeps containers from starving the host; a separate process |
//! | [`network`] | Interfaces, WireGuard, the firewall's ports, time, and the load balancer's health check |
//! | [`docker`], [`swarm`] | The Docker client and Docker's configuration; requests about the swarm |
//! | [`peers`] | Mutual TLS between hosts |

pub mod boot;
pub mod calendar;
pub mod daemon;
pub mod docker;
pub mod durable;
mod error;
mod eviction;
pub mod guard;
pub mod logging;
pub mod membership;
pub mod network;
pub mod notify;
pub mod paths;
pub mod peers;
pub mod status;
pub mod swarm;
pub mod unix_socket;
pub mod virtual_ips;
pub mod volumes;
