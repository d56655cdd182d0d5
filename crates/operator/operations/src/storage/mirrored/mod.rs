//! Mirrored volumes: observes the hosts and the swarm, and carries out the plans of `hive_volumes` and `hive_storage`.
//!
//! | module | purpose |
//! |---|---|
//! | [`build`] | `hive build-volumes`, from [`wanted`] and [`there`] through [`writing`] to [`waiting`] |
//! | `sets` | the placement sets of the inventory, and their moves |
//! | [`reports`] | queries the hosts over ssh |
//! | [`admin`] | observes, carries out a plan and waits for its goals |
//! | [`comparing`] | `hive volumes verify` |

pub mod admin;
pub mod build;
pub mod comparing;
pub mod reports;
pub(crate) mod sets;
pub mod there;
pub mod waiting;
pub mod wanted;
pub mod writing;

pub use hive_storage::{plan_text, progress};
