//! What happens when a host is lost or sick.
//!
//! | Module | Runs on | Job |
//! |---|---|---|
//! | [`fence`] | The primary | Records that the peer's replica is outdated, so that I/O can resume |
//! | [`takeover`] | Both replicas | Moves a volume off a host that is still connected |
//! | [`reboot`] | A former primary | Reboots after another host has taken over |
//! | [`eviction`] | Managers | Tracks the hosts that `crate::eviction` evicts |
//! | [`labels`] | The leader | Keeps the node labels that services are constrained by |
//! | [`replacement`] | The leader | Moves the replicas of a host that stays down, or whose disk stays failed |

mod eviction;
pub mod fence;
pub(super) mod labels;
mod reboot;
pub(super) mod replacement;
pub(super) mod takeover;
