//! Bakes a stage's golden image.

pub mod bake;
pub mod bundle;
pub mod cache;
pub mod chroot;
pub mod confinement;
pub mod deb;
pub mod derived;
pub mod drbd;
pub mod fetch;
pub mod format;
pub mod gce;
pub mod lock;
pub mod media;
pub mod modules;
pub mod namespace;
pub mod node_programs;
pub mod oci;
pub mod prerequisites;
pub mod progress;
pub mod recipe;
pub mod site_layer;
pub mod tools;
pub mod tree;
pub mod verify;
pub mod vm_image;
