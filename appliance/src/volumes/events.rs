//! Reconciles a volume as soon as DRBD reports a failed disk, so that the record stops calling that replica current.

use std::io::{self, BufRead as _, BufReader};
use std::process::Stdio;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use hive_system::drbd;
use hive_volumes::Module;

use super::host::Host;
use super::look::module_fault;

/// Until `drbdsetup` is started again. The periodic reconciliation finds what was missed.
const RETRY: Duration = Duration::from_secs(15);

/// Follows the events in a thread, while the host has a DRBD 8.4 replica.
pub(super) fn follow(host: &Arc<Host>) {
    let host = Arc::downgrade(host);
    thread::spawn(move || {
        loop {
            thread::sleep(RETRY);
            let Some(host) = host.upgrade() else { return };
            let has_replica = (host.latest().records.volumes.values()).any(|record| {
                record.identity.module == Module::Drbd84 && record.state.part(host.me()).is_some()
            });
            if has_replica
                && module_fault().is_none()
                && let Err(error) = read(&host)
            {
                eprintln!("<5>hived: following DRBD's events: {error}");
            }
        }
    });
}

fn read(host: &Host) -> io::Result<()> {
    let mut command = drbd::events().command();
    command.stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child = command.spawn()?;
    if let Some(output) = child.stdout.take() {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            if let Some(volume) = failed_volume(&line) {
                host.look_again(volume);
            }
        }
    }
    child.wait().map(drop)
}

fn failed_volume(line: &str) -> Option<&str> {
    let mut fields = line.strip_prefix("change ")?.split_whitespace();
    let volume = fields.find_map(|field| field.strip_prefix("name:"))?;
    let mut is_failure = fields.map(|field| field.trim_start_matches("peer-"));
    is_failure
        .any(|field| ["disk:Failed", "disk:Diskless"].contains(&field))
        .then_some(volume)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failed_disks_are_events() {
        let peer = "change peer-device name:db conn-name:peer volume:0 peer-disk:Failed";
        assert_eq!(failed_volume(peer), Some("db"));
        let own = "change device name:web volume:0 minor:1 disk:Diskless";
        assert_eq!(failed_volume(own), Some("web"));
        assert_eq!(failed_volume(&peer.replace("Failed", "UpToDate")), None);
        assert_eq!(failed_volume("change resource name:db role:Primary"), None);
        assert_eq!(failed_volume("exists -"), None);
    }
}
