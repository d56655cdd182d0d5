//! Backup and restore of a mirrored volume, as seen from the repository host.

use std::collections::BTreeSet;

use hive_inventory::seed::Peer;
use hive_inventory::volumes::VolumeReport;
use hive_volumes::freshness::Replicas;

use super::shell::stream::{END_MARKER, Sink, copy_until};
use crate::agent;
use crate::error::{Result, fail};
use crate::host::{Host, short_name};
use crate::report::Stage;

pub const MOUNT_POINT: &str = "/volume";

pub fn reports<'a>(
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

/// A host on which a container uses the volume, or that has not unmounted it yet.
pub fn user<'a>(stage: &'a Stage, name: &'a str) -> Option<&'a Peer> {
    reports(stage, name)
        .find_map(|(peer, volume)| (volume.users > 0 || volume.mounted.is_some()).then_some(peer))
}

/// The used bytes of its file system, if that is mounted.
pub fn used_bytes(stage: &Stage, name: &str) -> Option<u64> {
    reports(stage, name).find_map(|(_, volume)| Some(volume.mounted.as_ref()?.used))
}

/// The primary if it has current data, or else all hosts that have.
pub fn current_replicas<'a>(stage: &'a Stage, name: &'a str) -> Vec<&'a Peer> {
    let replicas =
        Replicas::from_iter(reports(stage, name).map(|(peer, own)| (short_name(peer), own)));
    let lease = stage.1.get(name).and_then(|record| record.lease.as_ref());
    let sources = replicas.with_lease(lease).sources();
    let peers = reports(stage, name).map(|(peer, _)| peer);
    peers
        .filter(|peer| sources.contains(&short_name(peer)))
        .collect()
}

/// A host that can take the snapshots of all of these volumes.
pub fn common_replica(stage: &Stage, names: &[&str]) -> Option<Peer> {
    let has_all =
        |peer: &&Peer| (names.iter()).all(|name| current_replicas(stage, name).contains(peer));
    stage.reports().map(|(peer, _)| peer).find(has_all).cloned()
}

/// The host with current data, preferably the primary.
pub fn current_replica<'a>(stage: &'a Stage, name: &'a str) -> Result<&'a Peer> {
    match current_replicas(stage, name).pop() {
        Some(peer) => Ok(peer),
        None => fail!(
            "no host has a current replica of volume {name} (see `hive volumes`){}",
            stage.unreachable()
        ),
    }
}

/// The other hosts whose replica is up to date, and connected to one that is.
pub fn standby_replicas<'a>(stage: &'a Stage, name: &'a str, source: &Peer) -> Vec<&'a Peer> {
    let is_standby = |(peer, volume): &(&Peer, &VolumeReport)| {
        let mut own = volume.resource.iter().filter(|it| it.is_up_to_date());
        *peer != source && own.any(|own| own.peers.values().any(|it| it.is_up_to_date()))
    };
    (reports(stage, name)
        .filter(is_standby)
        .map(|(peer, _)| peer))
    .collect()
}

/// Reads the archive of one volume.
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
