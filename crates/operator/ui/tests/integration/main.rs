//! The crate's integration tests, in one binary to save link time.

mod browser;
mod chromium;
mod engine;
mod server;
mod snapshot;
mod swarm;
