//! Thin snapshots that make the restore of a mirrored volume reversible.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::time::Duration;

use hive_inventory::seed::Peer;
use hive_system::{Program, lvm};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::journal::{Journal, Undo};
use crate::agent::client::{self, Stream};
use crate::agent::operations;
use crate::backup::saving::freeze;
use crate::backup::saving::snapshot::{self, MAX_POOL_USAGE, Replica};
use crate::backup::volume;
use crate::config::validate_volume;
use crate::error::{Result, fail, log};
use crate::files;
use crate::host::Host;
use crate::report::Stage;

/// Has a file for each snapshot on this host, named after its volume and holding the volume group.
const MARKERS: &str = "/var/lib/hive/undo";
const SYNC_TIMEOUT: Duration = Duration::from_secs(300);
const LIFETIME: Duration = Duration::from_secs(7 * 24 * 3600);

/// What the repository host requests from the host of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    Create,
    Check,
    Archive,
    ArchiveWithClones,
    Remove,
}

/// Refuses unless each pool can take the given bytes of its volumes while snapshots keep the old ones.
pub(crate) fn check_space(stage: &Stage, needed: impl Iterator<Item = (String, u64)>) -> Result {
    match check_limit(stage, needed, MAX_POOL_USAGE) {
        Err(error) => fail!("{error}, or pass --no-undo"),
        fits => fits,
    }
}

/// The same for a pool that may be filled up to `limit`, in hundredths of a percent.
pub(crate) fn check_limit(
    stage: &Stage,
    needed: impl Iterator<Item = (String, u64)>,
    limit: u32,
) -> Result {
    let needed = Vec::from_iter(needed);
    let mut by_host = BTreeMap::<&str, (&Peer, Vec<_>)>::new();
    for (name, bytes) in &needed {
        let peer = volume::current_replica(stage, name)?;
        let (_, own) = by_host.entry(&peer.host).or_insert((peer, Vec::new()));
        own.push((name.as_str(), *bytes));
    }
    for (peer, needed) in by_host.into_values() {
        check_pools(stage, peer, needed.into_iter(), limit)?;
    }
    Ok(())
}

/// The same for the pools of one host.
pub(crate) fn check_pools<'a>(
    stage: &Stage,
    peer: &Peer,
    needed: impl Iterator<Item = (&'a str, u64)>,
    limit: u32,
) -> Result {
    let mut totals = BTreeMap::<[&str; 2], u64>::new();
    for (name, bytes) in needed {
        let report = stage.reports().find(|(other, _)| *other == peer);
        let (Some((_, report)), Some(record)) = (report, stage.1.get(name)) else {
            continue;
        };
        let total = totals.entry([&record.group, &record.pool]).or_default();
        *total += record.size.min(bytes);
        let mut pools = report.pools();
        let Some(pool) = pools.find(|own| own.group == record.group && own.pool == record.pool)
        else {
            continue;
        };
        let free = pool.bytes / 10_000 * u64::from(limit.saturating_sub(pool.used));
        if *total > free || pool.used.max(pool.notes_used) > limit {
            fail!(
                "the thin pool {}/{} on {} has {} MiB to spare, and keeping a snapshot of volume {name} needs {} MiB; free space in it",
                pool.group,
                pool.pool,
                peer.host,
                if *total > free { free >> 20 } else { 0 },
                total.div_ceil(1 << 20)
            );
        }
    }
    Ok(())
}

/// The restore that a snapshot precedes; see [`Undo`].
pub(crate) struct Cause {
    pub set: Option<String>,
    pub run: Timestamp,
    pub service: Option<String>,
}

/// Discards the volume's earlier snapshot, and takes a new one if `wanted`.
pub(crate) fn replace(
    host: &Host,
    stage: &Stage,
    journal: &mut Journal,
    name: &str,
    wanted: bool,
    cause: Cause,
) -> Result {
    if let Some(old) = journal.undo.remove(name) {
        journal.save(&host.root)?;
        // A host that is down removes it when it expires.
        drop(request(host, &old, name, Action::Remove));
    }
    let peer = volume::current_replica(stage, name)?;
    if wanted {
        let undo = Undo {
            host: peer.host.clone(),
            time: Timestamp::now(),
            set: cause.set,
            run: Some(cause.run),
            service: cause.service,
        };
        request(host, &undo, name, Action::Create)?;
        journal.undo.insert(name.to_owned(), undo);
        journal.save(&host.root)?;
    }
    Ok(())
}

