//! Reads and validates the site directory: inventory, variables and secrets.

pub mod check;
pub mod dry_run;
pub mod hive_variables;
pub mod hive_wide;
pub mod outside;
pub mod proxy;
pub mod random;
pub mod secrets;
pub mod service_names;
pub mod site_folder;
pub(crate) mod unread;
pub mod vault;
