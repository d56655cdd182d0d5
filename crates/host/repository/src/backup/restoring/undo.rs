//! The snapshots that make the restore of a mirrored volume reversible.

use std::collections::{BTreeMap, BTreeSet};

use hive_snapshots::checkpoints::Request;
use hive_snapshots::kept::UNDO;
use jiff::Timestamp;

use crate::agent::operations::{self, Operation};
use crate::backup::journal::{Journal, Undo};
use crate::backup::snapshots::{self, Space, local};
use crate::error::{Result, fail};
use crate::host::Host;
use crate::report::Stage;

/// The restore that a snapshot precedes; see [`Undo`].
pub(crate) struct Cause {
    pub set: Option<String>,
    pub run: Timestamp,
    pub service: Option<String>,
}

fn request(needed: &BTreeMap<String, u64>, is_preview: bool) -> Request {
    Request {
        id: UNDO.into(),
        volumes: needed.keys().cloned().collect(),
        discard: Vec::new(),
        is_preview,
    }
}

/// Refuses unless the pools can take the `needed` bytes of these volumes while snapshots keep the old ones.
pub(crate) fn check_space(host: &Host, stage: &Stage, needed: &BTreeMap<String, u64>) -> Result {
    match snapshots::take(host, stage, &request(needed, true), Space::For(needed)) {
        Err(error) => fail!("{error}, or pass --no-undo"),
        Ok(_) => Ok(()),
    }
}

/// Removes the snapshot from before the volume's last restore.
pub(crate) fn discard(host: &Host, journal: &mut Journal, name: &str) -> Result {
    let Some(old) = journal.undo.remove(name) else {
        return Ok(());
    };
    journal.save(&host.root)?;
    for peer in host
        .peers
        .iter()
        .filter(|peer| hosts(&old).contains(&peer.host))
    {
        // A host that is down removes it when it expires.
        drop(operations::call(
            host,
            peer,
            Operation::Undo(name.into(), local::Undo::Remove),
        ));
    }
    Ok(())
}

/// Takes the snapshots of the volumes in `needed`, and returns their records.
pub(crate) fn take(
    host: &Host,
    stage: &Stage,
    needed: &BTreeMap<String, u64>,
    cause: impl Fn(&str) -> Cause,
) -> Result<BTreeMap<String, Undo>> {
    let taken = snapshots::take(host, stage, &request(needed, false), Space::For(needed))?;
    let record = |(name, mut snapshots): (String, hive_snapshots::checkpoints::Snapshots)| {
        let Cause { set, run, service } = cause(&name);
        let undo = Undo {
            host: snapshots.hosts.remove(0),
            standbys: snapshots.hosts,
            time: Timestamp::now(),
            set,
            run: Some(run),
            service,
        };
        (name, undo)
    };
    Ok(taken.into_iter().map(record).collect())
}

fn hosts(undo: &Undo) -> Vec<String> {
    [&undo.host]
        .into_iter()
        .chain(&undo.standbys)
        .cloned()
        .collect()
}

fn recorded_hosts(journal: &Journal, name: &str) -> Result<Vec<String>> {
    match journal.undo.get(name) {
        Some(undo) => Ok(hosts(undo)),
        None => fail!("volume {name} has no snapshot from before a restore"),
    }
}

pub(crate) fn check_exists(
    host: &Host,
    stage: &Stage,
    journal: &Journal,
    volumes: &BTreeSet<String>,
) -> Result {
    for name in volumes {
        snapshots::source(host, stage, name, UNDO, &recorded_hosts(journal, name)?)?;
    }
    Ok(())
}

/// Returns a volume to its snapshot.
pub(crate) fn switch(host: &Host, stage: &Stage, journal: &Journal, name: &str) -> Result {
    snapshots::switch(host, stage, name, UNDO, &recorded_hosts(journal, name)?)
}
