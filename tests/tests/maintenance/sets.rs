//! A service with four volumes, and two that share one, through a drain and the loss of their host.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Instant;

use hive_tests::acknowledged::Listener;
use hive_tests::cluster::{Cluster, HOSTS};
use hive_tests::image::{Image, Images};
use hive_tests::waiting::other;
use hive_tests::{Site, hive_program, said};
use serde_json::Value;

use crate::{SERVICES, run, verify_by};

const WRITER_VOLUMES: [&str; 4] = ["records", "logs", "index", "spool"];

fn mount(name: &str) -> String {
    format!(
        "    - {{source: {name}, target: /{name}, type: volume, drbd: {{fstype: ext4, size: 32M}}}}\n"
    )
}

fn sharing(service: &str) -> String {
    format!(
        "  {service}:\n    image: records:1\n    command: record-writer write /shared/{service}\n    \
         stop_grace_period: 1s\n    volumes:\n{}",
        mount("shared")
    )
}

/// The hosts with a current replica, by volume.
fn replicas(cluster: &Cluster, manager: &str) -> BTreeMap<String, BTreeSet<String>> {
    let script = "docker config inspect $(docker config ls -q -f name=hive.volume.)";
    let listed = cluster.eventually("the records", 120, || cluster.try_sh(manager, script));
    let configs: Vec<Value> = serde_json::from_str(&listed).unwrap();
    let current = |config: &Value| {
        let name = config["Spec"]["Name"].as_str()?;
        let state = config["Spec"]["Labels"]["hive.volume.state"].as_str()?;
        let state: Value = serde_json::from_str(state).unwrap();
        let hosts = serde_json::from_value(state["lease"]["current"].clone()).unwrap();
        Some((name.strip_prefix("hive.volume.")?.to_owned(), hosts))
    };
    configs.iter().filter_map(current).collect()
}

/// Waits until both sharing services write on one host that is not `excluded`, and returns it.
fn sharing_host(cluster: &Cluster, manager: &str, excluded: Option<&str>) -> &'static str {
    cluster.eventually("the sharing services on one host", 300, || {
        let nodes = cluster.try_sh(manager, "nodes_of first; nodes_of second")?;
        let mut hosts = HOSTS.into_iter().filter(|host| Some(*host) != excluded);
        let host = hosts.find(|host| nodes.split_whitespace().eq([*host; 2]));
        let host = host.ok_or(nodes)?;
        let script = "inside second record-writer verify /shared/first 1";
        cluster.try_sh(host, script).map(|_| host)
    })
}

/// Waits until `hive status` finds that every service can fail over, and checks that against the records.
fn wait_for_failover_readiness(cluster: &Cluster, manager: &str, excluded: Option<&str>) {
    let check = || {
        let output = cluster.hive(&["status", "--json"]);
        let status: Value = serde_json::from_slice(&output.stdout).map_err(|_| said(&output))?;
        let failover = &status["failover"];
        let is_ready = failover["error"].is_null() && failover["problems"][0].is_null();
        is_ready.then_some(()).ok_or(failover.to_string())
    };
    let log = || said(&cluster.hive(&["doctor", "volumes"]));
    cluster.eventually_or("a second host for each service", 600, check, log);
    let replicas = replicas(cluster, manager);
    println!("{replicas:?}");
    for (volume, hosts) in &replicas {
        assert_eq!(hosts.len(), 2, "{volume}");
        assert!(excluded.is_none_or(|host| !hosts.contains(host)));
    }
    for volume in WRITER_VOLUMES {
        assert_eq!(replicas[volume], replicas["records"], "{volume}");
    }
}

/// Waits until the doctor prints a step with this ending, and runs it as printed.
fn follow_doctor(cluster: &Cluster, ending: &str, options: &[&str]) {
    let command = cluster.eventually(&format!("the advice `{ending}`"), 180, || {
        let text = said(&cluster.hive(&["doctor", "volumes"]));
        let mut steps = text.lines().filter_map(|l| l.strip_prefix("  next  hive "));
        let command = steps.find(|step| step.ends_with(ending)).map(str::to_owned);
        command.inspect(|_| println!("{text}")).ok_or(text)
    });
    let words = Vec::from_iter(command.split(' ').chain(options.iter().copied()));
    run(hive_program(), &cluster.path(""), &words);
}

#[test]
#[ignore = "suite sets"]
fn services_with_several_or_shared_volumes_start_and_fail_over() {
    let site = Site::baked();
    site.edit(
        "module: kernel\n",
        "module: kernel\n      replace_after: 30s\n",
    );
    let path = site.path("inventory/services.yml");
    fs::write(&path, format!("{SERVICES}{}", mount("logs"))).unwrap();
    let cluster = Cluster::start(site);
    let hive = |arguments: &[&str]| run(hive_program(), &cluster.path(""), arguments);
    let image = Image {
        tag: "records:1",
        version: "records",
    };
    let program = Path::new(env!("CARGO_BIN_EXE_record-writer"));
    cluster.load(&Images::with_program(&[image], program));
    let listener = Listener::to(&cluster, "writer");

    for phase in ["build-volumes", "build-networks", "deploy-services"] {
        hive(&[phase]);
    }
    verify_by(&cluster, &listener, HOSTS[0]);

    println!("== `hive apply` adds volumes and services");
    let mounts: String = WRITER_VOLUMES[1..].iter().map(|name| mount(name)).collect();
    let services = [SERVICES, &mounts, &sharing("first"), &sharing("second")];
    fs::write(&path, services.concat()).unwrap();
    follow_doctor(&cluster, "apply", &["--yes"]);
    wait_for_failover_readiness(&cluster, HOSTS[0], None);
    let plan = said(&cluster.hive(&["plan"]));
    assert!(plan.contains("matches the site"), "{plan}");
    let victim = verify_by(&cluster, &listener, HOSTS[0]);
    let shared = sharing_host(&cluster, HOSTS[0], None);
    cluster.sh(HOSTS[0], "docker service update --quiet --force second");
    assert_eq!(sharing_host(&cluster, HOSTS[0], None), shared);

    if shared != victim {
        println!("== the sharing services are drained from {shared} to {victim}");
        let pair = replicas(&cluster, HOSTS[0]).remove("shared").unwrap();
        if !pair.contains(&victim) {
            let from = pair.iter().find(|host| *host != shared).unwrap();
            hive(&["volumes", "move", "shared", "--from", from, "--to", &victim]);
        }
        let drain = format!("docker node update --availability drain {shared}");
        cluster.sh(HOSTS[0], &drain);
        assert_eq!(sharing_host(&cluster, HOSTS[0], Some(shared)), victim);
        follow_doctor(&cluster, &format!("active {shared}"), &[]);
    }

    println!("== {victim} loses power under all services, and hive replaces its replicas");
    let (witness, since) = (other(&victim), Instant::now());
    hive(&["fault", "power-cut", &victim]);
    let shared = sharing_host(&cluster, witness, Some(&victim));
    let writer = verify_by(&cluster, &listener, witness);
    assert_ne!(writer, victim);
    println!(
        "all services run after {:.0?}; longest time without a record: {:.1?}",
        since.elapsed(),
        listener.look(|heard| heard.silence(since))
    );
    wait_for_failover_readiness(&cluster, witness, Some(&victim));

    println!("== {victim} returns");
    cluster.power_on(&victim);
    cluster.whole_by(witness);
    cluster.joined();
    wait_for_failover_readiness(&cluster, witness, Some(&victim));
    assert_eq!(verify_by(&cluster, &listener, witness), writer);
    assert_eq!(sharing_host(&cluster, witness, None), shared);
}
