//! hived with real Docker Engines: three machines, as namespaces, become one swarm by themselves.

// As in every test; clippy sees helpers of integration tests as ordinary code.
#![allow(clippy::unwrap_used)]

mod absence;
mod docker_versions;
#[allow(dead_code)] // service_failover uses the rest.
#[path = "../engines/mod.rs"]
mod engines;
mod overlay;
mod promotion;
mod recovery;
#[allow(dead_code)] // Tests of the crate use the rest.
#[path = "../../src/peers/sample.rs"]
mod sample;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::Path;

use bollard::models::NodeSpecAvailabilityEnum;
use bollard::query_parameters::{UpdateNodeOptions, UpdateSwarmOptions};
use engines::{Machine, Switch, missing, runtime, wait};
use hive_appliance::calendar;
use hive_inventory::node::{NodeStatus, SwarmRole, SwarmStatus};
use hive_inventory::seed::{Member, Peer, SEED_VERSION, Seed, SwarmOptions};
use sample::Authority;

const GATEWAY_BRIDGE: &str = "10.79.128.0/19";
const INGRESS: &str = "10.79.64.0/18";

fn address(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 78, 0, number)
}

fn name(number: u8) -> String {
    format!("e{number}.engines.example")
}

/// The seed of host `me` at a site with these hosts.
fn seed(authority: &Authority, me: u8, hosts: &[u8]) -> Seed {
    let peers = hosts.iter().map(|&number| Peer {
        host: name(number),
        address: address(number).into(),
        groups: BTreeSet::from(["hives".to_owned(), "servers".to_owned()]),
        member: Some(Member::Manager),
        machine: Default::default(),
    });
    Seed {
        version: SEED_VERSION,
        site: "engines.example".into(),
        stage: "private".into(),
        host: name(me),
        peers: peers.collect(),
        interfaces: Vec::new(),
        admin_keys: Vec::new(),
        ssh_host_key: None,
        identity: Some(authority.identity(&name(me)).identity),
        swarm: SwarmOptions {
            known: None,
            data_path_port: Some(8472),
            gwbridge: Some(GATEWAY_BRIDGE.into()),
            gwbridge_v6: None,
            ingress: Some(INGRESS.into()),
        },
        disks: Default::default(),
    }
}

fn swarm(machine: &Machine) -> Option<SwarmStatus> {
    machine.status()?.swarm
}

/// Whether all are managers of one swarm of three that reach each other.
fn three_managers(machines: &[&Machine]) -> bool {
    let told: Vec<Option<SwarmStatus>> = machines.iter().map(|m| swarm(m)).collect();
    told.iter().all(|swarm| {
        swarm.as_ref().is_some_and(|swarm| {
            swarm.role == SwarmRole::Manager
                && swarm.managers == Some(3)
                && swarm.managers_reachable == Some(3)
        })
    })
}

fn cluster(machine: &Machine) -> String {
    swarm(machine).unwrap().known.unwrap().cluster
}

fn tells(status: Option<NodeStatus>, words: &[&str]) -> bool {
    status.is_some_and(|status| {
        let notices = status.notices.iter();
        notices
            .clone()
            .any(|notice| words.iter().all(|word| notice.contains(word)))
    })
}

