//! Makes Docker's connections to a silent host fail instead of waiting.

use std::net::{IpAddr, SocketAddr};

use hive_system::Program;
use tokio::task::spawn_blocking;
use tracing::warn;

use crate::swarm::{GOSSIP_PORT, MANAGER_PORT};

/// Docker has dropped a dead member well before this. It also ends a rejection that `hived` could not remove.
const TIMEOUT: &str = "60s";

/// A transaction that does not depend on the current state. Only the ports in `rejected` are rejected afterwards.
fn rules(address: IpAddr, rejected: &[u16]) -> String {
    let (family, kind) = match address {
        IpAddr::V4(_) => ("ip", "ipv4_addr"),
        IpAddr::V6(_) => ("ip6", "ipv6_addr"),
    };
    let set = format!("silent_ports_{family}");
    let element = |port: u16| format!("element inet hive_gossip {set} {{ {address} . {port} }}\n");
    let mut rules = format!(
        "add table inet hive_gossip
add set inet hive_gossip {set} {{ type {kind} . inet_service; timeout {TIMEOUT}; }}
add chain inet hive_gossip output_{family} {{ type filter hook output priority filter; }}
flush chain inet hive_gossip output_{family}
add rule inet hive_gossip output_{family} tcp flags == syn {family} daddr . tcp dport @{set} reject with tcp reset
"
    );
    for element in [GOSSIP_PORT, MANAGER_PORT].map(element) {
        rules += &format!("add {element}delete {element}");
    }
    rules.extend(
        rejected
            .iter()
            .map(|port| format!("add {}", element(*port))),
    );
    rules
}

/// Rejects new connections to these ports of a host, and no others. A failure only slows a failover, so it is logged.
///
/// A host that starts its first task in an overlay network synchronizes with every member of that network first, and
/// waits 10 s for a dead one and 30 s for a hung one. A worker's agent waits 5 s for a dead manager.
pub(super) async fn reject(address: IpAddr, ports: &[u16]) {
    let nft = Program::new("nft").args(["--file", "-"]);
    let nft = nft.stdin(rules(address, ports));
    if let Ok(Err(error)) = spawn_blocking(move || nft.output()).await {
        warn!("changing the rule for connections to {address}: {error}");
    }
}

/// Closes the connections to a host's manager.
///
/// Swarm's agent reports one task state at a time, without a timeout. One report that was forwarded to a lost leader
/// blocks all later ones until TCP gives up: after 15 minutes, or never if the leader hangs.
pub(super) async fn close_to_manager(address: IpAddr) {
    let manager = SocketAddr::from((address, MANAGER_PORT));
    let ss = Program::new("ss").args(["--kill", "--tcp", "--numeric", "state", "established"]);
    let ss = ss.args(["dst", &manager.to_string()]);
    if let Ok(Err(error)) = spawn_blocking(move || ss.output()).await {
        warn!("closing the connections to {manager}: {error}");
    }
}
