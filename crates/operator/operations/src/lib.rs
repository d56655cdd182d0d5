//! Operations on a stage. Start with [`site_folder::SiteFolder::open`], and pass a [`phase_context::Context`] to:
//!
//! | module | subject |
//! |---|---|
//! | [`invocation`] | options, variables, prompts and progress |
//! | [`site`] | reads and validates the inventory and its secrets |
//! | [`workflow`] | plans changes and runs each [`Phase`] |
//! | [`provisioning`] | builds the host image and creates machines |
//! | [`hosts`] | sets up, queries, upgrades and retires hosts |
//! | [`access`] | keys and logins |
//! | [`workloads`] | container images, services and stacks |
//! | [`storage`] | volumes |
//! | [`repository`] | backups, logs and monitoring |

pub mod access;
pub mod hosts;
pub mod invocation;
pub mod provisioning;
pub mod repository;
pub mod site;
pub mod storage;
#[cfg(test)]
mod test_stages;
pub mod workflow;
pub mod workloads;

pub use workflow::phase::Phase;

// The paths of release 0.2.0. New modules are not added here.
pub use access::{credentials, keys};
pub use hosts::{retire, setup, site_status, upgrade};
pub use invocation::{args, confirmation, moment, names, phase_options, progress, variables};
pub use provisioning::{baking, cloud, exports, infrastructure, install_media, machines, zones};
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
