//! Mirrored volumes on this host. `hive_volumes` makes the decisions; this module observes and executes.
//!
//! Each part uses only those above it.
//!
//! | Part | Job |
//! |---|---|
//! | `executor`, `coalesce`, `locks`, `label_requests` | Programs with timeouts, shared observations, locks and wake-ups |
//! | `records` | Volume records in Swarm's Raft store, locally or through a manager; requests to peers |
//! | `storage` | LVM, file systems and mounts |
//! | `drbd` | DRBD's state, commands, resource files and handlers |
//! | `host` | The parts above, for one host |
//! | `failover` | Fencing, takeover, node labels and replacement |
//! | `reconcile` | One pass per volume: observe, get the next step, execute it, back off |
//! | `requests`, [`plugin`] | Requests of peers, the operator and Docker |
//! | `api` | The public methods of [`Host`] |

mod api;
mod coalesce;
mod drbd;
mod error;
mod executor;
mod failover;
mod host;
mod label_requests;
mod locks;
pub mod plugin;
mod reconcile;
mod records;
mod requests;
#[cfg(test)]
pub(crate) mod sample;
mod storage;

use std::sync::Arc;

use hive_inventory::seed::Seed;
use tokio::sync::watch;

pub use drbd::{io_error, resync};
pub use failover::fence;
pub use host::Host;
pub use locks::Held;
pub(crate) use locks::locked;
pub use reconcile::observe::HereOwned;
pub use reconcile::{power, report};
pub(crate) use records::{is_evicted, short};
pub(crate) use requests::operator::serve as serve_request;
pub use requests::peer::answers;

use crate::membership::View;
use crate::membership::site::{Place, place};
use crate::paths::Paths;

/// This host's volume state, or `None` for a host outside the swarm.
pub fn host(
    seed: Option<&Seed>,
    paths: &Paths,
    view: watch::Receiver<View>,
) -> Result<Option<Arc<Host>>, String> {
    let Place::Hive(hive) = place(seed) else {
        return Ok(None);
    };
    let disk = seed.and_then(|seed| seed.disks.mirrored.clone());
    Ok(Some(Arc::new(Host::new(paths.clone(), &hive, disk, view)?)))
}

/// Reconciles this host's volumes until the process exits.
pub async fn run(host: Arc<Host>) {
    tokio::spawn(failover::replacement::run(Arc::clone(&host)));
    tokio::spawn(failover::labels::run(Arc::clone(&host)));
    tokio::spawn(failover::takeover::run(Arc::clone(&host)));
    reconcile::run(host).await;
}
