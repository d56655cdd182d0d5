//! Creates machines and their media.

pub mod audit;
pub mod cloud;
pub mod exports;
pub mod infrastructure;
pub mod install_media;
pub mod machines;

// Released paths, for other crates only.
pub use crate::baking;
pub use crate::workflow::zones;