#[test]
fn three_blank_machines_become_one_swarm_and_a_reflashed_founder_comes_back_into_it() {
    if let Some(why) = missing() {
        hive_testkit::skip(why);
        return;
    }
    let runtime = runtime();
    let dir = tempfile::tempdir().unwrap();
    let switch = Switch::new();
    let ours = Authority::new("engines CA");
    let theirs = Authority::new("other CA");
    let site = [1, 2, 3];
    let seeds: Vec<Seed> = site.iter().map(|&me| seed(&ours, me, &site)).collect();
    let mut machines: Vec<Machine> = site
        .iter()
        .map(|&number| Machine::new(dir.path(), &format!("e{number}"), address(number)))
        .collect();
    // A machine of another site on the same network, whose site has hosts at the same addresses.
    let mut stranger = Machine::new(dir.path(), "stranger", address(9));
    stranger.on(&switch, &seed(&theirs, 9, &[1, 2, 9]));
    for (machine, seed) in machines.iter_mut().zip(&seeds) {
        machine.on(&switch, seed);
    }
    let [e1, e2, e3] = &machines[..] else {
        unreachable!()
    };
    let all = [e1, e2, e3];
    wait("one swarm of three managers", &all, || three_managers(&all));
    let site_swarm = cluster(e1);
    assert!(all.iter().all(|machine| cluster(machine) == site_swarm));

    // Of Docker's own 90 days too few could be left when a whole stage is switched off.
    let nine_years = calendar::now() + 9 * 365 * 24 * 3600;
    for machine in &all {
        assert!(
            machine.certificate_ends() > nine_years,
            "{}",
            machine.story()
        );
    }

    let labelled = |machine: &Machine| {
        let nodes = runtime.block_on(machine.nodes());
        nodes.len() == 3
            && nodes.iter().all(|node| {
                let labels = node.spec.as_ref().and_then(|spec| spec.labels.as_ref());
                ["hives", "servers"].iter().all(|label| {
                    labels
                        .and_then(|labels| labels.get(*label))
                        .map(String::as_str)
                        == Some("true")
                })
            })
    };
    wait("every node has the labels of its groups", &all, || {
        labelled(e1)
    });
    let docker = e2.docker();
    let bridge = runtime
        .block_on(docker.inspect_network("docker_gwbridge", None))
        .unwrap();
    let subnet = bridge.ipam.unwrap().config.unwrap()[0].subnet.clone();
    assert_eq!(subnet.as_deref(), Some(GATEWAY_BRIDGE));
    wait("the site's ingress network", &all, || {
        let network = runtime.block_on(docker.inspect_network("apiarist-ingress", None));
        network.is_ok_and(|network| {
            let config = network.ipam.unwrap().config.unwrap();
            network.ingress == Some(true) && config[0].gateway.as_deref() == Some("10.79.64.1")
        })
    });
    assert_eq!(
        runtime
            .block_on(docker.inspect_swarm())
            .unwrap()
            .data_path_port,
        Some(8472)
    );

    wait("the stranger is told of", &[e1, &stranger], || {
        tells(e1.status(), &["10.78.0.9", "another site"])
    });
    assert_eq!(swarm(&stranger).unwrap().role, SwarmRole::Blank);
    let troubled = stranger.status().unwrap().peers;
    assert!(troubled.iter().any(|peer| {
        let trouble = peer.trouble.as_deref();
        peer.host == name(1) && trouble.is_some_and(|words| words.contains("engines CA"))
    }));

    // The founder gets a new disk.
    let old = swarm(e1).unwrap().node.unwrap();
    machines[0].off();
    machines[0].wipe();
    machines[0].on(&switch, &seeds[0]);
    let [e1, e2, e3] = &machines[..] else {
        unreachable!()
    };
    let all = [e1, e2, e3];
    wait("the founder is a manager again", &all, || {
        three_managers(&all) && swarm(e1).unwrap().node != Some(old.clone())
    });
    assert!(all.iter().all(|machine| cluster(machine) == site_swarm));
    wait("its old entry is gone", &all, || {
        let nodes = runtime.block_on(e2.nodes());
        nodes.len() == 3
            && nodes
                .iter()
                .all(|node| node.id.as_deref() != Some(old.as_str()))
    });
    wait("the new entry has its labels", &all, || labelled(e2));
    assert_eq!(swarm(&stranger).unwrap().role, SwarmRole::Blank);

    // Two of three are gone for good: the last one says so, and a person decides.
    machines[1].off();
    machines[2].off();
    machines[0].off();
    machines[0].on(&switch, &seeds[0]);
    let e1 = &machines[0];
    wait("the survivor says that it lost the majority", &[e1], || {
        swarm(e1).is_some_and(|swarm| swarm.role == SwarmRole::Lost)
    });
    assert!(!e1.hived(&["rejoin"]).0);
    // Docker makes the manager the only one by starting it anew. Its port is not free then, which happened by itself
    // on a busy machine: Docker gives up, and says that it is in no swarm.
    let listener = e1.listener(2377).expect("the manager listens");
    let (done, said) = e1.hived(&["recover"]);
    assert!(done, "{said}");
    wait("Docker finds its port in use", &[e1], || {
        e1.story().contains("address already in use")
    });
    drop(listener);
    wait("the survivor is the site's swarm", &[e1], || {
        swarm(e1)
            .is_some_and(|swarm| swarm.role == SwarmRole::Manager && swarm.quorum == Some(true))
    });
    let recovered = swarm(e1).unwrap().known.unwrap();
    assert_eq!((recovered.cluster, recovered.epoch), (site_swarm, 1));
    for number in [1, 2] {
        machines[number].wipe();
        let seed = seeds[number].clone();
        machines[number].on(&switch, &seed);
    }
    let all: Vec<&Machine> = machines.iter().collect();
    wait("three managers again", &all, || three_managers(&all));
}

/// Which of the machines has this role.
fn having(role: SwarmRole, machines: &[Machine]) -> Option<usize> {
    let mut roles = machines.iter().map(|machine| Some(swarm(machine)?.role));
    roles.position(|has| has == Some(role))
}

