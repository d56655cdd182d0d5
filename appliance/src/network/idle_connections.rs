//! Keeps idle connections between services open.
//!
//! The load balancer of an overlay network forgets a TCP connection after 15 minutes, long before the first keepalive.
//! Raising that timeout changes no service, and also helps clients that send no keepalives. The ingress network keeps
//! the default, because anyone can open connections there.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::thread;
use std::time::Duration;

use hive_system::Program;
use tracing::warn;

use crate::paths::Paths;

/// Five days, as in connection tracking.
const TIMEOUT_SECONDS: &str = "432000";
const POLL: Duration = Duration::from_secs(2);
/// Docker creates the file before it mounts the namespace on it.
const ATTEMPTS: u8 = 5;

/// Starts a thread that configures each new load balancer.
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
                if left > 0 {
                    left -= 1;
                    let enter =
                        Program::new("nsenter").arg(format!("--net={}", entry.path().display()));
                    match enter
                        .args(["ipvsadm", "--set", TIMEOUT_SECONDS, "0", "0"])
                        .output()
                    {
                        Ok(_) => left = 0,
                        Err(error) if left == 0 => {
                            warn!("raising the timeout of idle connections: {error}")
                        }
                        Err(_) => {}
                    }
                }
                attempts_left.insert(key, left);
            }
            thread::sleep(POLL);
        }
    });
}
