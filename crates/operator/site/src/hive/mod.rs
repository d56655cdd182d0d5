//! A hive definition: stages, hosts, networks, image settings.
//!
//! | module | what it decides |
//! |---|---|
//! | `definition`, `stage_section`, `attributes` | the keys of a definition |
//! | `provider`, `rules`, `stage_keys` | which key goes with which provider |
//! | `layout`, `machine`, [`addresses`] | how many hosts, their roles, sizes, addresses, zones |
//! | [`cloud`] | the keys that only clouds have |
//! | `hardware` | which machine is which host |
//! | `links`, `public_addresses` | options of interfaces; stages outside a private network |
//! | [`decisions`] | what a stage has to state, since no default is safe |
//! | `witness` | the node that only votes |
//! | [`internal`] | how `internal_cidr` is shared out |
//! | `stage_settings`, `templated` | what of a stage depends on variables, and is a template itself |
//! | `sealed`, `package_sources` | `mirror`, `image` and `drbd` |

pub mod addresses;
mod architecture;
mod attributes;
pub mod cloud;
pub mod decisions;
pub mod definition;
mod encryption;
pub mod firewall;
pub mod hardware;
pub mod host;
mod host_options;
mod host_ports;
mod install;
pub mod internal;
pub mod kickstart;
mod layout;
mod links;
mod machine;
pub mod network;
mod network_checks;
mod operator_keys;
mod operators;
mod package_sources;
pub mod provider;
mod public_addresses;
mod rules;
pub mod sealed;
pub mod shared_repository;
pub mod stage;
mod stage_keys;
mod stage_section;
pub mod stage_settings;
pub mod templated;
mod witness;
