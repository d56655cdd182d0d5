//! The crate's integration tests, in one binary to save link time.

mod host_devices;
mod host_options;
mod inputs;
mod schema;
mod servers;
mod services;
mod sites;
mod variables;
