//! Forwards the host's IPv6 ports 80 and 443 to the proxy, if the containers have IPv6.
//!
//! Docker 26 translates only IPv4. It relays IPv6 through a process on the host, which hides the client's address.

use std::error::Error;
use std::fs;
use std::net::Ipv6Addr;
use std::time::Duration;

use hive_repository::https;
use hive_system::Program;
use tracing::info;

use crate::paths::Paths;

const POLL: Duration = Duration::from_secs(2);
const BRIDGE: &str = "docker_gwbridge";
const REMOVAL: &str = "table ip6 hive_https\ndelete table ip6 hive_https\n";

/// Starts a thread that keeps the rule current.
pub(crate) fn start(paths: Paths) {
    std::thread::spawn(move || {
        let (mut applied, mut reported) = (String::new(), String::new());
        loop {
            std::thread::sleep(POLL);
            if let Err(error) = reconcile(&paths, &mut applied)
                && reported != error.to_string()
            {
                reported = error.to_string();
                info!("forwarding IPv6 to the HTTPS proxy: {reported}");
            }
        }
    });
}

fn reconcile(paths: &Paths, applied: &mut String) -> Result<(), Box<dyn Error>> {
    let addresses = |process: &str| {
        let path = paths.root().join(format!("proc/{process}/net/if_inet6"));
        global_addresses(&fs::read_to_string(path).unwrap_or_default())
    };
    if addresses("self")
        .iter()
        .all(|(_, interface)| interface != BRIDGE)
    {
        return Ok(());
    }
    // The proxy keeps serving while Docker does not respond, which the node status reports.
    let Ok(process) = https::process_with_host_ports(&paths.docker) else {
        return Ok(());
    };
    let wanted = match process.and_then(|process| addresses(&process.to_string()).pop()) {
        Some((address, _)) => rules(address),
        None => REMOVAL.into(),
    };
    if *applied != wanted {
        Program::new("nft")
            .args(["-f", "-"])
            .stdin(wanted.clone())
            .output()?;
        *applied = wanted;
    }
    Ok(())
}

/// Reads `if_inet6`, whose columns are address, index, prefix length, scope, flags and interface.
fn global_addresses(text: &str) -> Vec<(Ipv6Addr, String)> {
    let parse = |line: &str| match Vec::from_iter(line.split_whitespace())[..] {
        [address, _, _, "00", _, interface] => Some((
            u128::from_str_radix(address, 16).ok()?.into(),
            interface.into(),
        )),
        _ => None,
    };
    text.lines().filter_map(parse).collect()
}

/// The rules of virtual IPs come first. The firewall treats these connections like those to any published port.
fn rules(proxy: Ipv6Addr) -> String {
    format!(
        "{REMOVAL}table ip6 hive_https {{
            chain prerouting {{
                type nat hook prerouting priority -100;
                iifname != \"{BRIDGE}\" fib daddr type local tcp dport {{ 80, 443 }} dnat to {proxy}
            }}
        }}\n"
    )
}
