//! Reads the site directory: inventory, variables and secrets.

pub mod clear_text;
pub mod credentials;
pub mod encrypted;
pub(crate) mod git;
pub mod hive_variables;
pub mod names;
pub mod outside;
pub mod pending;
pub mod phase_context;
pub mod phase_options;
pub mod proxy;
pub mod random;
pub mod secrets;
pub mod service_names;
pub mod site_folder;
pub(crate) mod unread;
pub mod vault;
