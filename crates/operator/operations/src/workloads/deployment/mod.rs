//! From a plan to a swarm that has it: what the commands that change networks, volumes and services
//! have in common.
//!
//! | file | what it holds |
//! |---|---|
//! | `connected.rs` | the swarm and all hosts |
//! | `pulls.rs` | images on the hosts before an update |
//! | `missing.rs` | networks and volumes that services need and nobody made yet |
//! | `sequence.rs` | the steps of every deployment; start here |
//! | `networks.rs`, `services.rs` | the phases `build-networks` and `deploy-services` |
//! | `safeguards.rs` | blocks the steps that would lose data, as found by `local_data.rs` and `data_hosts.rs` |
//! | `first_mount.rs` | refuses an empty volume in place of one with data |
//! | `plan_text.rs` | a plan as people read it |
//! | `reveal.rs` | values that plans do not show |
//! | `approval/` | limits a command to the plan that was confirmed |
//! | `proxy_first.rs` | updates the HTTPS proxy before other services |
//! | `carrying_out.rs` | carries a plan out, and says how far it came |
//! | `waiting.rs` | waits until services run |
//! | `failure.rs` | why a service did not start |
//! | `anonymous_volumes.rs` | data of running tasks that a restart would lose |
//! | `passwords.rs` | passwords that a database reads only once |
//! | `account.rs` | what state things are in when Ctrl-C ends it |

pub mod account;
pub mod anonymous_volumes;
pub(crate) mod approval;
pub mod carrying_out;
pub mod closed_ports;
pub mod connected;
mod data_hosts;
pub mod failure;
pub(crate) mod first_mount;
pub(crate) mod local_data;
pub mod missing;
pub(crate) mod missing_images;
pub mod networks;
pub(crate) mod passwords;
pub mod plan_text;
pub(crate) mod platforms;
mod proxy_first;
pub mod pulls;
pub mod reachability;
pub mod reveal;
pub(crate) mod safeguards;
pub mod sequence;
pub mod services;
mod transfer;
pub mod waiting;
