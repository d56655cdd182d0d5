//! Container images. [`archive`] reads and writes OCI layouts and `docker save` archives. Layers are streamed, never
//! held in memory.

pub mod archive;
mod blob;
mod config;
mod image;
pub(crate) mod layer;
pub(crate) mod members;
mod reader;
#[cfg(test)]
mod reader_tests;
mod spec;
pub(crate) mod split;
#[cfg(test)]
mod tests;

pub use blob::{Blob, Digest};
pub use config::RunConfig;
pub use image::{Descriptor, Image, MANIFEST_TYPES, Manifest};
pub use spec::{ImageSpec, set_name};
