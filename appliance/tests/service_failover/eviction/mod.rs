//! Early eviction on real engines. The volumes are records only, since namespaces have no DRBD.

#[allow(dead_code, reason = "the crate's tests use the rest")]
#[path = "../../../src/volumes/sample.rs"]
mod volumes;

mod election;
mod sets;

use std::thread::sleep;
use std::time::{Duration, Instant};

use bollard::Docker;
use bollard::models::{Node, NodeState, Task, TaskState};
use hive_inventory::follow::{EVICTED, EVICTION_LABEL};
use rustix::process::Signal;
use serde_json::json;
use tokio::runtime::Runtime;

use crate::engines::{Machine, runtime, wait};
use crate::{Site, VIP, watch};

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
                "RestartPolicy": {"Condition": "on-failure", "Delay": 1_000_000_000},
            },
        });
        let created = self
            .1
            .create_service(serde_json::from_value(spec).unwrap(), None);
        self.0.block_on(created).unwrap().id.unwrap()
    }

    /// Creates a volume record with replicas on two hosts, and returns the constraint of its services.
    fn create_volume<const N: usize>(
        &self,
        site: &Site<N>,
        id: u8,
        replicas: [usize; 2],
    ) -> String {
        let volume = format!("data{id}");
        let mut record = volumes::pair(&volume, id);
        let hosts = replicas.map(|index| format!("f{}", index + 1));
        record.state.lease.current = hosts.clone().into();
        let parts = record.state.hosts.into_values();
        record.state.hosts = hosts.into_iter().zip(parts).collect();
        let created = hive_records::create(&self.1, &record.identity, &record.state);
        self.0.block_on(created).unwrap();
        wait("volume labels", &site.machines.each_ref(), || {
            let is_labelled = |index| self.label(index, &volume).as_deref() == Some("true");
            replicas.into_iter().all(is_labelled)
        });
        format!("node.labels.hive.volume.{volume} == true")
    }
}

/// Starts a single task with an address on `host`, constrained as the CLI does it.
fn deploy_address(site: &Site, host: usize) {
    let (pin, name) = (format!("node.hostname==f{}", host + 1), "web");
    site.docker(host, &format!(
        "service create -d --name {name} --label HIVE_VIP={VIP} --network host --restart-delay 1s \
         --constraint node.labels.{EVICTION_LABEL}!={EVICTED} --constraint {pin} \
         --stop-grace-period 1s --no-resolve-image tiny /bin/busybox sleep 100000"
    ));
    watch("the address is held", &site.machines, |now| now == [host]);
    site.docker(
        host,
        &format!("service update -d --constraint-rm {pin} {name}"),
    );
}

/// Fails a host and restores it. Returns whether its tasks were evicted rather than left to Swarm.
fn fail(site: &Site, id: u8, victim: usize, set_failed: impl Fn(&Machine, bool)) -> bool {
    let (runtime, machines) = (runtime(), &site.machines.each_ref());
    let other = (victim + 1) % 3;
    let swarm = Observer(&runtime, machines[other].docker());
    let node = swarm.node(victim).unwrap().id;
    let mirrored = swarm.deploy(2, &[swarm.create_volume(site, id, [victim, other])]);
    let plain = swarm.deploy(3, &[]);
    let running = |service: &str, on_victim: bool| {
        let tasks = swarm.tasks(service, TaskState::RUNNING);
        let tasks = tasks.iter();
        tasks
            .filter(|task| (task.node_id == node) == on_victim)
            .count()
    };
    wait("tasks on the host", machines, || {
        running(&mirrored, true) + running(&plain, true) == 2
    });
    deploy_address(site, victim);

    let gossip_port = || {
        let address = crate::address(victim as u8 + 1);
        let script =
            format!("LC_ALL=C timeout 2 bash -c ': </dev/tcp/{address}/7946 && echo open' 2>&1");
        machines[other].within(&["sh", "-c", &script])
    };

    set_failed(machines[victim], true);
    let start = Instant::now();
    // If the victim is the leader, the reports of these exits get no response.
    for survivor in [other, (other + 1) % 3] {
        let containers = site.docker(survivor, "ps -q").replace('\n', " ");
        site.docker(survivor, &format!("kill {}", containers.trim()));
    }
    watch("the address moved", &site.machines, |now| {
        now.len() == 1 && now[0] != victim
    });
    wait("the service with a volume moved", machines, || {
        running(&mirrored, false) == 2
    });
    let moved = start.elapsed();
    wait("gossip is rejected", machines, || {
        gossip_port().contains("refused")
    });
    wait("the plain service moved", machines, || {
        running(&plain, false) == 3
    });
    eprintln!(
        "outage: {moved:.1?} with an address and a volume, {:.1?} left to Swarm",
        start.elapsed()
    );
    let evicted = !swarm.tasks(&mirrored, TaskState::REJECTED).is_empty();
    let states = site.docker(other, "service ps web --format {{.CurrentState}}");
    assert_eq!(
        states.contains("Rejected"),
        evicted,
        "{}",
        site.daemon_logs()
    );

    set_failed(machines[victim], false);
    wait(
        "the node is back with its labels and without containers",
        machines,
        || {
            let containers = runtime.block_on(machines[victim].docker().list_containers(None));
            swarm.state(victim) == Some(NodeState::READY)
                && swarm.label(victim, &format!("data{id}")).as_deref() == Some("true")
                && swarm.label(victim, "_node").is_none()
                && containers.is_ok_and(|all| all.is_empty())
        },
    );
    assert_eq!(gossip_port(), "open\n");
    site.docker(other, &format!("service rm web {mirrored} {plain}"));
    // Otherwise they could exit between the next round's `docker ps` and `docker kill`.
    wait("the services' containers have stopped", machines, || {
        (0..machines.len()).all(|host| site.docker(host, "ps -q").is_empty())
    });
    evicted
}

