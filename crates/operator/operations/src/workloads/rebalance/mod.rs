//! Finds services whose tasks are unevenly spread, and restarts them.

pub mod force_update;
pub mod spread;
