//! The crate's integration tests, in one binary to save link time.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod addresses;
mod neighbours;
mod ports;
mod site;
