//! The agent's work on this host's snapshots from before updates and restores.

use hive_snapshots::instant::{self, Order};
use hive_snapshots::kept::{self, Snapshot, UNDO};
use hive_snapshots::replica;
use hive_system::{Failure, Program};
use hive_volumes::VolumeName;
use hive_volumes::inspection::Request;
use serde::{Deserialize, Serialize};

use crate::backup::saving::pool::CRITICAL_USAGE;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::report::{self, Stage};

/// What is done with a snapshot.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Succeed if it exists, and keep it for another day.
    Keep,
    /// Make it the content of its volume.
    Switch,
}

/// What is done with the snapshot [`UNDO`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Undo {
    /// Only a repository host of release 0.5.0 requests this.
    Create,
    Remove,
}

pub fn serve(host: &Host, volume: &str, id: &str, action: Action) -> Result {
    Snapshot::new(&host.root, volume, id)?.keep()?;
    if let Action::Switch = action {
        let request = Request::Switch {
            volume: VolumeName::new(volume).context(volume)?,
            snapshot: id.parse().context(id)?,
        };
        let hived = Program::new("hived").args(["volumes", "request"]);
        match hived.arg(serde_json::to_string(&request)?).output() {
            Err(Failure::Failed { stderr, .. }) => fail!("{}", stderr.trim()),
            result => drop(result?),
        }
    }
    Ok(())
}

pub fn undo(host: &Host, volume: &str, action: Undo) -> Result {
    let order = Order {
        id: UNDO.into(),
        volumes: [(volume.into(), false)].into(),
        ..Order::default()
    };
    Ok(match action {
        Undo::Create => instant::take(&host.root, &report::volumes(host), &order, &mut || Ok(())),
        Undo::Remove => Snapshot::new(&host.root, volume, UNDO)?.remove(),
    }?)
}

/// Removes the snapshots that are old or endanger their pool.
pub fn expire(host: &Host) -> Result {
    kept::migrate(&host.root).unwrap_or_else(log);
    for snapshot in Snapshot::all(&host.root)? {
        let name = &snapshot.logical_volume;
        // If no host responds, it is given up, since a full pool would fail all of its volumes.
        let is_needed = || Stage::gather(host).is_restoring(snapshot.volume());
        match snapshot.expire(|group| is_pool_critical(host, group, name), is_needed) {
            Ok(None) => {}
            Ok(Some(cause)) => log(format_args!("removed snapshot {name}: {cause}")),
            Err(error) => log(format_args!("{name}: {error}")),
        }
    }
    Ok(())
}

/// Whether the pool of a logical volume is nearly full. LVM is queried only once hived reports such a pool in its group.
fn is_pool_critical(host: &Host, group: &str, name: &str) -> hive_snapshots::Result<bool> {
    let mut pools = report::other_pools(host);
    pools.extend(report::status(host).and_then(|status| status.volumes?.pool));
    pools.retain(|pool| pool.group == group && pool.used.max(pool.notes_used) > CRITICAL_USAGE);
    if pools.is_empty() {
        return Ok(false);
    }
    let own = replica::logical_volumes(group)?
        .into_iter()
        .find(|it| it.name == name);
    Ok(own
        .and_then(|it| it.pool)
        .is_some_and(|own| pools.iter().any(|it| it.pool == own)))
}
