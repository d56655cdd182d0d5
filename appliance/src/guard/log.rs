//! The record of kills, which `hive ps` and the metrics read.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender};

use hive_inventory::kills::{Cause, KILLS, Kill};
use tracing::{error, warn};

use super::cgroup::container_id;
use super::container::Description;
use crate::paths::Paths;
use crate::{calendar, durable};

const RETENTION_SECONDS: u64 = 24 * 3600;
/// So that a service in a restart loop does not displace the others.
const MAX_PER_OWNER: usize = 20;
const MAX_KILLS: usize = 500;

fn path(paths: &Paths) -> PathBuf {
    paths.root().join(KILLS.trim_start_matches('/'))
}

fn read(paths: &Paths) -> io::Result<Vec<Kill>> {
    match fs::read(path(paths)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        text => Ok(serde_json::from_slice(&text?)?),
    }
}

/// `hived guard kills`: the kills of the last day, as JSON.
pub fn kills(paths: &Paths) -> io::Result<String> {
    let kills = read(paths).map_err(|e| io::Error::other(format!("reading {KILLS}: {e}")))?;
    Ok(serde_json::to_string_pretty(&recent(kills, calendar::now()))? + "\n")
}

fn recent(kills: Vec<Kill>, now: u64) -> Vec<Kill> {
    let mut counts = BTreeMap::<String, usize>::new();
    let is_kept = |kill: &Kill| {
        let count = counts.entry(kill.owner().to_owned()).or_default();
        *count += 1;
        *count <= MAX_PER_OWNER && kill.time.abs_diff(now) < RETENTION_SECONDS
    };
    let mut kept = Vec::from_iter(kills.into_iter().rev().filter(is_kept).take(MAX_KILLS));
    kept.reverse();
    kept
}

/// Logs and stores each kill. One that cannot be stored is written with the next.
pub(super) fn record(paths: &Paths, receiver: Receiver<Kill>) {
    let mut kills = read(paths).unwrap_or_default();
    for kill in receiver {
        let (name, why) = (&kill.name, kill.cause.explanation());
        warn!(event = "killed", "killed container {name}: {why}.");
        kills.push(kill);
        kills = recent(kills, calendar::now());
        let text = serde_json::to_vec(&kills).map_err(io::Error::from);
        if let Err(error) = text.and_then(|text| durable::store(&path(paths), &text)) {
            error!("recording the kill: {error}");
        }
    }
}

/// The record of a kill that happens now.
pub(super) fn entry(id: &str, description: Description, cause: Cause) -> Kill {
    Kill {
        time: calendar::now(),
        container: id.to_owned(),
        name: description.name,
        service: description.service,
        cause,
    }
}

/// Reports the containers in which the kernel's OOM killer ends a process. Their own counters vanish with them.
pub(super) fn follow_kernel(paths: &Paths, kills: &Sender<Kill>) -> io::Result<()> {
    let mut messages = File::open(paths.root().join("dev/kmsg"))?;
    messages.seek(SeekFrom::End(0))?;
    let mut buffer = [0; 8192];
    loop {
        // Each read returns one message.
        let length = match messages.read(&mut buffer) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            // Messages were overwritten before they were read.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => continue,
            length => length?,
        };
        if let Some(id) = oom_victim(&String::from_utf8_lossy(&buffer[..length])) {
            let kill = entry(id, Description::read(paths, id), Cause::OomKiller);
            kills.send(kill).map_err(io::Error::other)?;
        }
    }
}

fn oom_victim(message: &str) -> Option<&str> {
    let fields = message.split_once(';')?.1.strip_prefix("oom-kill:")?;
    let cgroup = (fields.split(',')).find_map(|field| field.strip_prefix("task_memcg="))?;
    cgroup.split('/').find_map(container_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernels_victim_is_the_container_of_the_process() {
        let message = |cgroup: &str| {
            format!(
                "6,901,77,-;oom-kill:constraint=CONSTRAINT_MEMCG,nodemask=(null),cpuset=docker-0f.scope,\
                 mems_allowed=0,oom_memcg=/containers.slice,task_memcg={cgroup},task=awk,pid=9,uid=0\n"
            )
        };
        let nested = message("/containers.slice/docker-ab12.scope/system.slice/docker-cd.scope");
        assert_eq!(oom_victim(&nested), Some("ab12"));
        assert_eq!(oom_victim(&message("/system.slice/docker.service")), None);
        assert_eq!(oom_victim("6,902,78,-;eth0: renamed from veth1\n"), None);
    }

    #[test]
    fn a_restart_loop_displaces_only_its_own_kills_and_old_ones_expire() {
        let kill = |name: &str, time| Kill {
            time,
            container: String::new(),
            name: name.into(),
            service: None,
            cause: Cause::Memory,
        };
        let mut kills = vec![kill("old", 0), kill("db", 50)];
        kills.extend((100..1000).map(|time| kill("loop", time)));
        let kept = recent(kills, RETENTION_SECONDS);
        assert_eq!(kept.len(), 1 + MAX_PER_OWNER);
        assert_eq!((kept[0].owner(), kept[MAX_PER_OWNER].time), ("db", 999));
    }
}
