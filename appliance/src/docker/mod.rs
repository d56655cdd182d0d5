//! This host's Docker Engine: the client that all other modules use, and the engine's configuration and images.

mod client;
pub(crate) mod image_cleanup;
pub mod network;
mod ping;
pub mod storage;

pub(crate) use client::{Client, Error};
pub use ping::{DockerError, swarm_sign, version};
