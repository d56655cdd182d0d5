//! Estimates whether the other hosts could hold the tasks of a lost one. No I/O.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;

use bollard::models::{self, ResourceObject, ServiceSpec, Task};
use hive_inventory::jobs::is_runner;
use hive_inventory::usage::StageUsage;
use hive_records::placement;
use hive_volumes::record::document::CONFIG_PREFIX;
use hive_volumes::sets::{Availability, Node};
use serde::Serialize;

use crate::swarm::cluster::tasks::{Running, is_current};

/// A host whose loss would leave tasks without resources.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Shortage {
    /// The host.
    pub host: String,
    /// The services with a task that would not fit.
    pub services: BTreeSet<String>,
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let services = Vec::from_iter(self.services.iter().map(String::as_str)).join(", ");
        write!(
            f,
            "if {} fails, the other hosts lack the memory or unreserved CPU for {services}",
            self.host
        )
    }
}

/// What a task needs, or a host has left. Measured CPU is left out, because a shortage only slows tasks down.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Resources {
    used_memory: u64,
    reserved_memory: u64,
    reserved_cpu: u64,
}

impl Resources {
    fn new(used_memory: u64, reserved: Option<&ResourceObject>) -> Self {
        Self {
            used_memory,
            reserved_memory: reserved
                .and_then(|r| r.memory_bytes)
                .unwrap_or(0)
                .unsigned_abs(),
            reserved_cpu: reserved
                .and_then(|r| r.nano_cpus)
                .unwrap_or(0)
                .unsigned_abs(),
        }
    }

    fn of_task(used_memory: u64, task: &Task) -> Self {
        Self::new(
            used_memory,
            task.spec
                .as_ref()
                .and_then(|spec| spec.resources.as_ref()?.reservations.as_ref()),
        )
    }

    fn minus(self, other: Self) -> Option<Self> {
        Some(Self {
            used_memory: self.used_memory.checked_sub(other.used_memory)?,
            reserved_memory: self.reserved_memory.checked_sub(other.reserved_memory)?,
            reserved_cpu: self.reserved_cpu.checked_sub(other.reserved_cpu)?,
        })
    }
}

/// Places each host's tasks on the others, largest first. A host without a measurement counts by reservations alone.
pub(super) fn shortages(swarm: &Running, usage: &StageUsage) -> Vec<Shortage> {
    let nodes = Vec::from_iter(swarm.nodes.iter().map(placement::node));
    let spare = Vec::from_iter(
        swarm
            .nodes
            .iter()
            .zip(&nodes)
            .map(|(raw, node)| spare(swarm, usage, raw, node)),
    );
    let mut shortages = Vec::new();
    for lost in nodes
        .iter()
        .filter(|node| node.availability != Availability::Down)
    {
        let (mut spare, mut services) = (spare.clone(), BTreeSet::new());
        for (need, spec) in movable(swarm, usage, lost) {
            let is_candidate =
                |index: &usize| nodes[*index].id != lost.id && admits(&nodes[*index], spec, &nodes);
            let candidates = Vec::from_iter((0..nodes.len()).filter(is_candidate));
            match candidates
                .iter()
                .filter_map(|&index| Some((spare[index].minus(need)?, index)))
                .max()
            {
                Some((rest, index)) => spare[index] = rest,
                // More resources would not help a task that may run nowhere else.
                None if candidates.is_empty() => {}
                None => services.extend(spec.name.clone()),
            }
        }
        if !services.is_empty() {
            shortages.push(Shortage {
                host: lost.host.clone(),
                services,
            });
        }
    }
    shortages.sort_by(|a, b| a.host.cmp(&b.host));
    shortages
}

fn tasks_on<'a>(swarm: &'a Running, node: &'a Node) -> impl Iterator<Item = &'a Task> {
    swarm
        .tasks
        .iter()
        .filter(|task| is_current(task) && task.node_id.as_ref() == Some(&node.id))
}

fn spare(swarm: &Running, usage: &StageUsage, raw: &models::Node, node: &Node) -> Resources {
    let memory = usage
        .hosts
        .get(&node.host)
        .map_or(u64::MAX, |host| host.memory_spare);
    let all = Resources::new(
        memory,
        raw.description
            .as_ref()
            .and_then(|node| node.resources.as_ref()),
    );
    let rest =
        tasks_on(swarm, node).try_fold(all, |rest, task| rest.minus(Resources::of_task(0, task)));
    rest.unwrap_or(Resources::new(memory, None))
}

