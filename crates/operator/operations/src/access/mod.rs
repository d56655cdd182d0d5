//! Keys and logins.

pub mod credentials;
pub mod keys;
