//! The documents that a site's machines exchange.
//!
//! This crate opens no file and starts no program: parsers take text, so every rule in it is
//! tested without a disk. Start at [`disk`] for the
//! contract between the baked image and the machine that boots it, at [`seed`] for what makes one
//! machine *this* host, at [`node`] for what a machine reports back, and at [`image`] for what a
//! site may choose about its image.

pub mod architecture;
pub mod checkpoints;
pub mod cloud;
pub mod disk;
pub mod encryption;
pub mod firewall;
pub mod follow;
pub mod image;
pub mod image_name;
pub mod install;
pub mod jobs;
pub mod kills;
pub mod mirror;
pub mod node;
pub mod options;
pub mod resync;
pub mod seed;
pub mod settings;
pub mod syntax;
pub mod upgrade;
pub mod usage;
pub mod volumes;
pub mod wireguard;
