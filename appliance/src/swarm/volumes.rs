//! Records of mirrored volumes in the swarm's Raft, through this host's engine, with a bound on its
//! answers. A manager's engine can read and write them; a worker's says that it is none.

use std::collections::BTreeSet;
use std::future::Future;
use std::time::Duration;

use bollard::Docker;
use bollard::errors::Error;
use bollard::models::{Config, Node, NodeSpecAvailabilityEnum, NodeState};
use bollard::query_parameters::ListNodesOptions;
use hive_volumes::relocation::Policy;
use hive_volumes::replacement::ROLLOUT_TIMEOUT;
use hive_volumes::sets::Cluster;
use hive_volumes::{Identity, Record, State};
use jiff::Timestamp;

pub use hive_records::{Records, Written};

use super::Engine;

/// A question to Raft, or a change of it.
const PATIENCE: Duration = Duration::from_secs(10);

impl Engine {
    /// Reads the records of all volumes.
    ///
    /// # Errors
    /// Docker does not answer, or is no manager with a majority; in words.
    pub async fn volume_records(&self) -> Result<Records, String> {
        let doing = "reading the records of volumes";
        let list =
            |docker: Docker| async move { super::hedged(|| hive_records::list(&docker)).await };
        self.raft(doing, list).await
    }

    /// The secret in a config; `None`: there is no such config.
    pub async fn volume_secret(&self, config: &str) -> Result<Option<String>, String> {
        let doing = "reading the secret of volumes";
        let read = |docker: Docker| async move { hive_records::secret(&docker, config).await };
        self.raft(doing, read).await
    }

    /// Makes the record of a new volume; [`Written::Overtaken`]: there is one of that name.
    ///
    /// # Errors
    /// As [`Self::volume_records`]. It is not known then whether Raft has it.
    pub async fn create_volume(
        &self,
        identity: &Identity,
        state: &State,
    ) -> Result<Written, String> {
        let doing = "making the record of a volume";
        let create =
            |docker: Docker| async move { hive_records::create(&docker, identity, state).await };
        self.raft(doing, create).await
    }

    /// Writes a new state at the version at which `record` was read: a compare-and-swap.
    pub async fn change_volume(&self, record: &Record, state: &State) -> Result<Written, String> {
        let doing = "writing the record of a volume";
        let change =
            |docker: Docker| async move { hive_records::change(&docker, record, state).await };
        self.raft(doing, change).await
    }

    /// Removes a record. By docker's id, so a new volume of the same name is safe from a late one.
    pub async fn forget_volume(&self, record: &Record) -> Result<(), String> {
        let doing = "removing the record of a volume";
        let forget = |docker: Docker| async move { hive_records::forget(&docker, record).await };
        self.raft(doing, forget).await
    }

    /// The placement policy.
    pub async fn volume_policy(&self) -> Result<Policy, String> {
        let read = |docker: Docker| async move { hive_records::policy(&docker).await };
        self.raft("reading the policy of volumes", read).await
    }

    /// The nodes and services that the placement of `records` depends on.
    pub(crate) async fn volume_cluster(
        &self,
        records: &Records,
        epoch: u64,
        needs_tasks: impl FnOnce(&Cluster) -> bool,
    ) -> Result<Cluster, String> {
        let read = |docker: Docker| async move {
            hive_records::placement::cluster(&docker, records, epoch, needs_tasks).await
        };
        self.raft("listing the services with volumes", read).await
    }

    /// The services that are meant to have only one host.
    pub(crate) async fn single_host_services(&self) -> Result<BTreeSet<String>, String> {
        let read = |docker: Docker| async move {
            hive_records::placement::read_single_host(&docker).await
        };
        self.raft("listing the services with one host", read).await
    }

