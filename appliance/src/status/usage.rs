//! Measures the CPU and memory of the host and its services, from `/proc` and cgroup v2 counters.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use hive_inventory::usage::{FILE_NAME, HostUsage, MAX_AGE};
use hive_system::heartbeat;
use serde::Deserialize;

use crate::docker::Client;
use crate::durable;
use crate::paths::Paths;

const INTERVAL: Duration = Duration::from_secs(5);
const SLICE: &str = "sys/fs/cgroup/containers.slice";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Container {
    id: String,
    labels: Option<BTreeMap<String, String>>,
}

struct Task {
    service: String,
    cpu_time: Duration,
    memory: u64,
}

/// The counters at one moment.
struct Sample {
    time: Instant,
    /// The values that need no second sample.
    host: HostUsage,
    busy_ticks: u64,
    all_ticks: u64,
    /// By container ID.
    tasks: BTreeMap<String, Task>,
}

impl Sample {
    fn read(root: &Path, containers: Vec<Container>) -> io::Result<Self> {
        let slice = root.join(SLICE);
        let (stat, meminfo) = (read(root, "proc/stat")?, read(root, "proc/meminfo")?);
        // user, nice, system, idle, iowait, irq, softirq and steal; see proc_stat(5).
        let ticks = Vec::from_iter(
            stat.split_whitespace()
                .skip(1)
                .take(8)
                .flat_map(str::parse::<u64>),
        );
        let all_ticks: u64 = ticks.iter().sum();
        let available = sum(&meminfo, &["MemAvailable:"]) * 1024;
        let limit = |file| io::Result::Ok(read(&slice, file)?.trim().parse().unwrap_or(u64::MAX));
        let limit = limit("memory.high")?.min(limit("memory.max")?);
        let mut host = HostUsage::default();
        host.cpu_total = stat
            .lines()
            .skip(1)
            .filter(|line| line.starts_with("cpu"))
            .count() as u64;
        host.memory_total = sum(&meminfo, &["MemTotal:"]) * 1024;
        host.memory = host.memory_total.saturating_sub(available);
        host.memory_spare = limit.saturating_sub(memory(&slice)?).min(available);
        // A container can exit while it is read.
        let task = |container: Container| {
            let scope = slice.join(format!("docker-{}.scope", container.id));
            let task = Task {
                service: container.labels?.remove("com.docker.swarm.service.name")?,
                cpu_time: Duration::from_micros(sum(
                    &read(&scope, "cpu.stat").ok()?,
                    &["usage_usec"],
                )),
                memory: memory(&scope).ok()?,
            };
            Some((container.id, task))
        };
        Ok(Self {
            time: Instant::now(),
            host,
            busy_ticks: all_ticks - ticks.iter().skip(3).take(2).sum::<u64>(),
            all_ticks,
            tasks: containers.into_iter().filter_map(task).collect(),
        })
    }

    fn since(&self, earlier: &Self) -> HostUsage {
        let mut usage = self.host.clone();
        let busy = self.busy_ticks.saturating_sub(earlier.busy_ticks) * usage.cpu_total;
        usage.cpu = busy as f64 / self.all_ticks.saturating_sub(earlier.all_ticks).max(1) as f64;
        for (id, task) in &self.tasks {
            let before = earlier
                .tasks
                .get(id)
                .map_or(Duration::ZERO, |task| task.cpu_time);
            let cpu = task
                .cpu_time
                .saturating_sub(before)
                .div_duration_f64(self.time - earlier.time);
            usage
                .services
                .entry(task.service.clone())
                .or_default()
                .include(1, cpu, task.memory);
        }
        usage
    }
}

/// What cannot be reclaimed, as the container guard counts it.
fn memory(cgroup: &Path) -> io::Result<u64> {
    let stat = read(cgroup, "memory.stat")?;
    let held = sum(
        &stat,
        &[
            "active_anon",
            "inactive_anon",
            "unevictable",
            "kernel",
            "sock",
        ],
    );
    Ok(held.saturating_sub(sum(&stat, &["slab_reclaimable"])))
}

