//! Operations on a stage. Start with [`site_folder::SiteFolder::open`], and pass a [`phase_context::Context`] to:
//!
//! | module | operation |
//! |---|---|
//! | [`check`], [`plan`], [`apply`] | validates the site, compares it with the stage, and applies the differences |
//! | [`sequence`], [`phases`] | runs phases |
//! | [`baking`], [`exports`], [`install_media`] | builds the host image and its formats |
//! | [`zones`], [`infrastructure`] | creates machines |
//! | [`setup`] | waits for hosts, and delivers seeds and settings |
//! | [`images`], [`roles`] | builds container images and runs Ansible roles |
//! | [`desired`], [`deployment`] | plans and deploys networks and services |
//! | [`stack`] | deploys, lists and removes stacks |
//! | [`volumes`], [`mirrored`], [`retire`] | manages volumes, and removes hosts |
//! | [`site_status`] | queries hosts and services |
//! | [`upgrade`], [`keys`] | replaces host images and keys |
//! | [`repository`], [`zabbix`] | configures backups, logs and monitoring |

pub mod apply;
pub mod args;
pub mod baking;
pub mod check;
pub mod cloud;
pub mod cluster;
pub mod confirmation;
pub mod credentials;
pub mod deployment;
pub mod desired;
pub mod dry_run;
pub mod exports;
pub mod hive_variables;
pub mod hive_wide;
pub mod images;
pub mod infrastructure;
pub mod install_media;
pub mod keys;
pub mod machines;
pub mod mirrored;
pub mod moment;
pub mod names;
pub mod outside;
pub mod pending;
pub mod phase_context;
pub mod phase_inputs;
pub mod phase_options;
pub mod phases;
pub mod plan;
pub mod progress;
pub mod proxy;
pub mod random;
pub mod rebalance;
pub mod repository;
pub mod retire;
pub mod roles;
pub mod secrets;
pub mod sequence;
pub mod service_names;
pub mod setup;
pub mod site_folder;
pub mod site_status;
pub mod stack;
#[cfg(test)]
mod test_stages;
pub mod upgrade;
pub mod variables;
pub mod vault;
pub mod volumes;
pub mod zabbix;
pub mod zones;

use hive_context::{calendar, context_folder, error, output};
use hive_seeds::{admin_key, known_swarm, seeds, site_keys};
use hive_ssh::{remote, ssh_files};
