//! Container images: [`build`] creates one from locked Debian packages, and [`archive`] reads and
//! writes OCI layouts and `docker save` archives. Layers are streamed, never held in memory.

pub mod archive;
mod blob;
mod config;
mod from_lock;
mod image;
pub(crate) mod layer;
mod members;
mod owners;
mod reader;
#[cfg(test)]
mod reader_tests;
mod split;
#[cfg(test)]
mod tests;

pub use blob::{Blob, Digest};
pub use config::RunConfig;
pub use from_lock::{ImageSpec, PackageLayer, build, package_layer, set_name};
pub use image::{Descriptor, Image, MANIFEST_TYPES, Manifest};
