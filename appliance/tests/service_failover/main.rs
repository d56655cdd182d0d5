//! `follow-swarm-service` with real Docker Engines: a virtual IP and a mark follow a service through the
//! death of its container, a drain, the daemon's own death, a partition and the service's end. A watch
//! looks at all machines several times a second: no address is ever on two.

// As in every test; clippy sees helpers of integration tests as ordinary code.
#![allow(clippy::unwrap_used)]

mod benchmark;
#[allow(dead_code)] // membership uses the rest.
#[path = "../engines/mod.rs"]
mod engines;
mod eviction;
mod leases;
#[allow(dead_code)] // Tests of the crate use the rest.
#[path = "../../src/peers/sample.rs"]
mod sample;
mod scale;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use bollard::models::{NodeSpecAvailabilityEnum, ServiceSpec};
use bollard::query_parameters::UpdateNodeOptions;
use engines::image::{busybox, import};
use engines::{Machine, Switch, missing, runtime, wait};
use hive_appliance::virtual_ips::quorum::PROOF_AGE;
use hive_inventory::seed::{Member, Peer, SEED_VERSION, Seed, SwarmOptions};
use hive_testkit::released::released_cli;
use sample::Authority;
use serde_json::json;
use tokio::runtime::Runtime;

const VIP: &str = "10.78.1.100";
const MARK: &str = "zabbix";

fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 78, 1, number)
}

fn name(number: u8) -> String {
    format!("f{number}.follow.example")
}

fn seed(authority: &Authority, me: u8, hosts: &[u8]) -> Seed {
    let peers = hosts.iter().map(|&number| Peer {
        host: name(number),
        address: address(number).into(),
        groups: BTreeSet::from(["hives".to_owned()]),
        member: Some(Member::Manager),
        machine: Default::default(),
    });
    Seed {
        version: SEED_VERSION,
        site: "follow.example".into(),
        stage: "private".into(),
        host: name(me),
        peers: peers.collect(),
        interfaces: Vec::new(),
        admin_keys: Vec::new(),
        ssh_host_key: None,
        identity: Some(authority.identity(&name(me)).identity),
        swarm: SwarmOptions {
            known: None,
            data_path_port: None,
            gwbridge: None,
            gwbridge_v6: None,
            ingress: None,
        },
        disks: Default::default(),
    }
}

/// The directory with the daemons of the last release: beside its CLI, or where its build has left them.
fn released_daemons() -> PathBuf {
    let cli = released_cli();
    let built = format!("../node/{}-unknown-linux-gnu/node", std::env::consts::ARCH);
    let candidates = ["", &built].map(|name| cli.with_file_name("").join(name));
    let found = candidates.iter().find(|path| path.join("hived").exists());
    (found.cloned()).unwrap_or_else(|| panic!("no hived in {candidates:?}"))
}

/// Three managers and any further workers, which run both daemons and have the image `tiny`.
struct Site<const N: usize = 3> {
    machines: [Machine; N],
    seeds: [Seed; N],
    switch: Switch,
    directory: tempfile::TempDir,
}

impl Site {
    /// `None` if the test has to be skipped.
    fn start() -> Option<Self> {
        Self::start_with(|_, _| {})
    }
}

impl<const N: usize> Site<N> {
    /// `configure` gets each machine with its index, before it boots.
    fn start_with(configure: impl Fn(usize, &mut Machine)) -> Option<Self> {
        let site = Self::boot(configure)?;
        wait("three managers", &site.machines.each_ref(), || {
            let managers = |machine: &Machine| machine.status()?.swarm?.managers_reachable;
            (site.machines[..3].iter()).all(|machine| managers(machine) == Some(3))
        });
        site.import_image();
        Some(site)
    }

    fn boot(configure: impl Fn(usize, &mut Machine)) -> Option<Self> {
        let no_busybox = || busybox().is_none().then(|| "no static busybox".to_owned());
        if let Some(reason) = hive_testkit::missing(&["dockerd", "docker"]).or_else(no_busybox) {
            hive_testkit::skip(&reason);
            return None;
        }
        let directory = tempfile::tempdir().unwrap();
        let (switch, authority) = (Switch::new(), Authority::new("follow CA"));
        let numbers: [u8; N] = std::array::from_fn(|index| index as u8 + 1);
        let seeds = numbers.map(|number| {
            let mut seed = seed(&authority, number, &numbers);
            for peer in &mut seed.peers[3..] {
                peer.member = Some(Member::Worker);
            }
            seed
        });
        let machines = numbers.map(|number| {
            let index = usize::from(number - 1);
            let mut machine =
                Machine::new(directory.path(), &format!("f{number}"), address(number));
            machine.follows = true;
            configure(index, &mut machine);
            machine.on(&switch, &seeds[index]);
            machine
        });
        Some(Self {
            machines,
            seeds,
            switch,
            directory,
        })
    }

    /// Waits until every node is ready.
    fn import_image(&self) {
        wait("all nodes", &self.machines.each_ref(), || {
            self.docker(0, "node ls").matches("Ready").count() == N
        });
        for machine in &self.machines {
            runtime().block_on(import(&machine.docker(), &[]));
        }
    }

