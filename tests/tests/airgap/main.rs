//! Suite `airgap`: images from the lock, bundles, the site registry and preloaded install media.

#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

mod disconnected;
mod lock;
