//! The crate's integration tests, in one binary to save link time.

mod lease;
mod sets;
mod upkeep;
