//! What a host does for the HTTPS proxy that runs on it.

pub(crate) mod certificates;
pub(crate) mod ipv6;
