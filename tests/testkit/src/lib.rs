//! Fixtures shared by the tests of all crates. Product crates use this only as a dev-dependency.

#![allow(clippy::unwrap_used, reason = "a fixture fails its test by panicking")]

pub mod cloud;
pub mod databases;
mod engine;
pub mod host;
mod key_rotation;
mod namespace;
pub mod networkd;
mod prerequisites;
mod python;
pub mod released;
mod switch;
mod wait;

pub use engine::Engine;
pub use host::{HostSpec, with_dockerd};
pub use key_rotation::engine_with_key_rotation;
pub use namespace::Namespace;
pub use prerequisites::{missing, skip, which};
pub use python::venv;
pub use switch::Switch;
pub use wait::wait;
