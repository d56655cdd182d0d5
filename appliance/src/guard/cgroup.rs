//! Reads the cgroups of containers and batch work, and kills their processes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use hive_inventory::kills::BATCH_CGROUP;

use super::policy::Slice;

/// Docker's `cgroup-parent`.
pub(super) const SLICE: &str = "containers.slice";

/// Without `--cgroup-parent`, BuildKit puts a step beside dockerd under this prefix.
const UNCONFINED_STEP: &str = "containers.slice:docker:";
/// The name of a BuildKit step in the record of kills.
const BUILD: &str = "image-build";

/// A cgroup that has processes. Memory is in bytes.
#[derive(Debug)]
pub(super) struct Group {
    pub path: PathBuf,
    /// The name of batch work that is not a container.
    pub batch: Option<String>,
    /// What cannot be reclaimed.
    pub memory: u64,
    pub memory_limit: Option<u64>,
    pub memory_reservation: u64,
    pub processes: u64,
}

impl Group {
    /// `None` if it is empty, or is removed while it is read.
    fn read(path: PathBuf, batch: Option<&str>) -> Option<Self> {
        Some(Self {
            processes: number(&path, "pids.current")
                .ok()
                .filter(|count| *count > 0)?,
            memory: memory(&path).ok()?.0,
            memory_limit: number(&path, "memory.max")
                .ok()
                .filter(|limit| *limit != u64::MAX),
            memory_reservation: number(&path, "memory.low").unwrap_or(0),
            batch: batch.map(str::to_owned),
            path,
        })
    }

    /// Sends SIGKILL to all its processes at once.
    pub fn kill(&self) -> io::Result<()> {
        fs::write(self.path.join("cgroup.kill"), "1")
    }

    pub fn is_populated(&self) -> bool {
        read(&self.path.join("cgroup.events")).is_ok_and(|text| field(&text, "populated") > 0)
    }
}

pub(super) struct Cgroups {
    slice: PathBuf,
    batch: PathBuf,
    proc: PathBuf,
    system: PathBuf,
}

impl Cgroups {
    pub fn below(root: &Path) -> Self {
        Self {
            slice: root.join("sys/fs/cgroup").join(SLICE),
            batch: root.join(format!("sys/fs/cgroup{BATCH_CGROUP}")),
            proc: root.join("proc"),
            system: root.join("sys/fs/cgroup/system.slice"),
        }
    }

    pub fn slice(&self) -> io::Result<Slice> {
        let meminfo = read(&self.proc.join("meminfo"))?;
        let host = |key| field(&meminfo, key) * 1024;
        let (system, system_cache) = memory(&self.system)?;
        let protected = number(&self.system, "memory.min")?.saturating_sub(system);
        // A kernel that was booted with `psi=0` has no such file.
        let pressure = read(&self.slice.join("memory.pressure")).unwrap_or_default();
        let stalled = (pressure.split_whitespace())
            .find_map(|word| word.strip_prefix("total=")?.parse().ok());
        Ok(Slice {
            host_memory: host("MemTotal:"),
            host_available: host("MemAvailable:").saturating_sub(protected.min(system_cache)),
            memory: memory(&self.slice)?.0,
            memory_limit: number(&self.slice, "memory.high")?
                .min(number(&self.slice, "memory.max")?)
                .min(host("MemTotal:")),
            stalled: Duration::from_micros(stalled.unwrap_or(0)),
            processes: number(&self.slice, "pids.current")?,
            process_limit: number(&self.slice, "pids.max")?,
        })
    }

