//! Tunes the IPVS load balancer of each overlay network. The ingress network keeps Docker's settings, because anyone can
//! open connections there.
//!
//! - A balancer forgets a TCP connection after 15 minutes, long before the first keepalive. Raising that timeout changes
//!   no service, and also helps clients that send no keepalives.
//! - Docker makes a reused source port keep its earlier task. A client with a few hundred connections per second, such
//!   as the proxy, reuses all its ports, so a new replica would get nothing.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread;
use std::time::Duration;

use hive_system::Program;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tracing::warn;

use crate::paths::Paths;

/// Five days, as in connection tracking.
const TIMEOUT_SECONDS: &str = "432000";
/// With `1`, a new connection from a reused port is scheduled again.
const REUSE_MODE: &str = "/proc/sys/net/ipv4/vs/conn_reuse_mode";
const POLL: Duration = Duration::from_secs(2);
/// Docker creates the file before it mounts the namespace on it.
const ATTEMPTS: u8 = 5;

/// Docker resets the mode whenever it adds a task, so this is repeated.
fn reschedule_reused_ports(namespace: &Path) -> io::Result<()> {
    let namespace = File::open(namespace)?;
    // A thread that stayed in the namespace would keep it from being removed.
    let set = move || {
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
        fs::write(REUSE_MODE, "1")
    };
    let thread = thread::Builder::new().spawn(set)?;
    (thread.join()).unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))
}

/// Starts a thread that configures the load balancers.
pub(crate) fn start(paths: &Paths) {
    let directory = paths.run("docker/netns");
    thread::spawn(move || {
        let mut attempts_left = BTreeMap::new();
        loop {
            let previous = std::mem::take(&mut attempts_left);
            let entries = fs::read_dir(&directory).into_iter().flatten().flatten();
            for entry in
                entries.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b"lb_"))
            {
                let Ok(metadata) = entry.metadata() else {
                    continue;
                };
                // Both names and inode numbers are reused.
                let key = (metadata.ino(), metadata.ctime());
                let mut left = previous.get(&key).copied().unwrap_or(ATTEMPTS);
                let rescheduled = reschedule_reused_ports(&entry.path());
                if left > 0 {
                    left -= 1;
                    let enter =
                        Program::new("nsenter").arg(format!("--net={}", entry.path().display()));
                    let ipvsadm = enter.args(["ipvsadm", "--set", TIMEOUT_SECONDS, "0", "0"]);
                    match ipvsadm.output().map_err(io::Error::other).and(rescheduled) {
                        Ok(()) => left = 0,
                        Err(error) if left == 0 => warn!("tuning a load balancer: {error}"),
                        Err(_) => {}
                    }
                }
                attempts_left.insert(key, left);
            }
            thread::sleep(POLL);
        }
    });
}
