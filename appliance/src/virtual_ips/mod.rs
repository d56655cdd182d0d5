//! `follow-swarm-service`: virtual IPs and node labels that follow containers.
//!
//! The daemon compares what services request ([`wish`]) and where their tasks run ([`view`]) with the kernel's addresses
//! and the node labels: at the start, on events and every second. Addresses, rules and labels are tagged, so a restarted
//! daemon recognizes them.
//!
//! | Module | Job | I/O |
//! |---|---|---|
//! | [`run`] | The main loop | yes |
//! | `observers`, [`engine`] | Poll Docker, the peers and the kernel | yes |
//! | `processes`, `cache` | Keep what Docker reported usable while it does not respond | yes |
//! | [`decide`] | Combines the six below; `tests/follow_simulation` runs it | no |
//! | [`quorum`] | Whether this host may hold addresses at all | no |
//! | [`ownership`] | Which service has an address | no |
//! | `selection` | Which local container it is for | no |
//! | [`leases`] | Which host holds it | no |
//! | [`address`] | The state machine of one address | no |
//! | [`marks`] | Node labels | no |
//! | `workers`, `lifetime`, `votes` | Change the kernel's state, and send lease requests | yes |
//! | [`peer_api`], [`voter`] | The handlers in `hived` | yes |

pub mod address;
mod batch;
mod cache;
pub mod decide;
pub mod engine;
mod error;
pub mod leases;
mod lifetime;
pub mod marks;
mod observation;
mod observers;
pub mod ownership;
pub mod peer_api;
mod processes;
pub mod quorum;
#[cfg(test)]
mod regression_tests;
pub mod report;
pub mod run;
#[cfg(test)]
mod sample;
mod selection;
pub mod view;
pub mod voter;
mod votes;
mod workers;

pub use hive_links::wish;