/// Two hosts in a swarm, one of which is its manager.
fn two(site: &Path, switch: &Switch, authority: &Authority) -> [Machine; 2] {
    let machines = [1, 2].map(|number| {
        let mut machine = Machine::new(site, &format!("e{number}"), address(number));
        machine.on(switch, &seed(authority, number, &[1, 2]));
        machine
    });
    let all: Vec<&Machine> = machines.iter().collect();
    wait("a manager and a worker", &all, || {
        [SwarmRole::Manager, SwarmRole::Worker]
            .iter()
            .all(|role| having(*role, &machines).is_some())
    });
    machines
}

#[test]
fn the_only_manager_of_two_hosts_hands_over_when_it_is_drained() {
    if let Some(why) = missing() {
        hive_testkit::skip(why);
        return;
    }
    let runtime = runtime();
    let dir = tempfile::tempdir().unwrap();
    let switch = Switch::new();
    let machines = two(dir.path(), &switch, &Authority::new("engines CA"));
    let first = having(SwarmRole::Manager, &machines).unwrap();
    runtime.block_on(async {
        let docker = machines[first].docker();
        let own = swarm(&machines[first]).unwrap().node.unwrap();
        let node = docker.inspect_node(&own).await.unwrap();
        let mut spec = node.spec.unwrap();
        spec.availability = Some(NodeSpecAvailabilityEnum::DRAIN);
        let version = node.version.unwrap().index.unwrap().cast_signed();
        let options = UpdateNodeOptions { version };
        docker.update_node(&own, spec, options).await.unwrap();
    });
    let all: Vec<&Machine> = machines.iter().collect();
    wait("the other one to be the manager", &all, || {
        having(SwarmRole::Manager, &machines) == Some(1 - first)
            && having(SwarmRole::Worker, &machines) == Some(first)
    });
}

