//! Operations on a stage. Start with [`site_folder::SiteFolder::open`], and pass a [`phase_context::Context`] to an
//! operation. Each layer uses only those above it in this table, which `cargo xtask check` reads and enforces.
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

// Released paths, for other crates only. New modules are not added here.
pub use access::{credentials, keys};
pub use hosts::{retire, setup, upgrade};
pub use invocation::{args, confirmation, moment, names, phase_options, progress, variables};
pub use provisioning::{cloud, exports, infrastructure, install_media, machines, zones};
pub use repository::zabbix;
pub use site::{
    check, dry_run, hive_variables, hive_wide, outside, proxy, random, secrets, service_names,
    site_folder, vault,
};
pub use storage::{mirrored, volumes};
pub use workflow::{apply, pending, phase_context, phase_inputs, phases, plan, sequence};
pub use workloads::{cluster, deployment, desired, images, rebalance, roles, stack};

use hive_context::{calendar, context_folder, error, output};
use hive_seeds::{admin_key, known_swarm, seeds, site_keys};
use hive_ssh::{remote, ssh_files};