    fn docker_log(&self, host: usize) -> String {
        let name = format!("f{}/dockerd.log", host + 1);
        std::fs::read_to_string(self.directory.path().join(name)).unwrap()
    }

    /// Runs Docker's CLI on a host's engine and returns its output. Retries during an election.
    fn docker(&self, host: usize, arguments: &str) -> String {
        let socket = self
            .directory
            .path()
            .join(format!("f{}/run/docker.sock", host + 1));
        let start = Instant::now();
        loop {
            let output = std::process::Command::new("docker")
                .env("DOCKER_HOST", format!("unix://{}", socket.display()))
                .args(arguments.split_whitespace())
                .output()
                .unwrap();
            if output.status.success() {
                return String::from_utf8(output.stdout).unwrap();
            }
            assert!(start.elapsed().as_secs() < 60, "{arguments}: {output:?}");
            sleep(Duration::from_secs(1));
        }
    }

    fn leader(&self) -> usize {
        let start = Instant::now();
        loop {
            let nodes = self.docker(0, "node ls --format {{.Hostname}}={{.ManagerStatus}}");
            if let Some(leader) = (0..3).find(|i| nodes.contains(&format!("f{}=Leader", i + 1))) {
                return leader;
            }
            assert!(start.elapsed().as_secs() < 60, "{nodes}");
        }
    }

    fn daemon_logs(&self) -> String {
        self.machines.each_ref().map(Machine::story).join("\n")
    }
}

fn holders(machines: &[Machine]) -> Vec<usize> {
    let has = |machine: &Machine| {
        let text = machine.within(&["ip", "-o", "address", "show", "dev", "eth0"]);
        text.contains(&format!("inet {VIP}/"))
    };
    (0..machines.len()).filter(|&i| has(&machines[i])).collect()
}

/// Looks several times a second until `there` says so; how long it took. Never may there be two.
fn watch(what: &str, machines: &[Machine], there: impl Fn(&[usize]) -> bool) -> Duration {
    let start = Instant::now();
    loop {
        let mut now = holders(machines);
        if now.len() > 1 {
            // The machines are read one after the other, so a handover can fall in between.
            now = holders(machines);
        }
        assert!(now.len() < 2, "{what}: {VIP} is on {now:?}");
        if there(&now) {
            eprintln!("{what}: after {:.1} s", start.elapsed().as_secs_f64());
            return start.elapsed();
        }
        if start.elapsed() > Duration::from_secs(120) {
            let daemon_logs: Vec<String> = machines.iter().map(Machine::story).collect();
            panic!("waited in vain: {what}\n{}", daemon_logs.join("\n"));
        }
        sleep(Duration::from_millis(100));
    }
}

/// Hosts with the mark. While managers choose a leader nobody can tell; that passes.
fn marked(runtime: &Runtime, machine: &Machine) -> BTreeSet<String> {
    let start = Instant::now();
    let nodes = loop {
        match runtime.block_on(machine.docker().list_nodes(None)) {
            Ok(nodes) => break nodes,
            Err(e) if start.elapsed() > Duration::from_secs(90) => panic!("{e}"),
            Err(_) => sleep(Duration::from_millis(300)),
        }
    };
    let nodes = nodes.into_iter().filter_map(|node| {
        let labels = node.spec?.labels?;
        labels
            .contains_key(MARK)
            .then_some(node.description?.hostname?)
    });
    nodes.collect()
}

fn drain(runtime: &Runtime, through: &Machine, host: &str, to: NodeSpecAvailabilityEnum) {
    let nodes = runtime.block_on(through.nodes());
    let is = |node: &&bollard::models::Node| {
        let description = node.description.as_ref().unwrap();
        description.hostname.as_deref() == Some(host)
    };
    let node = nodes.iter().find(is).unwrap();
    let mut spec = node.spec.clone().unwrap();
    spec.availability = Some(to);
    let version = node.version.as_ref().unwrap().index.unwrap() as i64;
    let id = node.id.as_deref().unwrap();
    let options = UpdateNodeOptions { version };
    runtime
        .block_on(through.docker().update_node(id, spec, options))
        .unwrap();
}

