//! Keys and logins, and what keeps operators from undoing each other's work. Start at [`guard`].

pub(crate) mod delivery;
pub mod guard;
pub(crate) mod host_copy;
pub mod keys;
pub(crate) mod operator_changes;
pub mod operators;
mod team;
mod wireguard;
