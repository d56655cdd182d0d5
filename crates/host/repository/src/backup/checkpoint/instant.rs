//! Snapshots of several volumes on several hosts, all of one instant.
//!
//! Each host takes four steps, and reports each with a line: it prepares, freezes the file systems that it has mounted,
//! takes its snapshots, and thaws. No host starts a step before all have finished the previous one. A frozen file
//! system has no writes in flight, so its standby replica is equal to it.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::thread;
use std::time::{Duration, Instant};

use hive_access::checkpoints::{Request, Response, Snapshots};
use hive_inventory::seed::Peer;
use hive_system::{Program, lvm};
use hive_volumes::storage::{created_tag, set_tag};
use serde::{Deserialize, Serialize};

use super::local::{self, Snapshot};
use crate::agent::client::{self, Stream};
use crate::backup::restoring::undo;
use crate::backup::saving::freeze;
use crate::backup::saving::snapshot::{MAX_POOL_USAGE, Replica};
use crate::backup::volume;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

/// For a step. Only the first can take long, since it writes the dirty pages.
pub const TIMEOUT: Duration = Duration::from_secs(300);
/// A backup may have frozen a volume, which ends within this time.
const RETRY_PAUSE: Duration = Duration::from_secs(10);
const STEPS: usize = 4;

/// What one host snapshots.
#[derive(Clone, Serialize, Deserialize)]
pub struct Order {
    id: String,
    /// Whether the host has only the standby replica, by volume.
    volumes: BTreeMap<String, bool>,
    discard: Vec<String>,
}

