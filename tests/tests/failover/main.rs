//! Power cuts and sick hosts under a service, on three VMs.
#![allow(clippy::unwrap_used)]

mod chaos;
mod compose;
mod connections;
mod https;
mod postgresql;
mod scale;
mod sick;
#[path = "../runner/site.rs"]
mod site;
