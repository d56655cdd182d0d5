//! The crate's integration tests, in one binary to save link time.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod foreign_disks;
mod growing;
mod preparing;
mod site;
