//! Keys and logins, and what keeps operators from undoing each other's work. Start at [`guard`].

mod checkout;
pub(crate) mod claim;
pub mod credentials;
mod edits;
pub mod guard;
pub mod history;
pub(crate) mod host_copy;
pub mod keys;
pub(crate) mod manager;
mod numbers;
pub(crate) mod operator_changes;
pub mod operators;
pub mod release;
mod stage_lock;
mod team;