/// The tasks that Swarm would start elsewhere, largest first.
fn movable<'a>(
    swarm: &'a Running,
    usage: &StageUsage,
    node: &'a Node,
) -> Vec<(Resources, &'a ServiceSpec)> {
    let mut tasks = Vec::from_iter(tasks_on(swarm, node).filter_map(|task| {
        let spec = swarm
            .service_of(task)?
            .spec
            .as_ref()
            .filter(|spec| !is_runner(&spec.labels))?;
        spec.mode.as_ref()?.replicated.as_ref()?;
        let measured = usage
            .hosts
            .get(&node.host)
            .and_then(|host| host.services.get(spec.name.as_ref()?));
        let memory = measured.map_or(0, |service| service.memory / service.tasks.max(1));
        Some((Resources::of_task(memory, task), spec))
    }));
    tasks.sort_by_key(|(need, _)| Reverse(need.used_memory.max(need.reserved_memory)));
    tasks
}

/// Whether the node could take a task after a failover, which moves marks and the labels of volumes.
fn admits(node: &Node, spec: &ServiceSpec, nodes: &[Node]) -> bool {
    let has_volume =
        |node: &Node, name: &str| node.labels.contains_key(&format!("{CONFIG_PREFIX}{name}"));
    let service = placement::service(spec, |name| nodes.iter().any(|node| has_volume(node, name)));
    node.availability == Availability::Active
        && node.may_satisfy(&service.constraints, nodes)
        && service.volumes.iter().all(|name| has_volume(node, name))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    /// Whether two tasks on `a` that use 40 bytes each lack space. `a` and `b` have the volume `data`.
    fn is_short(spare: [u64; 2], mode: &str, task: &Value) -> bool {
        let node = |name: &str| {
            let labels = if name == "c" {
                json!({})
            } else {
                json!({"hive.volume.data": "standby"})
            };
            json!({"ID": name, "Spec": {"Labels": labels}, "Description": {"Hostname": name, "Resources": {"NanoCPUs": 10}}})
        };
        let running = |node: &str| json!({"ServiceID": "s", "NodeID": node, "DesiredState": "running", "Spec": task});
        let swarm = Running {
            services: from_value(json!([{"ID": "s", "Spec": {"Name": "web", "Mode": {mode: {}}, "TaskTemplate": task}}])).unwrap(),
            tasks: from_value(json!(["a", "a", "b", "c"].map(running))).unwrap(),
            nodes: from_value(json!(["a", "b", "c"].map(node))).unwrap(),
        };
        let usage = [("a", 0), ("b", spare[0]), ("c", spare[1])].map(|(name, spare)| {
            let host = json!({"cpu": 0, "cpu_total": 1, "memory": 0, "memory_total": 0, "memory_spare": spare,
                "services": {"web": {"tasks": 2, "memory": 80}}});
            (name.to_owned(), Ok(from_value(host).unwrap()))
        });
        shortages(&swarm, &usage.into_iter().collect())
            .iter()
            .any(|shortage| shortage.host == "a")
    }

    #[test]
    fn each_task_needs_space_on_one_eligible_host() {
        let reserves = |cpu: u8| json!({"Resources": {"Reservations": {"NanoCPUs": cpu}}});
        let volume = json!({"ContainerSpec": {"Mounts": [{"Type": "volume", "Source": "data"}]}});
        for (spare, task, expected) in [
            ([40, 40], json!({}), false),
            ([79, 39], json!({}), true),
            ([80, 0], volume.clone(), false),
            ([40, 999], volume, true),
            (
                [0, 0],
                json!({"Placement": {"Constraints": ["node.hostname == a"]}}),
                false,
            ),
            ([999, 999], reserves(5), false),
            ([999, 999], reserves(6), true),
        ] {
            assert_eq!(
                is_short(spare, "Replicated", &task),
                expected,
                "{spare:?} {task}"
            );
        }
        assert!(!is_short([0, 0], "Global", &json!({})));
    }
}