#[test]
fn an_address_and_a_mark_follow_a_service_through_everything() {
    let no_busybox = || busybox().is_none().then(|| "no static busybox".to_owned());
    if let Some(why) = missing().or_else(no_busybox) {
        hive_testkit::skip(why);
        return;
    }
    let runtime = runtime();
    let dir = tempfile::tempdir().unwrap();
    let switch = Switch::new();
    let authority = Authority::new("follow CA");
    let site = [1, 2, 3];
    let mut machines = Vec::new();
    for number in site {
        let mut machine = Machine::new(dir.path(), &format!("f{number}"), address(number));
        machine.follows = true;
        machine.on(&switch, &seed(&authority, number, &site));
        machines.push(machine);
    }
    let all: Vec<&Machine> = machines.iter().collect();
    wait("one swarm of three managers", &all, || {
        all.iter().all(|machine| {
            let swarm = machine.status().and_then(|status| status.swarm);
            swarm.is_some_and(|swarm| swarm.managers_reachable == Some(3))
        })
    });
    for machine in &machines {
        runtime.block_on(import(&machine.docker(), &[]));
    }
    let spec: ServiceSpec = serde_json::from_value(json!({
        "Name": "web",
        "Labels": {"HIVE_VIP": VIP, "HIVE_MARK": MARK, "HIVE_ROUTER": "10.78.1.254", "HIVE_VIP0": "300.0.0.1"},
        "Mode": {"Replicated": {"Replicas": 1}},
        "TaskTemplate": {
            "ContainerSpec": {"Image": "tiny", "Command": ["/bin/busybox", "sleep", "100000"], "StopGracePeriod": 1_000_000_000},
            "Networks": [{"Target": "host"}],
            "RestartPolicy": {"Delay": 1_000_000_000},
        },
    }))
    .unwrap();
    switch.gateway("10.78.1.254/24");
    runtime
        .block_on(machines[0].docker().create_service(spec, None))
        .unwrap();
    watch("the service's address is held", &machines, |now| {
        now.len() == 1
    });
    let owner = holders(&machines)[0];
    let here = |i: usize| BTreeSet::from([format!("f{}", i + 1)]);
    watch("its mark is there", &machines, |_| {
        marked(&runtime, &machines[0]) == here(owner)
    });
    let told = |i: usize| machines[i].status().and_then(|status| status.follow);
    watch("router check and complaint are told", &machines, |_| {
        told(owner).is_some_and(|report| {
            let router = report.addresses.iter().any(|address| {
                address
                    .router
                    .as_ref()
                    .is_some_and(|router| router.answered.is_some())
            });
            router
                && report
                    .complaints
                    .iter()
                    .any(|c| c.text.contains("300.0.0.1"))
        })
    });

    // The daemon dies many times: nothing happens to the address.
    for _ in 0..4 {
        machines[owner].within(&["pkill", "-KILL", "-x", "follow-swarm-se"]);
        let until = Instant::now() + Duration::from_millis(1700);
        while Instant::now() < until {
            assert_eq!(holders(&machines), [owner], "kept over a restart");
            sleep(Duration::from_millis(50));
        }
    }

    // The container dies.
    let killed = machines[owner].within(&["pkill", "-KILL", "-f", "sleep 100000"]);
    eprintln!("container killed {killed}");
    watch("it is off while no container runs", &machines, |now| {
        now.is_empty()
    });
    watch("it is back with a container", &machines, |now| {
        now.len() == 1
    });
    let owner = holders(&machines)[0];

    // Drained, through another machine.
    let other = (owner + 1) % 3;
    drain(
        &runtime,
        &machines[other],
        &format!("f{}", owner + 1),
        NodeSpecAvailabilityEnum::DRAIN,
    );
    watch("it went with the drained service", &machines, |now| {
        now.len() == 1 && now[0] != owner
    });
    drain(
        &runtime,
        &machines[other],
        &format!("f{}", owner + 1),
        NodeSpecAvailabilityEnum::ACTIVE,
    );
    let owner = holders(&machines)[0];
    watch("its mark went too", &machines, |_| {
        marked(&runtime, &machines[other]) == here(owner)
    });

    // Cut off: it goes here before it comes there.
    let other = (owner + 1) % 3;
    machines[owner].plug(&switch, false);
    let dropped = watch("it is off the host that is cut off", &machines, |now| {
        !now.contains(&owner)
    });
    assert!(dropped < PROOF_AGE + Duration::from_secs(1), "{dropped:?}");
    watch("it is on another host", &machines, |now| {
        now.len() == 1 && now[0] != owner
    });
    let new = holders(&machines)[0];
    watch("its mark is there alone", &machines, |_| {
        marked(&runtime, &machines[other]) == here(new)
    });
    machines[owner].plug(&switch, true);
    // Back again: its old container still runs for a moment, and the managers may choose a leader anew,
    // in which time nobody can say anything about the swarm.
    let until = Instant::now() + Duration::from_secs(20);
    watch(
        "all is said about the host that is back",
        &machines,
        |now| {
            if now != [new] {
                eprintln!(
                    "{:?}: {now:?}",
                    until.saturating_duration_since(Instant::now())
                );
            }
            Instant::now() > until
        },
    );
    watch("it is held by one", &machines, |now| now.len() == 1);
    watch("its mark is with it alone", &machines, |now| {
        now.len() == 1 && marked(&runtime, &machines[other]) == here(now[0])
    });
    if std::env::var_os("HIVE_STORIES").is_some() {
        machines
            .iter()
            .for_each(|machine| eprintln!("{}", machine.story()));
    }

    // The service is removed.
    let delete = || runtime.block_on(machines[other].docker().delete_service("web"));
    watch("the service can be removed", &machines, |_| {
        delete().is_ok()
    });
    watch("nothing is left", &machines, |now| {
        now.is_empty() && marked(&runtime, &machines[other]).is_empty()
    });
}
