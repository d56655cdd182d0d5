//! Creates machines and their media.

pub mod audit;
pub mod cloud;
pub mod exports;
pub mod infrastructure;
pub mod install_media;
pub mod machines;
