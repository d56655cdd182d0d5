//! Creates, stops and deletes a stage's machines. [`Provider`] is the interface; [`qemu`] and
//! [`cloud`] implement it.

#[cfg(feature = "aws")]
mod aws;
mod azure;
pub mod cloud;
mod connect;
mod gcp;
mod openstack;
pub mod prepared;
mod provider;
pub mod qemu;

pub use provider::{Goal, Plan, Provider, Selection};

use hive_context::{context_folder, error, output};
use hive_seeds::{host_key, machines, seeds};
use hive_ssh::ssh_files;