/// The orders, by the host's name.
type Orders<'a> = BTreeMap<&'a str, (&'a Peer, Order)>;

/// Takes the snapshots on every host that has a current replica and enough space.
pub fn take(host: &Host, stage: &Stage, request: &Request) -> Result<Response> {
    if host.repository().is_err() {
        let cause = "a rollback needs a repository host in the stage";
        return Ok(Response::Unsupported(cause.into()));
    }
    let mut orders = Orders::new();
    for name in &request.volumes {
        let source = volume::current_replica(stage, name)?;
        let standbys = volume::standby_replicas(stage, name, source);
        for peer in standbys.into_iter().chain([source]) {
            let order = Order {
                id: request.id.clone(),
                volumes: BTreeMap::new(),
                discard: request.discard.clone(),
            };
            let (_, order) = orders.entry(&peer.host).or_insert((peer, order));
            order.volumes.insert(name.clone(), peer != source);
        }
    }
    let bytes = |name: &str| volume::used_bytes(stage, name).unwrap_or(0);
    for (peer, order) in orders.values_mut() {
        // A rollback writes all files again, while the snapshot keeps their old blocks.
        let check = |order: &Order| {
            let needed = order.volumes.keys().map(|it| (it.as_str(), bytes(it)));
            undo::check_pools(stage, peer, needed, MAX_POOL_USAGE)
        };
        if check(order).is_err() {
            order.volumes.retain(|_, is_standby| !*is_standby);
            check(order)?;
        }
    }
    orders.retain(|_, (_, order)| !order.volumes.is_empty());
    if !request.is_preview
        && let Err(error) = coordinate(host, &orders)
    {
        log(format_args!(
            "{error}; trying again, without standby replicas"
        ));
        orders.retain(|_, (_, order)| {
            order.volumes.retain(|_, is_standby| !*is_standby);
            !order.volumes.is_empty()
        });
        thread::sleep(RETRY_PAUSE);
        coordinate(host, &orders)?;
    }
    let snapshots = |name: &String| {
        let own = orders.iter().filter(|it| it.1.1.volumes.contains_key(name));
        let hosts = own.map(|(host, _)| (*host).to_owned()).collect();
        let bytes = bytes(name);
        (name.clone(), Snapshots { hosts, bytes })
    };
    Ok(Response::Taken(
        request.volumes.iter().map(snapshots).collect(),
    ))
}

/// Closing the connections makes the hosts thaw, and discard their snapshots.
fn coordinate(host: &Host, orders: &Orders<'_>) -> Result {
    let mut streams = Vec::<(&str, Stream)>::new();
    for (name, (peer, order)) in orders {
        streams.push((name, client::checkpoint(host, peer, order.clone())?));
    }
    for _ in 0..STEPS {
        for (name, stream) in &mut streams {
            let stream = stream.get_mut();
            (stream.write_all(b"\n").and_then(|()| stream.flush())).context(name)?;
        }
        for (name, stream) in &mut streams {
            let mut line = String::new();
            let read = stream.by_ref().take(1 << 16).read_line(&mut line);
            read.context(format_args!("waiting for {name}"))?;
            if let Some(error) = serde_json::from_str::<Option<String>>(&line).context(&name)? {
                fail!("on {name}: {error}");
            }
        }
    }
    Ok(())
}

/// The agent's side of the connection. Reading from it must time out about once a second.
struct Barrier<S>(BufReader<S>);

impl<S: Read + Write> Barrier<S> {
    fn report(&mut self, error: Option<String>) -> Result {
        let stream = self.0.get_mut();
        stream.write_all((serde_json::to_string(&error)? + "\n").as_bytes())?;
        Ok(stream.flush()?)
    }

    /// Reports that a step is done, and waits until the next may start.
    fn pass(&mut self) -> Result {
        self.report(None)?;
        let start = Instant::now();
        loop {
            match self.0.read_exact(&mut [0]) {
                Err(error) if error.kind() == ErrorKind::TimedOut && start.elapsed() < TIMEOUT => {}
                result => return result.context("waiting for the other hosts"),
            }
        }
    }
}

/// Carries out an order.
pub fn serve(host: &Host, order: &Order, stream: impl Read + Write) -> Result {
    let (_changing, mut barrier) = (local::lock(), Barrier(BufReader::new(stream)));
    let outcome = snapshot(host, order, &mut barrier);
    let discarded = match outcome {
        Ok(()) => local::discard(host, &order.discard),
        Err(_) => local::discard(host, std::slice::from_ref(&order.id)),
    };
    discarded.unwrap_or_else(log);
    let reported = barrier.report(outcome.as_ref().err().map(ToString::to_string));
    outcome.and(reported)
}

fn snapshot(host: &Host, order: &Order, barrier: &mut Barrier<impl Read + Write>) -> Result {
    barrier.pass()?;
    let mut tags = vec![created_tag(
        jiff::Timestamp::now().as_second().unsigned_abs(),
    )];
    if order.volumes.len() > 1 {
        tags.extend(order.volumes.keys().next().map(|first| set_tag(first)));
    }
    let mut commands = Vec::new();
    for name in order.volumes.keys() {
        let snapshot = Snapshot::new(host, name, &order.id)?;
        let replica = Replica::find(host, name)?;
        let instance = replica.instance_tag()?;
        snapshot.announce(&replica)?;
        let tags = Vec::from_iter(tags.iter().chain([&instance]).map(String::as_str));
        let create = lvm::snapshot(&replica.group, name, &snapshot.logical_volume, &tags, false);
        // Writers would wait for the copy of LVM's metadata.
        commands.push(create.arg("--autobackup=n"));
    }
    let mounted = || {
        let all = (order.volumes.keys()).map(|name| freeze::mount_point(host, name));
        Vec::from_iter(all.filter(|directory| freeze::is_mounted(directory)))
    };
    let directories = mounted();
    let frozen = freeze::Prepared::new(&directories)?;
    barrier.pass()?;
    frozen.run(|| {
        barrier.pass()?;
        for command in commands {
            command.output()?;
        }
        for (name, is_standby) in &order.volumes {
            let states = Program::new("drbdadm").args(["dstate", name]);
            let states = states.within(TIMEOUT).text()?;
            // A standby that has lost its peer may lack writes, and still count as up to date.
            let mut required = states.trim().split('/').take(1 + usize::from(*is_standby));
            if !required.all(|state| state == "UpToDate") {
                fail!(
                    "the replica of volume {name} is not current: {}",
                    states.trim()
                );
            }
        }
        barrier.pass()
    })?;
    if mounted() != directories {
        fail!("a volume was mounted or unmounted meanwhile");
    }
    Ok(())
}