    /// The containers by ID, and other batch work by the name of its cgroup.
    pub fn groups(&self) -> io::Result<BTreeMap<String, Group>> {
        let mut groups = BTreeMap::new();
        let mut add = |id: &str, path, batch: Option<&str>| {
            groups.extend(Group::read(path, batch).map(|group| (id.to_owned(), group)));
        };
        for (name, path) in children(&self.slice)? {
            if let Some(id) = container_id(&name) {
                add(id, path, None);
            }
        }
        for (name, path) in children(&self.batch).unwrap_or_default() {
            if let Some(unit) = name.strip_suffix(".service") {
                add(&name, path, Some(unit));
            } else if let Some((unit, _)) =
                (name.strip_suffix(".scope")).and_then(|scope| scope.split_once("-run-"))
            {
                add(&name, path, Some(unit));
            }
        }
        for (name, path) in children(&self.batch.join("buildkit")).unwrap_or_default() {
            add(&name, path, Some(BUILD));
        }
        for (name, path) in children(&self.system)? {
            if let Some(id) = name.strip_prefix(UNCONFINED_STEP) {
                add(id, path, Some(BUILD));
            }
        }
        Ok(groups)
    }

    /// Sets the memory that the kernel does not reclaim from `system.slice`.
    pub fn protect_system(&self, bytes: u64) -> io::Result<()> {
        fs::write(self.system.join("memory.min"), bytes.to_string())
    }

    /// The memory of the build steps in `system.slice` that cannot be reclaimed.
    pub fn unconfined_memory(&self) -> io::Result<u64> {
        let children = children(&self.system)?;
        let steps = (children.iter()).filter(|(name, _)| name.starts_with(UNCONFINED_STEP));
        // Any of them may have ended.
        Ok(steps
            .map(|(_, path)| memory(path).map_or(0, |(held, _)| held))
            .sum())
    }

    /// Makes the kernel's OOM killer choose these processes first. A build step inherits dockerd's protection.
    pub fn expose_to_oom_killer(&self, group: &Group) {
        // Any of them may have exited.
        let processes = read(&group.path.join("cgroup.procs")).unwrap_or_default();
        for pid in processes.lines() {
            drop(fs::write(self.proc.join(pid).join("oom_score_adj"), "1000"));
        }
    }

    /// Sends SIGKILL to all processes of a container.
    pub fn kill(&self, id: &str) -> io::Result<()> {
        fs::write(
            self.slice.join(format!("docker-{id}.scope/cgroup.kill")),
            "1",
        )
    }
}

/// The names and paths of a cgroup's children.
fn children(cgroup: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let entries = fs::read_dir(cgroup)?.flatten();
    let directories = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    Ok(directories
        .map(|entry| {
            (
                entry.file_name().to_string_lossy().into_owned(),
                entry.path(),
            )
        })
        .collect())
}

/// The ID in the name of a container's cgroup.
pub(super) fn container_id(name: &str) -> Option<&str> {
    let id = name.strip_prefix("docker-")?.strip_suffix(".scope")?;
    id.bytes().all(|b| b.is_ascii_hexdigit()).then_some(id)
}

/// The memory of a cgroup that cannot be reclaimed, and the rest. Hosts have no swap, so tmpfs is part of the first.
fn memory(cgroup: &Path) -> io::Result<(u64, u64)> {
    let stat = read(&cgroup.join("memory.stat"))?;
    let sum = |keys: &[&str]| keys.iter().map(|key| field(&stat, key)).sum::<u64>();
    // Not `memory.current` less the cache: the two are read at different moments, and the cache changes quickly.
    let held = sum(&[
        "active_anon",
        "inactive_anon",
        "unevictable",
        "kernel",
        "sock",
    ]);
    let slab = field(&stat, "slab_reclaimable");
    let cache = sum(&["active_file", "inactive_file"]);
    Ok((held.saturating_sub(slab), cache + slab))
}

/// The number after `key` at the start of a line, or 0.
fn field(text: &str, key: &str) -> u64 {
    let value = text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        (words.next()? == key).then(|| words.next()?.parse().ok())?
    });
    value.unwrap_or(0)
}

fn number(cgroup: &Path, file: &str) -> io::Result<u64> {
    match read(&cgroup.join(file))?.trim() {
        "max" => Ok(u64::MAX),
        text => text.parse().map_err(io::Error::other),
    }
}

fn read(path: &Path) -> io::Result<String> {
    fs::read_to_string(path)
        .map_err(|e| io::Error::new(e.kind(), format!("reading {}: {e}", path.display())))
}
