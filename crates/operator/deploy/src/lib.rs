//! From what is wanted of a swarm to a swarm that has it, with a plan that can be shown in between.
//!
//! ```text
//! from_site ─► Desired ─┐
//!                       ├─► plan ─► apply ─► convergence::wait
//! swarm ─────► Actual ──┘
//! ```
//!
//! Start with [`desired`]: sites and compose files are mapped to it. [`actual`] reads the swarm,
//! [`images`] pulls and tells what runs, [`plan`] compares, [`apply`] writes, [`convergence`] waits.
//! Nothing is printed here.

pub mod actual;
pub mod apply;
pub mod connectivity;
pub mod convergence;
pub mod desired;
pub mod engine;
pub mod error;
pub mod failover;
pub mod from_site;
pub mod images;
pub mod logins;
pub mod managers;
pub mod pending;
pub mod plan;
pub mod reachability;
pub mod rollback;
mod shape;
mod stacks;

pub use error::Error;
pub use shape::{DATA_HOST, split_image};
pub use stacks::stack_of;
