//! Who may change a stage, one at a time, and the record of it.
//!
//! Seeds list the [`operators`] in a [`key_list`]. sshd runs the [`gate`] for those who are not administrators, which offers a filtered
//! Docker API and [`release`]. The [`lock`] and the [`history`] are Docker configs.
//! [`jobs`] run before a release, on a schedule or on request.
//! Every change of a service follows the [`sequence`].
//! [`local_data`] keeps a service with its volumes, and [`failed_releases`] remembers an update until it is resolved.

mod client;
mod deployer;
pub mod drain;
pub mod failed_releases;
pub mod gate;
pub mod history;
pub mod host_key_proof;
pub mod jobs;
pub mod key_list;
pub mod local_data;
pub mod lock;
pub mod operators;
pub mod probes;
mod process;
mod read_only;
pub mod release;
pub mod sequence;
