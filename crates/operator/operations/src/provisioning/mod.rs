//! Builds the host image and creates machines.

pub mod audit;
pub mod baking;
pub mod cloud;
pub mod exports;
pub mod infrastructure;
pub mod install_media;
pub mod machines;
pub mod zones;
