//! Disk failures from `drbdsetup events2`.

use std::io::{self, BufRead as _, BufReader};
use std::process::{Command, Stdio};

use hive_system::drbd;

/// Calls `on_failure` with the volume's name whenever a local or peer disk fails. Blocks until `drbdsetup` exits.
pub fn watch_disk_failures(on_failure: impl Fn(&str)) -> io::Result<()> {
    // systemd does not kill the children of `hived`.
    let events = drbd::events().command();
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "KILL"])
        .arg(events.get_program())
        .args(events.get_args());
    command.stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child = command.spawn()?;
    if let Some(output) = child.stdout.take() {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            if let Some(volume) = failed_volume(&line) {
                on_failure(volume);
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
