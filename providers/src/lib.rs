//! Creates, stops and deletes a stage's machines.

pub mod qemu;

use hive_context::{context_folder, error, output};
use hive_seeds::{host_key, machines, seeds};
use hive_ssh::ssh_files;
