//! A stage's keys and its hosts' seeds. [`seeds::Seeder`] creates and signs seeds, and
//! [`seed_target`] writes them to images and drives. [`shared_state`] shares the keys among the [`roster`].

pub mod admin_key;
pub mod exposure;
pub mod first_keys;
pub mod git;
pub mod growth;
pub mod host_key;
pub mod known_swarm;
pub mod machines;
pub mod personal_key;
pub mod roster;
pub mod rotated_host_key;
pub mod rotation;
pub mod seed_target;
pub mod seeds;
pub mod shared_state;
pub mod site_keys;

use hive_context::{calendar, context_folder, error};
use hive_ssh::ssh_files;
