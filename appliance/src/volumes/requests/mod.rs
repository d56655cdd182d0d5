//! Serves requests about volumes.

pub(super) mod operator;
pub(super) mod peer;