#[test]
fn a_worker_that_got_another_address_says_so_and_is_let_in_anew() {
    if let Some(why) = missing() {
        hive_testkit::skip(why);
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let switch = Switch::new();
    let authority = Authority::new("engines CA");
    let mut machines = two(dir.path(), &switch, &authority);
    let worker = having(SwarmRole::Worker, &machines).unwrap();
    let number = u8::try_from(worker).unwrap() + 1;
    let (old, new) = (address(number), address(7));
    machines.iter_mut().for_each(Machine::off);
    machines[worker] = Machine::new(dir.path(), &format!("e{number}"), new);
    for (machine, me) in machines.iter_mut().zip([1, 2]) {
        let mut seed = seed(&authority, me, &[1, 2]);
        seed.peers[worker].address = new.into();
        machine.on(&switch, &seed);
    }
    let all: Vec<&Machine> = machines.iter().collect();
    let complains = || {
        let told = all[worker].status().map(|status| status.waiting_for);
        told.map(|told| told.iter().any(|why| why.contains(&old.to_string())))
    };
    wait("it to say that it is looked for in vain", &all, || {
        complains() == Some(true)
    });
    let (done, said) = all[worker].hived(&["rejoin"]);
    assert!(done, "{said}");
    wait("it to be a worker again that is found", &all, || {
        complains() == Some(false) && having(SwarmRole::Worker, &machines) == Some(worker)
    });
}

#[test]
fn a_swarm_that_docker_founded_without_its_settings_gets_them_all_the_same() {
    if let Some(why) = missing() {
        hive_testkit::skip(why);
        return;
    }
    let runtime = runtime();
    let dir = tempfile::tempdir().unwrap();
    let switch = Switch::new();
    let seed = seed(&Authority::new("engines CA"), 1, &[1]);
    let mut machine = Machine::new(dir.path(), "e1", address(1));
    machine.on(&switch, &seed);
    wait("a swarm of one", &[&machine], || {
        swarm(&machine).is_some_and(|swarm| swarm.managers == Some(1))
    });
    let years = |machine: &Machine| (machine.certificate_ends() - calendar::now()) / 31_536_000;
    wait("certificates for ten years", &[&machine], || {
        years(&machine) >= 9
    });

    // As a slow disk or a power cut leaves it: with the 90 days that Docker founds with.
    runtime.block_on(async {
        let docker = machine.docker();
        let swarm = docker.inspect_swarm().await.unwrap();
        let mut spec = swarm.spec.unwrap();
        let certificates = spec.ca_config.get_or_insert_default();
        certificates.node_cert_expiry = Some(90 * 24 * 3600 * 1_000_000_000);
        certificates.force_rotate = Some(7);
        let options = UpdateSwarmOptions {
            version: swarm.version.unwrap().index.unwrap().cast_signed(),
            ..UpdateSwarmOptions::default()
        };
        docker.update_swarm(spec, options).await.unwrap();
    });
    wait("certificates for 90 days", &[&machine], || {
        years(&machine) == 0
    });
    machine.off();
    machine.on(&switch, &seed);
    wait("certificates for ten years again", &[&machine], || {
        years(&machine) >= 9
    });
}

#[test]
#[ignore = "suite rollout"]
fn the_overlay_probe_works_on_a_drained_node_and_notices_blocked_vxlan() {
    if let Some(reason) = missing() {
        return hive_testkit::skip(reason);
    }
    let (directory, switch) = (tempfile::tempdir().unwrap(), Switch::new());
    let authority = Authority::new("engines CA");
    let mut machines = two(directory.path(), &switch, &authority);
    let worker = having(SwarmRole::Worker, &machines).unwrap();
    let name = format!("e{}", worker + 1);
    let root = directory.path().join(&name);
    let probe = format!(
        "{} --below {} upgrade probe overlay 2>&1 && echo passes",
        env!("CARGO_BIN_EXE_hived"),
        root.display()
    );
    let socket = directory
        .path()
        .join(format!("e{}/run/docker.sock", 2 - worker));
    let host = format!("--host=unix://{}", socket.display());
    let drained = machines[1 - worker].within(&[
        "docker",
        &host,
        "node",
        "update",
        "--availability=drain",
        &name,
    ]);
    assert_eq!(drained.trim(), name);
    machines[worker].off();
    let number = u8::try_from(worker).unwrap() + 1;
    machines[worker].on(&switch, &seed(&authority, number, &[1, 2]));
    let all: Vec<&Machine> = machines.iter().collect();
    let probe = || all[worker].within(&["sh", "-c", &probe]);
    wait("overlay traffic", &all, || probe() == "passes\n");
    let rule = "add table ip test { chain input { type filter hook input priority 0; udp dport 8472 drop; }; }";
    all[worker].within(&["nft", rule]);
    assert_eq!(probe(), "hived: no other node responds\n");
}

#[test]
#[ignore = "suite rollout"]
fn a_node_hands_over_its_tasks_and_its_manager_role() {
    let no_busybox = engines::image::busybox()
        .is_none()
        .then(|| "no static busybox".into());
    if let Some(reason) = missing().or(no_busybox) {
        return hive_testkit::skip(reason);
    }
    let (runtime, directory, switch) = (runtime(), tempfile::tempdir().unwrap(), Switch::new());
    let authority = Authority::new("engines CA");
    let [e1, e2] = [1, 2].map(|number| {
        let mut machine = Machine::new(directory.path(), &format!("e{number}"), address(number));
        machine.on(&switch, &seed(&authority, number, &[1, 2]));
        machine
    });
    let all = [&e1, &e2];
    let observe = |host: &str| {
        runtime
            .block_on(hive_upgrade::swarm::observe(
                &directory.path().join(host).join("run/docker.sock"),
            ))
            .unwrap_or_default()
    };
    wait("two nodes", &all, || {
        observe("e1").alternatives("").count() == 2
    });
    for machine in all {
        runtime.block_on(engines::image::import(&machine.docker(), &[]));
    }
    let service = serde_json::json!({
        "Name": "sleeper",
        "Mode": {"Replicated": {"Replicas": 2}},
        "TaskTemplate": {
            "ContainerSpec": {"Image": "tiny", "Command": ["/bin/busybox", "sleep", "9999"], "StopGracePeriod": 1},
            "Networks": [{"Target": "host"}],
        },
    });
    runtime
        .block_on(
            e1.docker()
                .create_service(serde_json::from_value(service).unwrap(), None),
        )
        .unwrap();
    wait("a task on the worker", &all, || {
        observe("e1")
            .node("e2")
            .is_some_and(|node| node.running_tasks == 1)
    });

    for (machine, leaving, staying) in [(&e2, "e2", "e1"), (&e1, "e1", "e2")] {
        let root = directory.path().join(leaving);
        let handover = |verb| {
            machine.within(&[
                env!("CARGO_BIN_EXE_hived"),
                "--below",
                root.to_str().unwrap(),
                "handover",
                verb,
            ]);
            observe(staying)
        };
        let swarm = handover("begin");
        let [gone, rest] = [leaving, staying].map(|host| swarm.node(host).unwrap());
        assert_eq!(
            (gone.running_tasks, rest.running_tasks, gone.is_manager),
            (0, 2, false),
            "{swarm:?}"
        );
        assert_eq!(
            handover("end").node(leaving).unwrap().availability,
            NodeSpecAvailabilityEnum::ACTIVE
        );
    }
}
