//! Placement sets, in a model of Swarm's scheduler and of the lease. `HIVE_SEEDS` sets the number of random stages.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cases;
mod random;
mod world;
