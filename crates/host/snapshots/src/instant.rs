//! Snapshots of several volumes on several hosts, all of one instant.
//!
//! Each host takes four steps, and reports each with a line: it prepares, freezes the file systems that it has mounted,
//! takes its snapshots, and thaws. No host starts a step before all have finished the previous one. A frozen file
//! system has no writes in flight, so its standby replica is equal to it.
//!
//! Both snapshots then get the same [`Twin`] tag. The standby sets it at once. The other host sets it last, and only if
//! DRBD was connected and has written nothing from before the first snapshot until after the last.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use hive_inventory::volumes::VolumeReport;
use hive_system::lvm;
use hive_volumes::record::Twin;
use hive_volumes::storage::{created_tag, set_tag, twin_tag};
use serde::{Deserialize, Serialize};

use crate::freeze::{self, Progress};
use crate::kept::{self, Snapshot};
use crate::replica::{self, Replica};
use crate::{Error, Result};

/// For a step. Only the first can take long, since it writes the dirty pages.
pub const TIMEOUT: Duration = Duration::from_secs(300);
const STEPS: usize = 4;

/// What one host snapshots.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Order {
    /// The name of the snapshots.
    pub id: String,
    /// Whether the host has only the standby replica, by volume.
    pub volumes: BTreeMap<String, bool>,
    /// The names of earlier snapshots that are no longer needed.
    pub discard: Vec<String>,
    /// The [`Twin::id`] of this attempt.
    #[serde(default)]
    pub twin: Option<u64>,
}

/// Leads the named hosts through their orders. Closing their connections makes them thaw, and discard their snapshots.
pub fn coordinate<S: Read + Write>(mut hosts: Vec<(&str, BufReader<S>)>) -> Result {
    let lost = |name: &str, error| Error::Barrier(name.into(), error);
    for _ in 0..STEPS {
        for (name, stream) in &mut hosts {
            let stream = stream.get_mut();
            (stream.write_all(b"\n").and_then(|()| stream.flush())).map_err(|it| lost(name, it))?;
        }
        for (name, stream) in &mut hosts {
            let mut line = String::new();
            let read = stream.by_ref().take(1 << 16).read_line(&mut line);
            let error = read.and_then(|_| Ok(serde_json::from_str(&line)?));
            if let Some(cause) = error.map_err(|it| lost(name, it))? {
                return Err(Error::Remote {
                    host: (*name).into(),
                    cause,
                });
            }
        }
    }
    Ok(())
}

/// A host's side of the connection. Reading from it must time out about once a second.
struct Barrier<S>(S);

impl<S: Read + Write> Barrier<S> {
    fn report(&mut self, error: Option<String>) -> io::Result<()> {
        (self.0).write_all((serde_json::to_string(&error)? + "\n").as_bytes())?;
        self.0.flush()
    }

    /// Reports that a step is done, and waits until the next may start.
    fn pass(&mut self) -> Result {
        self.report(None)?;
        let start = Instant::now();
        loop {
            match self.0.read_exact(&mut [0]) {
                Err(error) if error.kind() == ErrorKind::TimedOut && start.elapsed() < TIMEOUT => {}
                result => return result.map_err(|it| Error::Barrier("the other hosts".into(), it)),
            }
        }
    }
}

/// What hived reports, by volume.
pub type Reports = BTreeMap<String, VolumeReport>;

/// Carries out an order on this host, under the lead of [`coordinate`].
pub fn serve(root: &Path, reports: &Reports, order: &Order, stream: impl Read + Write) -> Result {
    let mut barrier = Barrier(stream);
    let outcome =
        (barrier.pass()).and_then(|()| take(root, reports, order, &mut || barrier.pass()));
    let reported = barrier.report(outcome.as_ref().err().map(ToString::to_string));
    outcome.and(reported.map_err(Error::from))
}

/// Carries out an order. `pass` returns once all other hosts have come as far.
pub fn take(
    root: &Path,
    reports: &Reports,
    order: &Order,
    pass: &mut dyn FnMut() -> Result,
) -> Result {
    let _changing = kept::lock();
    let outcome = take_locked(root, reports, order, pass);
    let is_discarded = |snapshot: &Snapshot| {
        let is = |id: &String| snapshot.logical_volume.ends_with(&format!("+snap.{id}"));
        match outcome {
            Ok(()) => order.discard.iter().any(is),
            Err(_) => is(&order.id) && order.volumes.contains_key(snapshot.volume()),
        }
    };
    let discard = |all: Vec<Snapshot>| {
        all.into_iter()
            .filter(is_discarded)
            .try_for_each(|it| it.discard())
    };
    let discarded = Snapshot::all(root).and_then(discard);
    outcome.and(discarded)
}

fn take_locked(
    root: &Path,
    reports: &Reports,
    order: &Order,
    pass: &mut dyn FnMut() -> Result,
) -> Result {
    let mut common = vec![created_tag(
        jiff::Timestamp::now().as_second().unsigned_abs(),
    )];
    if order.volumes.len() > 1 {
        common.extend(order.volumes.keys().next().map(|first| set_tag(first)));
    }
    let twin = |replica: &Replica| {
        let (id, bytes) = order.twin.zip(replica.device_bytes())?;
        Some(twin_tag(Twin { id, bytes }))
    };
    let (mut own, mut commands) = (Vec::new(), Vec::new());
    for (name, &is_standby) in &order.volumes {
        let snapshot = Snapshot::new(root, name, &order.id)?;
        let replica = Replica::find(name, reports.get(name))?;
        let instance = replica::instance_tag(&replica.group, name)?;
        let instance = instance.ok_or_else(|| Error::NoReplica(name.clone()))?;
        snapshot.announce(&replica)?;
        let twin = twin(&replica).filter(|_| is_standby);
        let tags = Vec::from_iter(
            common
                .iter()
                .chain([&instance])
                .chain(&twin)
                .map(String::as_str),
        );
        commands.push(lvm::snapshot(
            &replica.group,
            name,
            &snapshot.logical_volume,
            &tags,
            false,
        ));
        own.push((replica, snapshot, is_standby));
    }
    let observe = || Vec::from_iter(own.iter().map(|(it, ..)| it.settled_writes().zip(twin(it))));
    let (mut before, mut after) = (Vec::new(), Vec::new());
    let mount_points = Vec::from_iter(order.volumes.keys().map(|it| freeze::mount_point(root, it)));
    freeze::take(&mount_points, commands, &mut |progress| {
        match progress {
            Progress::Prepared => pass()?,
            Progress::Frozen => {
                before = observe();
                pass()?;
            }
            Progress::Taken => {
                (own.iter()).try_for_each(|(it, _, is_standby)| it.require_current(*is_standby))?;
                pass()?;
                after = observe();
            }
        }
        Ok(())
    })?;
    for ((replica, snapshot, is_standby), (before, after)) in
        own.iter().zip(before.into_iter().zip(after))
    {
        if let Some((_, tag)) = before.filter(|it| !is_standby && Some(it) == after.as_ref()) {
            lvm::tag(&replica.group, &snapshot.logical_volume, &tag).output()?;
        }
    }
    Ok(())
}
