//! `hived guard`: keeps containers from starving the host. It is a process of its own, and needs neither Docker nor the
//! daemon to end a shortage of memory or processes.
//!
//! The kernel confines all containers to one slice. The guard sizes that slice, and picks the container to kill when the
//! slice is full: the kernel would pick the largest process and systemd-oomd the one that scans most pages, and either is
//! often a database. [`policy`] decides, [`cgroup`] measures, [`disk`] watches `/var`, and [`log`] records each kill.

mod cgroup;
mod disk;
mod liveness;
mod log;
mod policy;

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Sender};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};
use std::{fs, io};

use hive_inventory::kills::{Cause, Kill};
use hive_system::Program;
use serde_json::{Map, Value};
use tracing::{error, info, warn};

use crate::durable;
use crate::logging::notice;
use crate::paths::Paths;
use cgroup::{Cgroups, SLICE};
use policy::{Growth, Limits, Pressure};

pub(crate) use liveness::notice;
pub use log::kills;

const INTERVAL: Duration = Duration::from_secs(1);
/// How long a killed container gets to release its resources before another one is chosen.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs until the process is ended.
///
/// # Errors
/// The slices cannot be configured or read.
pub fn run(paths: &Paths) -> io::Result<()> {
    let (sender, receiver) = mpsc::channel();
    // Everything that can block on a disk or on Docker has a thread of its own.
    thread::spawn({
        let paths = paths.clone();
        move || log::record(&paths, receiver)
    });
    thread::spawn({
        let (paths, sender) = (paths.clone(), sender.clone());
        move || disk::watch(&paths, &sender)
    });
    thread::spawn({
        let (paths, sender) = (paths.clone(), sender.clone());
        move || {
            if let Err(error) = log::follow_kernel(&paths, &sender) {
                error!("kills by the kernel are not recorded: reading /dev/kmsg: {error}");
            }
        }
    });
    watch(paths, &sender)
}

/// Checks memory and processes.
fn watch(paths: &Paths, kills: &Sender<Kill>) -> io::Result<()> {
    let cgroups = Cgroups::below(paths.root());
    let mut host_memory = 0;
    let mut pressure = Pressure::default();
    let (mut memory, mut processes) = (Growth::default(), Growth::default());
    let start = Instant::now();
    loop {
        let slice = cgroups.slice()?;
        // At the start, and after memory was added to a running machine.
        if slice.host_memory != host_memory {
            host_memory = slice.host_memory;
            apply(Limits::for_host(host_memory))?;
            continue;
        }
        let (now, containers) = (start.elapsed(), cgroups.containers()?);
        let of = |value: fn(&cgroup::Usage) -> u64| -> BTreeMap<String, u64> {
            let all = containers.iter();
            all.map(|(id, usage)| (id.clone(), value(usage))).collect()
        };
        memory.update(now, slice.memory_limit, &of(|usage| usage.memory));
        processes.update(now, slice.process_limit, &of(|usage| usage.processes));
        let victim = match slice.shortage(pressure.update(now, slice.stalled)) {
            Some(Cause::Processes) => processes.offender(now).zip(Some(Cause::Processes)),
            cause => cause.and_then(|cause| Some((memory.offender(now)?, cause))),
        };
        if let Some((id, cause)) = victim {
            match cgroups.kill(id) {
                Ok(()) => {
                    notice!("killing {id:.12}: {:?} of {slice:?}", containers[id]);
                    kills
                        .send(log::describe(paths, id, cause))
                        .map_err(io::Error::other)?;
                    let killed = Instant::now();
                    while cgroups.is_populated(id) && killed.elapsed() < RELEASE_TIMEOUT {
                        sleep(INTERVAL / 4);
                    }
                    pressure = Pressure::default();
                }
                // It may have exited just now.
                Err(error) => warn!("killing container {id:.12}: {error}"),
            }
        }
        liveness::confirm(paths);
        sleep(INTERVAL);
    }
}

/// Goes through systemd, which would undo a direct write to the cgroup when it reloads.
fn apply(limits: Limits) -> io::Result<()> {
    let set = |unit: &str, properties: &[String]| {
        let systemctl = Program::new("systemctl").args(["set-property", "--runtime", unit]);
        systemctl.args(properties).text().map_err(io::Error::other)
    };
    let Limits {
        high,
        max,
        protected,
    } = limits;
    set(
        SLICE,
        &[format!("MemoryHigh={high}"), format!("MemoryMax={max}")],
    )?;
    set("system.slice", &[format!("MemoryMin={protected}")])?;
    info!("containers may use {} MiB of memory", high >> 20);
    Ok(())
}

/// Adds the slice to a `daemon.json` that an addon has replaced. Runs before dockerd starts.
///
/// # Errors
/// Docker's configuration cannot be read or written.
pub fn set_cgroup_parent(paths: &Paths) -> io::Result<()> {
    const KEY: &str = "cgroup-parent";
    let path = paths.etc("docker/daemon.json");
    let mut config: Map<String, Value> = serde_json::from_slice(&fs::read(&path)?)?;
    if config.contains_key(KEY) {
        return Ok(());
    }
    config.insert(KEY.into(), SLICE.into());
    durable::replace(&path, format!("{:#}\n", Value::Object(config)).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn docker_gets_the_slice_unless_the_site_names_another() {
        let parent = |config: &str| {
            let root = tempfile::tempdir().unwrap();
            let paths = Paths::below(root.path());
            let file = paths.etc("docker/daemon.json");
            durable::replace(&file, config.as_bytes()).unwrap();
            set_cgroup_parent(&paths).unwrap();
            let config: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
            config["cgroup-parent"].clone()
        };
        let image = include_str!("../../../images/node/tree/etc/docker/daemon.json");
        assert_eq!(parent(image), SLICE);
        assert_eq!(parent(r#"{"mtu": 1400}"#), SLICE);
        assert_eq!(parent(r#"{"cgroup-parent": "own.slice"}"#), "own.slice");
    }
}
