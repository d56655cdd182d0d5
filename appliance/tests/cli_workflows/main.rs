//! The CLI against real daemons, in namespaces that have no route out. Each module covers one workflow.

#![allow(clippy::unwrap_used, reason = "tests")]

mod buildkit;
mod database;
mod domains;
mod firewall;
mod forward;
mod health;
mod jobs;
mod keys;
mod packages;
mod pins;
mod plugins;
mod proxy_benchmark;
mod registry;
mod removal;
mod retire;
mod safeguards;
mod stacks;
mod stage;
mod team;
mod timing;
mod usage;
mod zones;
