//! Administration of mirrored volumes, without I/O. An [`Observation`] goes in, and findings or a [`Plan`] come out.
//!
//! | module | purpose |
//! |---|---|
//! | [`status`], [`doctor`] | what is wrong, and the commands that repair it |
//! | [`accept`] | continuing with a lone or stale replica |
//! | [`adopt`] | recreating records from the hosts' disks |
//! | [`relocate`], [`retire`] | moving replicas |
//! | [`snapshots`] | creating, restoring and deleting snapshots |
//! | [`plan_text`], [`progress`], [`verify`] | parts of `hive build-volumes` and `hive volumes verify` |

pub mod accept;
pub mod adopt;
pub mod doctor;
mod observation;
mod plan;
pub mod plan_text;
pub mod progress;
pub mod relocate;
pub mod retire;
pub mod snapshots;
pub mod status;
pub mod verify;

pub use observation::{Observation, Reports};
pub use plan::{Error, Goal, Operation, Plan};