    /// Whether a rollout is running, or a host of the seed is drained or paused for maintenance.
    pub async fn is_in_maintenance(&self) -> Result<bool, String> {
        let read = |docker: Docker| async move {
            let nodes = docker.list_nodes(None::<ListNodesOptions>).await?;
            let lock = match docker.inspect_config(hive_upgrade::swarm::LOCK).await {
                Err(Error::DockerResponseServerError {
                    status_code: 404, ..
                }) => None,
                lock => Some(lock?),
            };
            Ok((nodes, lock))
        };
        let (mut nodes, lock) = self.raft("checking for maintenance", read).await?;
        nodes.retain(|node| (self.hives.keys()).any(|h| h.split('.').next() == host_name(node)));
        Ok(is_maintenance(&nodes, lock.as_ref(), Timestamp::now()))
    }

    async fn raft<T, F>(
        &self,
        doing: &'static str,
        call: impl FnOnce(Docker) -> F,
    ) -> Result<T, String>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let docker = self.connect().map_err(|e| e.to_string())?;
        let answer = self.bounded(doing, PATIENCE, call(docker)).await;
        answer.map_err(|e| e.to_string())
    }
}

fn host_name(node: &Node) -> Option<&str> {
    node.description.as_ref()?.hostname.as_deref()
}

/// Three drains are not maintenance: that of a witness, that of a host that drained itself for a reboot and is down, and that of a rollout
/// whose lock has [expired](ROLLOUT_TIMEOUT).
fn is_maintenance(nodes: &[Node], lock: Option<&Config>, now: Timestamp) -> bool {
    let is_expired = |lock: &Config| {
        let created = lock.created_at.as_ref().and_then(|time| time.parse().ok());
        created.is_some_and(|time| now.duration_since(time).unsigned_abs() >= ROLLOUT_TIMEOUT)
    };
    if lock.is_some_and(|lock| !is_expired(lock)) {
        return true;
    }
    let abandoned = lock.and_then(|lock| hive_upgrade::swarm::Lock::of_config(lock).ok());
    let abandoned = abandoned.filter(|l| l.availability == Some(NodeSpecAvailabilityEnum::ACTIVE));
    let is_drained = |node: &Node| {
        let spec = node.spec.as_ref();
        let labels = spec.and_then(|spec| spec.labels.as_ref());
        let is_lost = labels
            .is_some_and(|labels| labels.contains_key(crate::membership::handover::LABEL))
            && node.status.as_ref().and_then(|status| status.state) == Some(NodeState::DOWN);
        let is_abandoned = (abandoned.as_ref()).is_some_and(|l| Some(&*l.host) == host_name(node));
        let availability = spec.and_then(|spec| spec.availability);
        !is_lost
            && !labels.is_some_and(|labels| labels.contains_key(hive_inventory::seed::WITNESS))
            && !is_abandoned
            && availability.is_some_and(|value| value != NodeSpecAvailabilityEnum::ACTIVE)
    };
    nodes.iter().any(is_drained)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_rollout_that_stopped_suspends_replacement_only_for_an_hour() {
        let drained = |host: &str| -> Node {
            let node =
                json!({"Description": {"Hostname": host}, "Spec": {"Availability": "drain"}});
            from_value(node).unwrap()
        };
        // {"host":"h1","boot_id":"b","availability":"active"}
        let data = "eyJob3N0IjoiaDEiLCJib290X2lkIjoiYiIsImF2YWlsYWJpbGl0eSI6ImFjdGl2ZSJ9";
        let lock = json!({"CreatedAt": "2026-01-01T10:00:00.5Z", "Spec": {"Data": data}});
        let lock: Config = from_value(lock).unwrap();
        let at = |time: &str, nodes: &[Node]| {
            let now = format!("2026-01-01T{time}:00Z").parse().unwrap();
            is_maintenance(nodes, Some(&lock), now)
        };
        assert!(at("10:59", &[]));
        assert!(!at("11:01", &[drained("h1")]));
        assert!(at("11:01", &[drained("h1"), drained("h2")]));
    }

    #[test]
    fn a_witness_is_not_in_maintenance() {
        let node = json!({"Spec": {"Availability": "drain", "Labels": {"hive.witness": "true"}}});
        assert!(!is_maintenance(
            &[from_value(node).unwrap()],
            None,
            Timestamp::now()
        ));
    }
}
