//! Passes NTP servers from DHCP to chrony, which has no hook for systemd-networkd, and reports an unsynchronized clock.

use std::error::Error;
use std::fs;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use hive_system::{Failure, Program};
use tokio::sync::watch;

use crate::durable;
use crate::paths::Paths;

const POLL: Duration = Duration::from_secs(2);
/// The time between checks of the clock, and before the first one.
const CHECK: Duration = Duration::from_secs(120);
const UNSYNCHRONIZED: &str = "the clock is not synchronized; check `chronyc sources`, and set hive_ntp_servers if no time server is reachable";

/// Starts a thread for both. The receiver holds the current notice.
pub(crate) fn start(paths: Paths) -> watch::Receiver<Option<String>> {
    let (notice, receiver) = watch::channel(None);
    if paths.etc("chrony").is_dir() {
        std::thread::spawn(move || run(&paths, &notice));
    }
    receiver
}

fn run(paths: &Paths, notice: &watch::Sender<Option<String>>) {
    let (mut applied, mut checked) = (String::new(), Instant::now());
    loop {
        let wanted =
            sources(&fs::read_to_string(paths.run("systemd/netif/state")).unwrap_or_default());
        // This fails while chronyd is starting, and is retried.
        if wanted != applied && apply(paths, &wanted).is_ok() {
            applied = wanted;
        }
        if checked.elapsed() >= CHECK {
            checked = Instant::now();
            notice.send_replace(
                chronyc(["waitsync", "1"])
                    .err()
                    .map(|_| UNSYNCHRONIZED.to_owned()),
            );
        }
        std::thread::sleep(POLL);
    }
}

fn apply(paths: &Paths, sources: &str) -> Result<(), Box<dyn Error>> {
    durable::replace(
        &paths.run("chrony-dhcp/networkd.sources"),
        sources.as_bytes(),
    )?;
    Ok(chronyc(["reload", "sources"])?)
}

fn chronyc(arguments: [&str; 2]) -> Result<(), Failure> {
    Program::new("chronyc")
        .args(arguments)
        .within(Duration::from_secs(10))
        .output()
        .map(drop)
}

/// chrony's source file for networkd's state file.
fn sources(state: &str) -> String {
    let servers = state
        .lines()
        .filter_map(|line| line.strip_prefix("NTP="))
        .flat_map(|list| list.split([' ', '"']));
    servers
        .filter_map(|server| server.parse::<IpAddr>().ok())
        .map(|server| format!("server {server} iburst\n"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ntp_addresses_become_sources() {
        assert_eq!(
            sources("DNS=192.0.2.9\nNTP=192.0.2.1 prefer 2001:db8::1\n"),
            "server 192.0.2.1 iburst\nserver 2001:db8::1 iburst\n"
        );
        assert_eq!(sources("OPER_STATE=routable\n"), "");
    }
}