fn request(host: &Host, undo: &Undo, name: &str, action: Action) -> Result<Stream> {
    match host.peers.iter().find(|peer| peer.host == undo.host) {
        Some(peer) => operations::undo(host, peer, name, action),
        None => fail!("the snapshot was on {}, which has left", undo.host),
    }
}

fn recorded<'a>(journal: &'a Journal, name: &str) -> Result<&'a Undo> {
    match journal.undo.get(name) {
        Some(undo) => Ok(undo),
        None => fail!("volume {name} has no snapshot from before a restore"),
    }
}

pub(crate) fn check_exists(host: &Host, journal: &Journal, volumes: &BTreeSet<String>) -> Result {
    for name in volumes {
        request(host, recorded(journal, name)?, name, Action::Check)?;
    }
    Ok(())
}

/// The list of the snapshot's shared blocks, its files as tar.gz, and the end marker.
pub(crate) fn archive(host: &Host, journal: &Journal, name: &str) -> Result<Stream> {
    request(
        host,
        recorded(journal, name)?,
        name,
        Action::ArchiveWithClones,
    )
}

/// No mirrored volume can have a `+` in its name.
fn snapshot_name(volume: &str) -> String {
    format!("{volume}+undo")
}

fn scratch_name(volume: &str) -> String {
    format!("{volume}+undo-scratch")
}

fn remove(host: &Host, volume: &str) -> Result {
    let marker = host.path(MARKERS).join(volume);
    if let Some(group) = files::read(&marker)? {
        snapshot::remove(&group, &scratch_name(volume))?;
        snapshot::remove(&group, &snapshot_name(volume))?;
    }
    files::remove(&marker)
}

/// The agent's side: a line with an error message or `null`, then the archive if one was requested.
pub fn serve(host: &Host, volume: &str, action: Action, out: &mut dyn Write) -> Result {
    let (marker, name) = (host.path(MARKERS).join(volume), snapshot_name(volume));
    let prepare = || {
        validate_volume(volume)?;
        if matches!(action, Action::Create | Action::Remove) {
            remove(host, volume)?;
        }
        if action == Action::Remove {
            return Ok(None);
        }
        let replica = Replica::find(host, volume)?;
        if action == Action::Create {
            files::write(&marker, 0o644, replica.group.as_bytes())?;
            // The volume stays mounted for a while after its last container.
            let sync = Program::new("sync")
                .arg("--file-system")
                .arg(freeze::mount_point(host, volume));
            drop(sync.within(SYNC_TIMEOUT).output());
            replica.snapshot(&name)?;
        } else if marker.exists() {
            lvm::activate(&replica.group, &name).output()?;
        } else {
            fail!("it has expired, or was removed because the thin pool was nearly full");
        }
        Ok(Some(replica).filter(|_| matches!(action, Action::Archive | Action::ArchiveWithClones)))
    };
    let prepared: Result<Option<Replica>> = prepare();
    let error = prepared.as_ref().err().map(ToString::to_string);
    writeln!(out, "{}", serde_json::to_string(&error)?)?;
    match prepared? {
        Some(replica) if action == Action::ArchiveWithClones => {
            replica.archive_with_clones(host, &name, &scratch_name(volume), out)
        }
        Some(replica) => replica.archive(host, &name, out),
        None => Ok(()),
    }
}

/// Whether an unfinished restore or rollback may need the snapshots of a volume. Without the repository host's response,
/// they are given up, since a full pool would fail all of its volumes.
pub(crate) fn is_needed(host: &Host, volume: &str) -> bool {
    let report = host
        .repository()
        .and_then(|peer| client::report(host, peer));
    report.is_ok_and(|report| report.restoring.contains(volume))
}

/// Removes this host's snapshots when they are old or endanger the pool.
pub fn expire(host: &Host) -> Result {
    for volume in files::names(&host.path(MARKERS))? {
        let created = fs::metadata(host.path(MARKERS).join(&volume))?.modified()?;
        let is_old = created.elapsed().is_ok_and(|age| age > LIFETIME);
        let group = files::read(&host.path(MARKERS).join(&volume))?.unwrap_or_default();
        if !volume.starts_with('.')
            && (is_old || snapshot::pool_is_critical(host, &group, &snapshot_name(&volume))?)
            && !is_needed(host, &volume)
        {
            remove(host, &volume)?;
            log(format_args!(
                "removed the snapshot of volume {volume} from before its restore"
            ));
        }
    }
    Ok(())
}
