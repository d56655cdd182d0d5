//! What Docker says of the swarm.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use bollard::Docker;
use bollard::models::{
    LocalNodeState, Node as Entry, NodeSpecAvailabilityEnum, NodeSpecRoleEnum, NodeState,
    Reachability, SwarmInfo,
};
use bollard::query_parameters::ListNodesOptions;
use hive_membership::{Local, Node, Quorum, Ticket};

use super::member::certified;
use super::standing::{AGREED, takes_part};
use super::{Engine, EngineError, clock};

/// A worker that was started while no manager lives stays pending for ever, and is a worker all the same: one of a swarm
/// that it may have to leave for another.
const LONELY: Duration = Duration::from_secs(180);

/// Below Docker's swarm directory. A promoted node creates it once it has joined Raft.
const RAFT_LOG: &str = "raft/wal-v3-encrypted";

impl Engine {
    /// Looks once. What can't be told is part of the answer, never an error.
    pub async fn observe(&self) -> Local {
        match self.look().await {
            Ok(local) => local,
            // Docker's own words are part of the node's status already.
            Err(_) => Local::Unknown,
        }
    }

    async fn look(&self) -> Result<Local, EngineError> {
        let docker = self.connect()?;
        let swarm = self.standing(&docker).await?;
        let node = swarm.node_id.clone().unwrap_or_default();
        if swarm.local_node_state != Some(LocalNodeState::PENDING) {
            *self.pending.lock().unwrap_or_else(|e| e.into_inner()) = None;
        }
        // Promoted, but not in Raft: it has no state to lose, and is still the node of its certificate.
        if manager_failed(&swarm)
            && !self.has_raft_log()
            && let Some((node, _)) = certified(&self.certificate)
        {
            return Ok(Local::Worker {
                node,
                alone: true,
                moved: None,
            });
        }
        Ok(match swarm.local_node_state {
            _ if takes_part(&swarm) && swarm.control_available == Some(true) => {
                let quorum = self.quorum(&docker, &node).await;
                Local::Manager {
                    cluster: self.cluster(swarm),
                    quorum: quorum.ok(),
                    node,
                }
            }
            _ if takes_part(&swarm) => Local::Worker {
                node,
                alone: false,
                moved: self.joined_from(&docker).await,
            },
            Some(LocalNodeState::INACTIVE) => Local::Inactive,
            // A manager that was started without a majority stays so for ever, and says that it can
            // be asked.
            Some(LocalNodeState::PENDING)
                if swarm.control_available == Some(true) && !node.is_empty() =>
            {
                Local::Manager {
                    cluster: self.cluster(swarm),
                    quorum: None,
                    node,
                }
            }
            Some(LocalNodeState::PENDING) => match certified(&self.certificate) {
                Some((node, _)) if self.pending_for() >= LONELY && self.has_raft_log() => {
                    Local::Manager {
                        cluster: self.cluster(swarm),
                        quorum: None,
                        node,
                    }
                }
                Some((node, _)) if self.pending_for() >= LONELY => Local::Worker {
                    node,
                    alone: true,
                    moved: None,
                },
                _ => Local::Pending,
            },
            Some(state @ (LocalNodeState::ERROR | LocalNodeState::LOCKED)) => Local::Broken {
                why: match swarm.error.filter(|words| !words.is_empty()) {
                    Some(words) => words,
                    None => format!("the engine's swarm state is {state}"),
                },
            },
            Some(LocalNodeState::ACTIVE | LocalNodeState::EMPTY) | None => Local::Unknown,
        })
    }

    /// Whether the disk has, or may have, a manager's Raft log.
    fn has_raft_log(&self) -> bool {
        let swarm = self.certificate.ancestors().nth(2);
        swarm.is_none_or(|swarm| swarm.join(RAFT_LOG).try_exists().unwrap_or(true))
    }

    /// The address at which Docker has the others look for this host, if that is not the host's any more.
    async fn joined_from(&self, docker: &Docker) -> Option<IpAddr> {
        let address = self.address(docker).await?.parse().ok()?;
        Some(address).filter(|address| *address != self.own)
    }

    /// How long the engine has been getting into the swarm.
    fn pending_for(&self) -> Duration {
        let mut since = self.pending.lock().unwrap_or_else(|e| e.into_inner());
        since.get_or_insert_with(Instant::now).elapsed()
    }

