//! Backup and restore of a mirrored volume, as seen from the repository host.

use std::collections::BTreeSet;

use hive_inventory::seed::Peer;
use hive_inventory::volumes::VolumeReport;

use super::stream::{END_MARKER, Sink, copy_until};
use crate::agent;
use crate::error::{Result, fail};
use crate::host::Host;
use crate::report::Stage;

pub const MOUNT_POINT: &str = "/volume";

fn reports<'a>(
    stage: &'a Stage,
    name: &'a str,
) -> impl Iterator<Item = (&'a Peer, &'a VolumeReport)> {
    stage.reports().filter_map(move |(peer, report)| {
        Some((
            peer,
            report
                .status
                .as_ref()?
                .volumes
                .as_ref()?
                .volumes
                .get(name)?,
        ))
    })
}

/// The mirrored volumes that the responding hosts know.
pub fn names(stage: &Stage) -> BTreeSet<String> {
    let reports = stage
        .reports()
        .filter_map(|(_, report)| report.status.as_ref()?.volumes.as_ref());
    let volumes = reports.flat_map(|report| &report.volumes);
    volumes
        .filter(|(_, volume)| !volume.removing)
        .map(|(name, _)| name.clone())
        .collect()
}

/// A host on which a container uses the volume.
pub fn user<'a>(stage: &'a Stage, name: &'a str) -> Option<&'a Peer> {
    reports(stage, name).find_map(|(peer, volume)| (volume.users > 0).then_some(peer))
}

/// The host with current data, preferably the primary.
pub fn current_replica<'a>(stage: &'a Stage, name: &'a str) -> Result<&'a Peer> {
    let resources = || {
        reports(stage, name).filter_map(|(peer, volume)| Some((peer, volume.resource.as_ref()?)))
    };
    // A disconnected secondary can call itself UpToDate while the primary moves on.
    let current = resources().filter(|(_, resource)| {
        let connected = resource.peers.is_empty()
            || resource.peers.values().any(|peer| {
                peer.disk != "DUnknown"
                    && !matches!(peer.connection.as_str(), "Trying" | "StandAlone")
            });
        resource.disk == "UpToDate" && !resource.suspended && (resource.primary || connected)
    });
    match current.max_by_key(|(_, resource)| resource.primary) {
        Some((peer, _)) => Ok(peer),
        None => fail!(
            "no host has a current replica of volume {name} (see `hive volumes`){}",
            stage.unreachable()
        ),
    }
}

pub fn archive(host: &Host, stage: &Stage, name: &str, sink: Sink<'_>) -> Result {
    let peer = current_replica(stage, name)?;
    if !copy_until(
        &mut agent::client::snapshot(host, peer, name)?,
        END_MARKER,
        sink,
    )? {
        fail!(
            "the archive is incomplete; see `journalctl -u hive-agent` on {}",
            peer.host
        );
    }
    Ok(())
}
