//! Reads the containers' cgroups, and kills a container through its cgroup.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use super::policy::Slice;

/// Docker's `cgroup-parent`.
pub(super) const SLICE: &str = "containers.slice";

/// What a container uses.
#[derive(Debug)]
pub(super) struct Usage {
    /// Bytes that cannot be reclaimed.
    pub memory: u64,
    pub processes: u64,
}

pub(super) struct Cgroups {
    slice: PathBuf,
    system: PathBuf,
    meminfo: PathBuf,
}

impl Cgroups {
    pub fn below(root: &Path) -> Self {
        Self {
            slice: root.join("sys/fs/cgroup").join(SLICE),
            system: root.join("sys/fs/cgroup/system.slice"),
            meminfo: root.join("proc/meminfo"),
        }
    }

    pub fn slice(&self) -> io::Result<Slice> {
        let meminfo = read(&self.meminfo)?;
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

    /// The containers that have processes, by ID.
    pub fn containers(&self) -> io::Result<BTreeMap<String, Usage>> {
        // A container can exit while it is read.
        let container = |entry: fs::DirEntry| {
            let id = container_id(entry.file_name().to_str()?)?.to_owned();
            let usage = Usage {
                memory: memory(&entry.path()).ok()?.0,
                processes: number(&entry.path(), "pids.current").ok()?,
            };
            (usage.processes > 0).then_some((id, usage))
        };
        let entries = fs::read_dir(&self.slice)?.flatten();
        Ok(entries.filter_map(container).collect())
    }

    /// Sends SIGKILL to all its processes at once.
    pub fn kill(&self, id: &str) -> io::Result<()> {
        fs::write(self.scope(id).join("cgroup.kill"), "1")
    }

    pub fn is_populated(&self, id: &str) -> bool {
        read(&self.scope(id).join("cgroup.events")).is_ok_and(|text| field(&text, "populated") > 0)
    }

    fn scope(&self, id: &str) -> PathBuf {
        self.slice.join(format!("docker-{id}.scope"))
    }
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
