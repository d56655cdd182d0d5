//! `hived guard`: keeps containers from starving the host. It is a process of its own, and needs neither Docker nor the
//! daemon to end a shortage of memory or processes.
//!
//! The kernel confines all containers to one slice. The guard sizes that slice, and picks the container to kill when the
//! slice is full: the kernel would pick the largest process and systemd-oomd the one that scans most pages, and either is
//! often a database. [`cgroup`] measures, [`policy`] detects a shortage, [`ranking`] chooses,
//! [`disk`] watches `/var`, and [`log`] records each kill.

mod cgroup;
mod container;
mod disk;
mod liveness;
mod log;
mod policy;
mod ranking;
pub(crate) mod reservations;
#[cfg(test)]
mod simulation;
mod writeback;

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
use cgroup::{Cgroups, Group, SLICE};
use container::Description;
use policy::{Limits, Pressure, Shortage, Slice, Trend};
use ranking::{Ranking, Reason, Workload};

pub(crate) use liveness::notice;
pub use log::kills;

const INTERVAL: Duration = Duration::from_secs(1);
/// How long a killed container gets to release its resources before another one is chosen.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs until the process is ended.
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
    let (mut guard, start) = (Guard::new(paths), Instant::now());
    let mut host_memory = 0;
    loop {
        if host_memory > 0 {
            guard.protect_daemons(Limits::for_host(host_memory))?;
        }
        let slice = guard.cgroups.slice()?;
        // At the start, and after memory was added to a running machine.
        if slice.host_memory != host_memory {
            host_memory = slice.host_memory;
            apply(Limits::for_host(host_memory))?;
            if let Err(error) = writeback::limit(paths.root(), host_memory) {
                warn!("limiting dirty memory in /proc/sys/vm: {error}");
            }
            continue;
        }
        if let Some((group, kill)) = guard.check(start.elapsed(), &slice)? {
            match group.kill() {
                Ok(()) => {
                    notice!("killing {:.12}: {group:?} of {slice:?}", kill.container);
                    kills.send(kill).map_err(io::Error::other)?;
                    let killed = Instant::now();
                    while group.is_populated() && killed.elapsed() < RELEASE_TIMEOUT {
                        sleep(INTERVAL / 4);
                    }
                    guard.pressure = Pressure::default();
                }
                // It may have exited just now.
                Err(error) => warn!("killing container {:.12}: {error}", kill.container),
            }
        }
        liveness::confirm(paths);
        sleep(INTERVAL);
    }
}

/// The state that is kept between checks.
struct Guard<'a> {
    paths: &'a Paths,
    cgroups: Cgroups,
    /// By the keys of [`Cgroups::groups`].
    descriptions: BTreeMap<String, Description>,
    /// The last reading of [`Cgroups::unconfined_memory`].
    unconfined_memory: u64,
    pressure: Pressure,
    trend: Trend,
    memory: Ranking,
    processes: Ranking,
}

impl<'a> Guard<'a> {
    fn new(paths: &'a Paths) -> Self {
        Self {
            paths,
            cgroups: Cgroups::below(paths.root()),
            descriptions: BTreeMap::new(),
            unconfined_memory: 0,
            pressure: Pressure::default(),
            trend: Trend::default(),
            memory: Ranking::default(),
            processes: Ranking::default(),
        }
    }

    /// Adds the steps of a plain `docker build` to the protection of `system.slice`, in which they run. Otherwise they
    /// use it up, dockerd loses its page cache and misses its heartbeats, and the swarm stops the host's tasks.
    fn protect_daemons(&mut self, limits: Limits) -> io::Result<()> {
        let steps = self.cgroups.unconfined_memory()?;
        if steps > 0 || self.unconfined_memory > 0 {
            self.cgroups.protect_system(limits.protected + steps)?;
        }
        self.unconfined_memory = steps;
        Ok(())
    }

    /// Returns the cgroup to kill, if there is a shortage.
    fn check(&mut self, now: Duration, slice: &Slice) -> io::Result<Option<(Group, Kill)>> {
        let mut groups = self.cgroups.groups()?;
        self.record(now, slice, &groups);
        let pressure = self.pressure.update(now, slice.stalled);
        let (choice, cause) = match slice.shortage(pressure, self.trend.update(now, slice)) {
            None => return Ok(None),
            Some(Shortage::Memory) => (self.memory.choose(false), Cause::Memory),
            Some(Shortage::HostMemory) => (self.memory.choose(true), Cause::Memory),
            Some(Shortage::Processes) => (self.processes.choose(false), Cause::Processes),
        };
        Ok(choice.and_then(|(id, reason)| {
            let cause = match reason {
                Reason::Growth => cause,
                Reason::Batch => Cause::Batch,
                Reason::Overcommitted => Cause::Overcommit,
                Reason::Displaced => Cause::Displaced,
            };
            let kill = log::entry(&id, self.descriptions.get(&id)?.clone(), cause);
            Some((groups.remove(&id)?, kill))
        }))
    }

