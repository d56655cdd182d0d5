//! `hive test` with power cuts, on three VMs.
#![allow(clippy::unwrap_used)]

mod https;
mod postgresql;
#[path = "../runner/site.rs"]
mod site;