/// Adds the numbers that follow `keys` at the start of a line.
fn sum(text: &str, keys: &[&str]) -> u64 {
    let value = |line: &str| {
        let mut fields = line.split_whitespace();
        fields.next().filter(|key| keys.contains(key))?;
        fields.next()?.parse::<u64>().ok()
    };
    text.lines().filter_map(value).sum()
}

fn read(directory: &Path, file: &str) -> io::Result<String> {
    let path = directory.join(file);
    fs::read_to_string(&path)
        .map_err(|error| io::Error::other(format!("reading {}: {error}", path.display())))
}

fn sample(paths: &Paths) -> io::Result<Sample> {
    let client = Client::new(&paths.docker);
    let containers = client.get("listing containers", INTERVAL, "/containers/json");
    let containers =
        containers.map_err(|_| io::Error::other("Docker did not list its containers"))?;
    Sample::read(paths.root(), containers)
}

/// Publishes a measurement, or the reason why there is none, until the process exits.
pub(crate) fn start(paths: Paths) {
    thread::spawn(move || {
        let (file, mut last) = (paths.status.with_file_name(FILE_NAME), None);
        loop {
            thread::sleep(INTERVAL);
            let usage = sample(&paths)
                .map_err(|error| error.to_string())
                .and_then(|now| {
                    let usage = last.as_ref().map(|earlier| now.since(earlier));
                    last = Some(now);
                    usage.ok_or_else(|| "the first measurement is not complete".to_owned())
                });
            // Readers notice a failure by the age of the file.
            if serde_json::to_vec(&usage).is_ok_and(|json| durable::replace(&file, &json).is_ok()) {
                drop(heartbeat::beat(&file));
            }
        }
    });
}

/// The latest measurement as a line of JSON.
pub fn latest(paths: &Paths) -> io::Result<String> {
    let file = paths.status.with_file_name(FILE_NAME);
    if heartbeat::age(&file).is_none_or(|age| age > MAX_AGE) {
        return Err(io::Error::other(
            "no recent measurement; the daemon is starting or has stopped",
        ));
    }
    let usage: Result<HostUsage, String> = serde_json::from_slice(&fs::read(file)?)?;
    Ok(serde_json::to_string(&usage.map_err(io::Error::other)?)? + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_survive_replaced_containers_and_memory_excludes_the_cache() {
        let root = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| {
            durable::replace(&root.path().join(file), text.as_bytes()).unwrap()
        };
        let stat = "anon 90\nfile 7000\nkernel 30\ninactive_anon 60\nactive_anon 30\nactive_file 7000\nslab_reclaimable 20\n";
        write("proc/meminfo", "MemTotal:   10 kB\nMemAvailable:   6 kB\n");
        for (file, text) in [("stat", stat), ("high", "1000\n"), ("max", "max\n")] {
            write(&format!("{SLICE}/memory.{file}"), text);
        }
        let sample = |ticks: &str, tasks: [(&str, u64); 2]| {
            write(
                "proc/stat",
                &format!("cpu  {ticks}\ncpu0 1\ncpu1 1\nintr 1\n"),
            );
            let containers = tasks.map(|(id, seconds)| {
                write(&format!("{SLICE}/docker-{id}.scope/memory.stat"), stat);
                write(
                    &format!("{SLICE}/docker-{id}.scope/cpu.stat"),
                    &format!("usage_usec {seconds}000000\nuser_usec 5\n"),
                );
                let labels = [("com.docker.swarm.service.name".into(), "web".into())];
                Container {
                    id: id.into(),
                    labels: Some(labels.into()),
                }
            });
            Sample::read(root.path(), containers.into()).unwrap()
        };
        let first = sample("10 0 0 10 0 0 0 0 0 0", [("a", 50), ("b", 900)]);
        let mut second = sample("60 0 25 30 5 0 0 0 40 0", [("a", 52), ("c", 1)]);
        second.time = first.time + Duration::from_secs(4);
        let usage = second.since(&first);
        assert_eq!(
            (usage.cpu, usage.cpu_total, usage.memory, usage.memory_spare),
            (1.5, 2, 4096, 900)
        );
        let web = usage.services["web"];
        assert_eq!((web.tasks, web.cpu, web.memory), (2, 0.75, 200));
    }
}
