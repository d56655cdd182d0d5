//! Stops the container whose writable layer fills `/var`.
//!
//! Docker has no quotas on ext4. Volumes are left alone: they hold data, so a kill would free nothing. The host's own
//! services keep the file system's reserved blocks either way; see `hive-guard.service`.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;
use std::thread::sleep;
use std::time::{Duration, Instant};

use hive_inventory::kills::{Cause, Kill};
use hive_system::Program;
use serde::Deserialize;
use tracing::warn;

use super::cgroup::Cgroups;
use super::container::{Description, SERVICE_LABEL};
use super::{INTERVAL, log};
use crate::calendar;
use crate::docker::Client;
use crate::paths::Paths;

/// Older files do not make a container the offender.
const RECENT_SECONDS: u64 = 24 * 3600;
const DOCKER_TIMEOUT: Duration = Duration::from_secs(120);
/// The least pause after a search that found no offender.
const SEARCH_PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Space {
    bytes: u64,
    inodes: u64,
}

impl Space {
    /// The free space below which a file system of this size is nearly full.
    fn margin(self) -> Self {
        Self {
            bytes: (self.bytes / 10).min(4 << 30),
            inodes: self.inodes / 10,
        }
    }

    /// How many margins a layer holds of what is short. From 1 on, removing it ends the shortage.
    fn share(self, free: Self, margin: Self) -> f64 {
        let of = |used: u64, free: u64, margin: u64| match free < margin {
            true => used as f64 / margin as f64,
            false => 0.0,
        };
        of(self.bytes, free.bytes, margin.bytes).max(of(self.inodes, free.inodes, margin.inodes))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Container {
    id: String,
    state: String,
    labels: Option<BTreeMap<String, String>>,
}

impl Container {
    fn is_task(&self) -> bool {
        (self.labels.iter()).any(|labels| labels.contains_key(SERVICE_LABEL))
    }
}

pub(super) fn watch(paths: &Paths, kills: &Sender<Kill>) {
    loop {
        let start = Instant::now();
        let pause = check(paths, kills).unwrap_or_else(|error| {
            warn!("checking what fills /var: {error}");
            SEARCH_PAUSE
        });
        // A long search must not keep the disk busy.
        sleep(match pause == SEARCH_PAUSE {
            true => pause.max(start.elapsed() * 4),
            false => pause,
        });
    }
}

/// Returns the time until the next check.
fn check(paths: &Paths, kills: &Sender<Kill>) -> Result<Duration, Box<dyn Error>> {
    let stat = rustix::fs::statvfs(paths.root().join("var"))?;
    let space = |blocks, inodes| Space {
        bytes: blocks * stat.f_frsize,
        inodes,
    };
    let free = space(stat.f_bavail, stat.f_favail);
    let margin = space(stat.f_blocks, stat.f_files).margin();
    if free.bytes >= margin.bytes && free.inodes >= margin.inodes {
        return Ok(INTERVAL);
    }
    let since = calendar::now().saturating_sub(RECENT_SECONDS);
    let client = Client::new(&paths.docker);
    let containers: Vec<Container> = client.get(
        "listing containers",
        DOCKER_TIMEOUT,
        "/containers/json?all=1",
    )?;
    // A task that failed on the full disk still holds its layer. Other containers' layers belong to the operator.
    let candidates = (containers.into_iter()).filter(|c| c.is_task() || c.state == "running");
    let shares = candidates.filter_map(|container| {
        let share = written(&layer(&client, &container.id)?, since).share(free, margin);
        (share >= 1.0).then_some((container, share))
    });
    let Some((offender, _)) = shares.max_by(|a, b| a.1.total_cmp(&b.1)) else {
        return Ok(SEARCH_PAUSE);
    };
    let (id, cgroups) = (&offender.id, Cgroups::below(paths.root()));
    let kill = log::entry(id, Description::read(paths, id), Cause::Disk);
    let was_killed = cgroups.kill(id).is_ok();
    let mut removed = Ok(false);
    if offender.is_task() {
        let remove = Program::new("docker").args(["rm", "--force", id]);
        removed = remove.within(DOCKER_TIMEOUT).text().map(|_| true);
    }
    if was_killed || matches!(removed, Ok(true)) {
        kills.send(kill)?;
    }
    Ok(if removed? { INTERVAL } else { SEARCH_PAUSE })
}

/// The directory of a container's writable layer. Only the `overlay2` driver reports one.
fn layer(client: &Client, id: &str) -> Option<PathBuf> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Inspection {
        graph_driver: Driver,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Driver {
        data: BTreeMap<String, PathBuf>,
    }
    let path = format!("/containers/{id}/json");
    let mut inspection: Inspection = client
        .get("inspecting a container", DOCKER_TIMEOUT, &path)
        .ok()?;
    inspection.graph_driver.data.remove("UpperDir")
}

/// What the files below `directory` occupy that changed since a Unix time. Docker's own figure has no inodes, and counts
/// the holes of sparse files.
fn written(directory: &Path, since: u64) -> Space {
    let (mut space, mut pending) = (Space::default(), vec![directory.to_owned()]);
    while let Some(directory) = pending.pop() {
        // The container changes its files meanwhile.
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let Ok(file) = entry.metadata() else { continue };
            if file.is_dir() {
                pending.push(entry.path());
            }
            if file.ctime().unsigned_abs() >= since {
                let links = if file.is_dir() { 1 } else { file.nlink() };
                space.bytes += file.blocks() * 512 / links.max(1);
                space.inodes += 1;
            }
        }
    }
    space
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_allocated_blocks_of_recent_files_count() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        fs::create_dir(at("a")).unwrap();
        fs::write(at("a/data"), vec![1; 1 << 20]).unwrap();
        fs::hard_link(at("a/data"), at("link")).unwrap();
        let sparse = fs::File::create(at("sparse")).unwrap();
        sparse.set_len(1 << 30).unwrap();
        std::os::unix::fs::symlink("/usr", at("outside")).unwrap();
        let space = written(root.path(), 0);
        assert_eq!((space.bytes >> 20, space.inodes), (1, 5));
        assert_eq!(written(root.path(), u64::MAX), Space::default());
    }

    #[test]
    fn a_layer_is_judged_by_what_is_short() {
        let space = |bytes, inodes| Space { bytes, inodes };
        let (margin, many_files) = (space(1000, 100).margin(), space(50, 30));
        assert_eq!(many_files.share(space(99, 50), margin), 0.5);
        assert_eq!(many_files.share(space(500, 9), margin), 3.0);
        assert_eq!(many_files.share(space(500, 50), margin), 0.0);
    }
}
