//! Early eviction on real engines. The volumes are records only, since namespaces have no DRBD.

#[allow(dead_code, reason = "the crate's tests use the rest")]
#[path = "../../src/volumes/sample.rs"]
mod volumes;

use std::time::Instant;

use bollard::Docker;
use bollard::models::{Node, NodeState, Task, TaskState};
use rustix::process::Signal;
use serde_json::json;
use tokio::runtime::Runtime;

use crate::engines::image::{busybox, import};
use crate::engines::{Machine, Switch, missing, runtime, wait};
use crate::{Authority, address, seed};

/// A manager that stays up.
struct Observer<'a>(&'a Runtime, Docker);

impl Observer<'_> {
    fn node(&self, index: usize) -> Option<Node> {
        let nodes = self.0.block_on(self.1.list_nodes(None)).ok()?;
        let name = Some(format!("f{}", index + 1));
        nodes.into_iter().find(|node| {
            node.description
                .as_ref()
                .is_some_and(|d| d.hostname == name)
        })
    }

    fn state(&self, index: usize) -> Option<NodeState> {
        self.node(index)?.status?.state
    }

    fn label(&self, index: usize, volume: &str) -> Option<String> {
        self.node(index)?
            .spec?
            .labels?
            .remove(&format!("hive.volume.{volume}"))
    }

    fn tasks(&self, service: &str, state: TaskState) -> Vec<Task> {
        let mut tasks = self.0.block_on(self.1.list_tasks(None)).unwrap_or_default();
        tasks.retain(|task| {
            task.service_id.as_deref() == Some(service)
                && task.status.as_ref().unwrap().state == Some(state)
        });
        tasks
    }

    fn deploy(&self, replicas: usize, constraints: &[String]) -> String {
        let spec = json!({
            "Mode": {"Replicated": {"Replicas": replicas}},
            "TaskTemplate": {
                "ContainerSpec": {"Image": "tiny", "Command": ["/bin/busybox", "sleep", "100000"], "StopGracePeriod": 1},
                "Networks": [{"Target": "host"}],
                "Placement": {"Constraints": constraints},
                "RestartPolicy": {"Condition": "on-failure"},
            },
        });
        let created = self
            .1
            .create_service(serde_json::from_value(spec).unwrap(), None);
        self.0.block_on(created).unwrap().id.unwrap()
    }
}

/// Fails the leader and restores it. Returns whether its task was evicted rather than left to Swarm.
fn fail_leader(machines: &[&Machine], id: u8, set_failed: impl Fn(&Machine, bool)) -> bool {
    let runtime = runtime();
    let first = Observer(&runtime, machines[0].docker());
    let leads =
        |index: &usize| first.node(*index).unwrap().manager_status.unwrap().leader == Some(true);
    let leader = (0..3).find(leads).unwrap();
    let other = (leader + 1) % 3;
    let swarm = Observer(&runtime, machines[other].docker());
    let node = swarm.node(leader).unwrap().id;

    let volume = format!("data{id}");
    let mut record = volumes::pair(&volume, id);
    let hosts = [leader, other].map(|index| format!("f{}", index + 1));
    record.state.lease.current = hosts.clone().into();
    record.state.hosts = hosts
        .into_iter()
        .zip(record.state.hosts.into_values())
        .collect();
    runtime
        .block_on(hive_records::create(
            &swarm.1,
            &record.identity,
            &record.state,
        ))
        .unwrap();
    let labelled = || {
        [leader, other]
            .iter()
            .all(|index| swarm.label(*index, &volume).as_deref() == Some("true"))
    };
    wait("volume labels", machines, labelled);
    let mirrored = swarm.deploy(2, &[format!("node.labels.hive.volume.{volume} == true")]);
    let plain = swarm.deploy(3, &[]);
    let running = |service: &str, on_leader: bool| {
        let tasks = swarm.tasks(service, TaskState::RUNNING);
        tasks
            .iter()
            .filter(|task| (task.node_id == node) == on_leader)
            .count()
    };
    wait("tasks on the leader", machines, || {
        running(&mirrored, true) + running(&plain, true) == 2
    });

    set_failed(machines[leader], true);
    let start = Instant::now();
    wait("the service with a volume moved", machines, || {
        running(&mirrored, false) == 2
    });
    let moved = start.elapsed();
    wait("the plain service moved", machines, || {
        running(&plain, false) == 3
    });
    eprintln!(
        "outage: {moved:.1?} with a volume, {:.1?} left to Swarm",
        start.elapsed()
    );
    let evicted = !swarm.tasks(&mirrored, TaskState::REJECTED).is_empty();

    set_failed(machines[leader], false);
    wait(
        "the node is back with its labels and has stopped its containers",
        machines,
        || {
            let containers = runtime.block_on(machines[leader].docker().list_containers(None));
            swarm.state(leader) == Some(NodeState::READY)
                && labelled()
                && containers.is_ok_and(|all| all.is_empty())
        },
    );
    evicted
}

#[test]
#[ignore = "suite failover"]
fn an_unreachable_leader_is_evicted_and_a_stalled_one_is_not() {
    if let Some(reason) =
        missing().or_else(|| busybox().is_none().then(|| "no static busybox".into()))
    {
        hive_testkit::skip(&reason);
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let (switch, authority) = (Switch::new(), Authority::new("follow CA"));
    let site = [1, 2, 3];
    let machines = site.map(|number| {
        let mut machine = Machine::new(directory.path(), &format!("f{number}"), address(number));
        machine.on(&switch, &seed(&authority, number, &site));
        machine
    });
    let machines = machines.each_ref();
    wait("three managers", &machines, || {
        let managers = |machine: &Machine| machine.status()?.swarm?.managers_reachable;
        machines.iter().all(|machine| managers(machine) == Some(3))
    });
    for machine in machines {
        runtime().block_on(import(&machine.docker(), &[]));
    }
    assert!(fail_leader(&machines, 1, |machine, failed| machine
        .plug(&switch, !failed)));
    assert!(!fail_leader(&machines, 2, |machine, failed| machine
        .signal(if failed { Signal::STOP } else { Signal::CONT })));
}