fn stall(machine: &Machine, is_stalled: bool) {
    machine.signal(if is_stalled {
        Signal::STOP
    } else {
        Signal::CONT
    });
}

#[test]
#[ignore = "suite failover"]
fn an_unreachable_or_stalled_host_is_evicted() {
    let Some(site) = Site::start() else { return };
    let unplug = |machine: &Machine, is_out: bool| machine.plug(&site.switch, !is_out);
    let follower = || (site.leader() + 1) % 3;
    assert!(fail(&site, 1, follower(), unplug), "{}", site.daemon_logs());
    assert!(
        fail(&site, 2, site.leader(), unplug),
        "{}",
        site.daemon_logs()
    );
    // Swarm marks a stalled follower down at about the time of its eviction, so either may move its tasks.
    fail(&site, 3, follower(), stall);
    assert!(
        fail(&site, 4, site.leader(), stall),
        "{}",
        site.daemon_logs()
    );
    if std::env::var_os("HIVE_STORIES").is_some() {
        eprintln!("{}", site.daemon_logs());
    }
}

#[test]
#[ignore = "suite failover"]
fn a_host_is_not_evicted_if_its_services_have_nowhere_to_go() {
    let Some(site) = Site::start() else { return };
    let (runtime, machines) = (runtime(), &site.machines.each_ref());
    let leader = site.leader();
    let (victim, replica) = ((leader + 1) % 3, (leader + 2) % 3);
    let swarm = Observer(&runtime, machines[leader].docker());
    let constraint = swarm
        .create_volume(&site, 1, [victim, replica])
        .replace(' ', "");
    site.docker(
        leader,
        &format!("node update --availability drain f{}", replica + 1),
    );
    site.docker(leader, &format!(
        "service create -d --name db --label HIVE_VIP={VIP} --network host --mount src=data1,dst=/data \
         --constraint node.labels.{EVICTION_LABEL}!={EVICTED} --constraint {constraint} \
         --no-resolve-image tiny /bin/busybox sleep 100000"
    ));
    watch("the address is held", &site.machines, |now| now == [victim]);
    let before = site.docker(leader, "service ps -q db");
    // Swarm would mark the node down 9 s after the partition at the earliest.
    site.docker(leader, "swarm update --dispatcher-heartbeat 30s");
    sleep(Duration::from_secs(6));
    machines[victim].plug(&site.switch, false);
    wait("the leader declines", machines, || {
        site.daemon_logs().contains("can run elsewhere")
    });
    machines[victim].plug(&site.switch, true);
    watch("the address is back", &site.machines, |now| now == [victim]);
    assert_eq!(site.docker(leader, "service ps -q db"), before);
    assert!(!site.daemon_logs().contains("STEP=evicted"));
}

#[test]
#[ignore = "suite failover"]
fn load_and_short_pauses_evict_nobody() {
    let Some(site) = Site::start() else { return };
    let (runtime, machines) = (runtime(), &site.machines.each_ref());
    let swarm = Observer(&runtime, machines[0].docker());
    let services = [0, 1].map(|host| {
        let constraint = swarm.create_volume(&site, host as u8 + 1, [host, host + 1]);
        swarm.deploy(2, &[constraint])
    });
    wait("all tasks run", machines, || {
        services
            .iter()
            .all(|id| swarm.tasks(id, TaskState::RUNNING).len() == 2)
    });
    deploy_address(&site, 0);
    let tasks = || site.docker(0, &format!("service ps -q web {}", services.join(" ")));
    let before = tasks();
    site.docker(
        0,
        "service create -d --name load --mode global --network host --stop-grace-period 1s \
         --no-resolve-image tiny /bin/busybox md5sum /dev/zero",
    );
    wait("the load runs", machines, || {
        let states = site.docker(0, "service ps load --format {{.CurrentState}}");
        states.matches("Running").count() == 3
    });
    for machine in machines {
        // A paused VM's kernel does not respond either.
        machine.plug(&site.switch, false);
        stall(machine, true);
        sleep(Duration::from_secs(3));
        machine.plug(&site.switch, true);
        stall(machine, false);
        sleep(Duration::from_secs(4));
    }
    site.docker(0, "service rm load");
    let daemon_logs = site.daemon_logs();
    assert!(
        daemon_logs.contains("STEP=silent") && !daemon_logs.contains("STEP=evicted"),
        "{daemon_logs}"
    );
    assert_eq!(tasks(), before);
    watch("the address is where it was", &site.machines, |now| {
        now == [0]
    });

    let advice = || {
        let notices = machines[0].status().unwrap().notices;
        let notice = notices.iter().find(|text| text.contains("heartbeat"))?;
        Some(
            notice
                .split('`')
                .nth(1)?
                .strip_prefix("docker ")?
                .to_owned(),
        )
    };
    assert_eq!(advice(), None);
    site.docker(0, "swarm update --dispatcher-heartbeat 4s");
    wait("a changed heartbeat is reported", machines, || {
        advice().is_some()
    });
    site.docker(0, &advice().unwrap());
    wait("the advice resolves it", machines, || advice().is_none());
}
