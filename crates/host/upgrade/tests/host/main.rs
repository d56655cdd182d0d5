//! The slot writer and the agent on disk files, and the rollout lock in a real swarm.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod agent;
mod disk;
mod fixture;
mod lock;
mod resync;
mod services;
mod slots;
