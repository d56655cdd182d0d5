//! `hive retire` and the doctor's way out of lost quorum, on a running swarm.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use hive_testkit::{missing, skip, wait};

use crate::stage::Stage;

const NODES: &str = "docker node ls --format '{{.Hostname}} {{.ManagerStatus}}'";

/// A stage with three managers and a service.
fn start() -> Option<Stage> {
    let programs = ["dockerd", "docker", "docker-registry", "rsyslogd", "sshd"];
    if let Some(reason) = missing(&programs) {
        skip(reason);
        return None;
    }
    let stage = Stage::start();
    for host in 0..3 {
        // LVM must not see the machine's disks.
        let filter = r#"devices { global_filter = ["r|.*|"] }"#;
        stage.sh(
            host,
            &format!("mkdir -p /etc/lvm; echo '{filter}' >/etc/lvm/lvm.conf"),
        );
    }
    stage.sh(0, "sed -i 's/ number_of_managers: 1,//' inventory/hive.yml");
    stage.hive("setup-hosts --timeout 300");
    stage.wait_until(0, &format!("test $({NODES} | grep -c Reachable) = 2"));
    stage.sh(
        0,
        "docker service create -d --no-resolve-image --replicas 0 --name kept none",
    );
    Some(stage)
}

#[test]
#[ignore = "suite recovery"]
fn the_first_host_is_retired_despite_an_interruption() {
    let Some(stage) = start() else { return };
    let definition = || fs::read_to_string(stage.path("inventory/hive.yml")).unwrap();
    let before = definition();
    assert!(
        stage
            .refused("retire p-hive2 --yes")
            .contains("repository_host")
    );
    assert!(
        stage
            .hive("retire p-hive0 --plan")
            .contains("p-hive0 is drained")
    );
    stage.refused("retire p-hive0");
    assert_eq!(definition(), before);
    assert_eq!(stage.hive("volumes snapshot list"), "no snapshots found");

    let mut first = stage.command("retire p-hive0 --yes");
    let mut first = first.stderr(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(first.stderr.as_mut().unwrap()).lines();
    let mut lines = lines.map_while(Result::ok).inspect(|l| println!("{l}"));
    let has_asked = lines.any(|line| line.contains("waiting for p-hive0 to power off"));
    first.kill().unwrap();
    first.wait().unwrap();
    assert!(has_asked && definition().contains("retired_hosts"));
    stage.set_reachable("p-hive0", false);

    for _ in 0..2 {
        stage.hive("retire p-hive0 --yes");
    }
    let listings = (1..3).map(|host| stage.output(host, &format!("{NODES}; docker service ls")));
    let text: String = listings
        .map(|o| String::from_utf8(o.stdout).unwrap())
        .collect();
    assert!(
        text.contains("p-hive1") && text.contains("kept") && !text.contains("p-hive0"),
        "{text}"
    );
    for host in 1..3 {
        let seed = stage.sh(host, "cat /run/hive/seed.json");
        let address = format!("10.77.0.{}", 4 + host);
        assert!(seed.contains(&address) && !seed.contains("10.77.0.4"));
    }
}

#[test]
#[ignore = "suite recovery"]
fn the_doctor_leads_out_of_lost_quorum() {
    let Some(stage) = start() else { return };
    stage.wait_until(2, "docker service inspect kept");
    stage.set_reachable("p-hive0", false);
    stage.set_reachable("p-hive1", false);
    let doctor = || {
        let output = stage.command("doctor volumes").output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let command = wait("the doctor's advice", || {
        let text = doctor();
        let mut steps = text.lines().filter_map(|l| l.strip_prefix("  risky hive "));
        steps
            .next()
            .map(str::to_owned)
            .filter(|_| text.contains("recover the swarm"))
    });
    assert_eq!(command, "recover p-hive2");
    stage.hive(&format!("{command} --yes"));
    wait("quorum", || doctor().is_empty().then_some(()));
    stage.wait_until(2, "docker service inspect kept");
}