    fn record(&mut self, now: Duration, slice: &Slice, groups: &BTreeMap<String, Group>) {
        self.descriptions.retain(|id, _| groups.contains_key(id));
        let reservations = reservations::read(self.paths);
        let (mut memory, mut processes) = (BTreeMap::new(), BTreeMap::new());
        for (id, group) in groups {
            let description =
                self.descriptions
                    .entry(id.clone())
                    .or_insert_with(|| match &group.batch {
                        Some(name) => Description::batch(name),
                        None => Description::read(self.paths, id),
                    });
            if description.is_batch {
                self.cgroups.expose_to_oom_killer(group);
            }
            let service = description.service.as_ref();
            let by_processes = Workload {
                owner: service.unwrap_or(&description.name).clone(),
                is_batch: description.is_batch,
                has_volume: description.has_volume,
                used: group.processes,
                ..Workload::default()
            };
            let reserved = service.and_then(|name| reservations.get(name));
            let by_memory = Workload {
                used: group.memory,
                limit: group.memory_limit,
                reservation: reserved.copied().unwrap_or(group.memory_reservation),
                ..by_processes.clone()
            };
            memory.insert(id.clone(), by_memory);
            processes.insert(id.clone(), by_processes);
        }
        self.memory.update(now, slice.memory_limit, memory);
        self.processes.update(now, slice.process_limit, processes);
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
    fn builds_go_first_and_a_reserved_service_last() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        let write = |path: &str, text: &str| {
            durable::replace(&root.path().join(path), text.as_bytes()).unwrap()
        };
        let cgroup = |path: &str, mib: u64| {
            write(
                &format!("sys/fs/cgroup/{path}/memory.stat"),
                &format!("active_anon {}", mib << 20),
            );
            write(&format!("sys/fs/cgroup/{path}/pids.current"), "1");
            write(
                &format!("sys/fs/cgroup/{path}/cgroup.procs"),
                &mib.to_string(),
            );
            write(&format!("proc/{mib}/oom_score_adj"), "-500");
        };
        let container = |id: &str, mib, config: &str, shares: u32| {
            cgroup(&format!("containers.slice/docker-{id}.scope"), mib);
            write(
                &format!("var/lib/docker/containers/{id}/config.v2.json"),
                config,
            );
            write(
                &format!("var/lib/docker/containers/{id}/hostconfig.json"),
                &format!(r#"{{"CpuShares":{shares}}}"#),
            );
        };
        container(
            "0a",
            500,
            r#"{"Name":"/db.1.x","Config":{"Labels":{"com.docker.swarm.service.name":"db"}}}"#,
            0,
        );
        container("0b", 200, r#"{"Name":"/app"}"#, 0);
        container("0c", 90, r#"{"Name":"/build_web"}"#, 256);
        cgroup(
            "containers.slice/containers-batch.slice/hive-backup.service",
            80,
        );
        cgroup(
            "containers.slice/containers-batch.slice/hive-backup-run-1.scope",
            75,
        );
        cgroup("containers.slice/containers-batch.slice/buildkit/step1", 70);
        cgroup("system.slice/containers.slice:docker:step2", 60);
        cgroup("system.slice/docker.service", 300);
        write("run/hive/reservations.json", r#"{"db":600000000}"#);
        let slice = Slice {
            host_memory: 1400 << 20,
            host_available: 200 << 20,
            memory: 1000 << 20,
            memory_limit: 1000 << 20,
            stalled: Duration::ZERO,
            processes: 6,
            process_limit: 1000,
        };
        let (mut guard, mut kills) = (Guard::new(&paths), Vec::new());
        while let Some((group, kill)) = guard.check(Duration::ZERO, &slice).unwrap() {
            kills.push(format!("{} {}", kill.owner(), kill.cause.name()));
            fs::remove_dir_all(group.path).unwrap();
        }
        let batch = [
            "build_web",
            "hive-backup",
            "hive-backup",
            "image-build",
            "image-build",
        ]
        .map(|name| format!("{name} batch"));
        assert_eq!(
            kills,
            [&batch[..], &["app memory".into(), "db overcommit".into()]].concat()
        );
        let score = |pid| {
            fs::read_to_string(root.path().join(format!("proc/{pid}/oom_score_adj"))).unwrap()
        };
        assert_eq!(
            [60, 90, 200, 300].map(score),
            ["1000", "1000", "-500", "-500"]
        );
    }

    #[test]
    fn a_plain_build_does_not_use_up_the_protection_of_the_daemons() {
        const MIB: u64 = 1 << 20;
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        let cgroups = root.path().join("sys/fs/cgroup");
        let write = |path: &str, text: String| {
            durable::replace(&cgroups.join(path), text.as_bytes()).unwrap()
        };
        let limits = Limits::for_host(1536 * MIB);
        write("system.slice/memory.min", limits.protected.to_string());
        write(
            "system.slice/docker.service/memory.stat",
            format!("active_anon {}", 100 * MIB),
        );
        let mut guard = Guard::new(&paths);
        let mut protection = || {
            guard.protect_daemons(limits).unwrap();
            let text = fs::read_to_string(cgroups.join("system.slice/memory.min")).unwrap();
            text.parse::<u64>().unwrap() - limits.protected
        };
        assert_eq!(protection(), 0);

        let step = |name: &str| format!("system.slice/containers.slice:docker:{name}");
        for name in ["a", "b"] {
            let stat = format!("active_anon {}\nactive_file {}", 200 * MIB, 50 * MIB);
            write(&format!("{}/memory.stat", step(name)), stat);
        }
        assert_eq!(protection(), 400 * MIB);
        for (name, left) in [("a", 200), ("b", 0)] {
            fs::remove_dir_all(cgroups.join(step(name))).unwrap();
            assert_eq!(protection(), left * MIB);
        }
    }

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
