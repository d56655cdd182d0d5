//! Moves services with DRBD 8.4 volumes off a failed leader before Swarm marks it down.
//!
//! A new leader gives every node 30 s to register, however long it has been unreachable. Changing the
//! node's volume labels makes Swarm replace the tasks that are constrained to them, and lets the other
//! replica take the lease. The lease protocol does not depend on this decision being right.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bollard::models::NodeState;
use hive_inventory::disk::HIVED_PORT;
use hive_membership::Action;
use hive_volumes::Module;
use hive_volumes::record::document::CONFIG_PREFIX;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::host::Host;
use crate::follow::view::{Stage, SwarmView};
use crate::follow::{engine::Engine, wish};
use crate::swarm::NodeEntry;

/// The value of the volume labels of an evicted node. Any leader, of any release, resets it to `true`.
const EVICTED: &str = "unreachable";
/// How long probes must fail. They start 10 s after the peer's last message, so the total exceeds the
/// 16.5 s that Swarm allows any other node after its last heartbeat.
const PROBING: Duration = Duration::from_secs(7);
/// Long enough for one retransmission.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1300);
const INTERVAL: Duration = Duration::from_millis(500);

/// Whether the leader has evicted the node.
pub(super) fn is_evicted(node: &NodeEntry) -> bool {
    let mut labels = node.labels.iter();
    labels.any(|(name, value)| name.starts_with(CONFIG_PREFIX) && value == EVICTED)
}

/// Watches one peer until the process exits.
pub(super) async fn watch(host: Arc<Host>, peer: String, address: IpAddr) {
    let mut was_missing = false;
    loop {
        sleep(INTERVAL).await;
        let is_missing = host.access().misses(&peer);
        if is_missing && !was_missing && !labels(&host, &peer).is_empty() {
            handle_outage(&host, &peer, address).await;
            host.labels.resume(&peer);
            host.nudge.notify_one();
        }
        was_missing = is_missing;
    }
}

/// Returns when the peer responds or Swarm has marked it down.
async fn handle_outage(host: &Host, peer: &str, address: IpAddr) {
    let start = Instant::now();
    while host.access().misses(peer) && !kernel_responds(address).await {
        if start.elapsed() >= PROBING {
            // Requests fail until the election is over.
            match host.engine.node_state(peer).await {
                Ok(Some((node, NodeState::UNKNOWN))) if !is_evicted(&node) => {
                    if let Err(error) = evict(host, node).await {
                        eprintln!("<4>hived: evicting {peer}: {error}");
                    }
                }
                Ok(None | Some((_, NodeState::DOWN))) => return,
                _ => {}
            }
        }
        sleep(INTERVAL).await;
    }
}

/// A kernel accepts or refuses connections however busy its processes are. Local errors prove nothing.
async fn kernel_responds(address: IpAddr) -> bool {
    match timeout(PROBE_TIMEOUT, TcpStream::connect((address, HIVED_PORT))).await {
        Ok(Ok(_)) => true,
        Ok(Err(error)) => error.kind() != ErrorKind::HostUnreachable,
        Err(_) => false,
    }
}

async fn evict(host: &Host, node: NodeEntry) -> Result<(), String> {
    let view = Engine::new(&host.paths).view().await?;
    if !host
        .access()
        .node()
        .is_some_and(|(me, _)| may_evict(&view, &me, &node.id))
    {
        return Ok(());
    }
    host.labels.suspend(&node.host);
    let labels = labels(host, &node.host);
    host.engine
        .act(&Action::Label {
            node: node.id,
            labels,
        })
        .await?;
    eprintln!(
        "<5>hived: {} is unreachable; moving its services with mirrored volumes",
        node.host
    );
    Ok(())
}

/// A worker may still register through another manager, and the fencing of virtual IPs relies on
/// Swarm's own timing, so both wait for Swarm.
fn may_evict(view: &SwarmView, me: &str, node: &str) -> bool {
    let has_virtual_ip = view
        .services
        .iter()
        .filter(|service| !wish::wishes(&service.labels).addresses.is_empty())
        .flat_map(|service| &service.tasks)
        .any(|task| task.node.as_deref() == Some(node) && task.stage != Stage::Ended);
    view.node(me).is_some_and(|me| me.leader)
        && view.node(node).is_some_and(|node| node.manager)
        && !has_virtual_ip
}

fn labels(host: &Host, peer: &str) -> BTreeMap<String, Option<String>> {
    let latest = host.latest();
    let records = latest.records.volumes.values();
    records
        .filter(|record| {
            record.identity.module == Module::Drbd84 && record.state.part(peer).is_some()
        })
        .map(|record| {
            (
                format!("{CONFIG_PREFIX}{}", record.identity.name),
                Some(EVICTED.into()),
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::follow::view::{Node, Service, Task};

    #[test]
    fn only_the_leader_evicts_and_only_managers_without_virtual_ips() {
        let nodes = ["leader", "marked", "vip", "worker"].map(|id| Node {
            id: id.into(),
            leader: id == "leader",
            manager: id != "worker",
            ..Node::default()
        });
        let service = |node: &str, label: &str, value: &str| Service {
            labels: [(label.into(), value.into())].into(),
            tasks: vec![Task {
                id: node.into(),
                node: Some(node.into()),
                created: String::new(),
                wanted: true,
                stage: Stage::Running,
            }],
            ..Service::default()
        };
        let view = SwarmView {
            nodes: nodes.into(),
            services: vec![
                service("marked", "HIVE_MARK", "db"),
                service("vip", "HIVE_VIP", "192.0.2.9"),
            ],
        };
        assert!(may_evict(&view, "leader", "marked"));
        assert!(!may_evict(&view, "vip", "marked"));
        assert!(!may_evict(&view, "leader", "vip"));
        assert!(!may_evict(&view, "leader", "worker"));
    }
}
