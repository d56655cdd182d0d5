//! Operations on a stage. Start with [`site::site_folder::SiteFolder::open`], and pass a
//! [`site::phase_context::Context`] to an operation.
//!
//! Each layer uses only those above it in this table, which `cargo xtask check` reads and enforces.
//!
//! | layer | subject |
//! |---|---|
//! | [`invocation`] | options, variables and progress |
//! | [`site`] | reads the inventory and its secrets |
//! | [`swarm`] | the connection to the swarm, the stage lock and the history |
//! | [`repository`] | backups, logs and alerts |
//! | [`baking`] | builds the host image |
//! | [`workloads`] | container images, services and stacks |
//! | [`site_status`] | queries hosts and services |
//! | [`provisioning`] | creates machines and their media |
//! | [`storage`] | volumes |
//! | [`doctor`] | tests the hardware, and rehearses a failure |
//! | [`hosts`] | applies roles to hosts, and upgrades them |
//! | [`access`] | keys, seeds and operators |
//! | [`workflow`] | checks the site, plans changes and runs each [`Phase`] |

pub mod access;
pub mod baking;
pub mod doctor;
pub mod hosts;
pub mod invocation;
pub mod provisioning;
pub mod repository;
pub mod site;
pub mod site_status;
pub mod storage;
pub mod swarm;
#[cfg(test)]
mod test_stages;
pub mod workflow;
pub mod workloads;

pub use invocation::phase::Phase;

use hive_context::{calendar, context_folder, error, output};
use hive_seeds::{admin_key, known_swarm, seeds, site_keys};
use hive_ssh::{remote, ssh_files};
