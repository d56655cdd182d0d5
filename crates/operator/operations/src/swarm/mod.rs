//! The connection to the swarm, the stage lock and the history.

pub(crate) mod checkout;
pub(crate) mod claim;
pub mod cluster;
pub mod confirmation;
mod edits;
pub mod history;
pub(crate) mod manager;
pub(crate) mod numbers;
pub(crate) mod policy;
pub(crate) mod single_node;
pub(crate) mod stage_lock;