    /// The swarm's id now, or as it was told before the majority was lost. An engine that was started
    /// since then does not know it; the node's certificate, which the swarm signed, does.
    fn cluster(&self, swarm: SwarmInfo) -> Option<String> {
        let told = swarm.cluster.and_then(|cluster| cluster.id);
        let mut known = self.cluster.lock().unwrap_or_else(|e| e.into_inner());
        if let Some(told) = told.filter(|id| !id.is_empty()) {
            *known = Some(told);
        } else if known.is_none() {
            *known = certified(&self.certificate).map(|(_, cluster)| cluster);
        }
        known.clone()
    }

    async fn quorum(&self, docker: &Docker, own: &str) -> Result<Quorum, EngineError> {
        let listing = docker.list_nodes(None::<ListNodesOptions>);
        let entries = self.bounded("listing nodes", AGREED, listing).await?;
        let ticket = Ticket {
            token: self.worker_token(docker).await?,
            since: clock::safe_to_join(&self.certificate),
        };
        let leader = entries.iter().any(|entry| {
            entry.id.as_deref() == Some(own)
                && entry
                    .manager_status
                    .as_ref()
                    .is_some_and(|status| status.leader == Some(true))
        });
        let mut nodes: Vec<Node> = entries.into_iter().map(node).collect();
        nodes.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(Quorum {
            leader,
            ticket,
            nodes,
        })
    }
}

fn manager_failed(swarm: &SwarmInfo) -> bool {
    let error = swarm.error.as_deref();
    error.is_some_and(|error| error.contains("manager stopped"))
}

/// Docker's entry in our words.
fn node(entry: Entry) -> Node {
    let spec = entry.spec.unwrap_or_default();
    let ready = entry.status.and_then(|status| status.state) == Some(NodeState::READY);
    // Managers that were lost before `hive recover` are still such by their spec, and have no vote.
    let votes = entry.manager_status.is_some() || ready;
    let manager = entry.manager_status.unwrap_or_default();
    Node {
        id: entry.id.unwrap_or_default(),
        host: entry
            .description
            .and_then(|description| description.hostname)
            .unwrap_or_default(),
        manager: votes && spec.role == Some(NodeSpecRoleEnum::MANAGER),
        reachable: manager.reachability == Some(Reachability::REACHABLE),
        ready,
        drained: spec.availability == Some(NodeSpecAvailabilityEnum::DRAIN),
        labels: spec.labels.unwrap_or_default().into_iter().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_of_docker_20_10_is_understood() {
        let entry: Entry = serde_json::from_str(
            r#"{"ID":"abc","Version":{"Index":9},"CreatedAt":"2026-11-20T12:00:00.123456789Z",
            "UpdatedAt":"2026-11-20T12:00:01.5Z","Spec":{"Labels":{"hives":"true"},"Role":"manager",
            "Availability":"drain"},"Description":{"Hostname":"p-hive0","Platform":{"Architecture":"x86_64",
            "OS":"linux"},"Resources":{"NanoCPUs":2000000000,"MemoryBytes":1},"Engine":{"EngineVersion":"20.10.24",
            "Plugins":[{"Type":"Log","Name":"gelf"}]},"TLSInfo":{"TrustRoot":"x","CertIssuerSubject":"y",
            "CertIssuerPublicKey":"z"}},"Status":{"State":"ready","Addr":"10.0.0.1"},
            "ManagerStatus":{"Leader":true,"Reachability":"reachable","Addr":"10.0.0.1:2377"}}"#,
        )
        .unwrap();
        let node = node(entry);
        assert_eq!((node.id.as_str(), node.host.as_str()), ("abc", "p-hive0"));
        assert!(node.manager && node.reachable && node.ready && node.drained);
        assert_eq!(node.labels.get("hives").map(String::as_str), Some("true"));
    }

    #[test]
    fn a_worker_that_is_down_is_neither_manager_nor_ready() {
        let entry: Entry = serde_json::from_str(
            r#"{"ID":"w","Spec":{"Role":"worker","Availability":"active"},"Description":{},
            "Status":{"State":"down","Message":"heartbeat failure","Addr":"10.0.0.2"}}"#,
        )
        .unwrap();
        let node = node(entry);
        assert!(!node.manager && !node.reachable && !node.ready && node.labels.is_empty());
        assert!(!node.drained);
    }

    #[test]
    fn a_manager_that_was_lost_before_a_recovery_counts_for_none() {
        let entry = |status: &str| -> Entry {
            let text = format!(
                r#"{{"ID":"m","Spec":{{"Role":"manager"}},"Status":{{"State":"down"}}{status}}}"#
            );
            serde_json::from_str(&text).unwrap()
        };
        assert!(!node(entry("")).manager);
        let silent = r#","ManagerStatus":{"Reachability":"unreachable"}"#;
        assert!(node(entry(silent)).manager, "it has a vote still");
    }
}
