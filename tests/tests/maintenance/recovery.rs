//! Two of three hosts are lost, one after the other, while a service writes to a mirrored volume.

use std::fs;
use std::path::Path;
use std::time::Instant;

use hive_tests::acknowledged::Listener;
use hive_tests::cluster::{Cluster, HOSTS};
use hive_tests::image::{Image, Images};
use hive_tests::{Site, hive_program, said};

use crate::{SERVICES, run, verify_by};

const VIP: &str = "192.168.77.90";
const IN_SYNC: &str = "grep 'cs:Connected.*UpToDate/UpToDate' /proc/drbd";
const CURRENT: &str = "docker config inspect hive.volume.records --format '{{.Spec.Labels}}'";

/// Waits until the doctor prints a command with this beginning, and runs it as printed.
fn follow_doctor(cluster: &Cluster, start: &str) {
    let command = cluster.eventually(&format!("the advice `{start}`"), 180, || {
        let text = said(&cluster.hive(&["doctor", "volumes"]));
        let mut steps = text.lines().filter_map(|l| l.strip_prefix("  risky hive "));
        let command = steps.find(|step| step.starts_with(start));
        let command = command.map(str::to_owned).inspect(|_| println!("{text}"));
        command.ok_or(text)
    });
    let words: Vec<&str> = command.split(' ').chain(["--yes"]).collect();
    run(hive_program(), &cluster.path(""), &words);
}

/// Waits until the second and third host both have a current replica.
fn wait_for_redundancy(cluster: &Cluster, manager: &str) {
    let since = Instant::now();
    let expected = format!(r#""current":["{}","{}"]"#, HOSTS[1], HOSTS[2]);
    let log = || {
        let log = cluster.try_sh(manager, "cat /proc/drbd; journalctl -u hived -n 40");
        format!("{log:?}\n{}", said(&cluster.hive(&["doctor", "volumes"])))
    };
    let check = || {
        let record = cluster.try_sh(manager, CURRENT)?;
        record.contains(&expected).then_some(()).ok_or(record)?;
        cluster.try_sh(manager, IN_SYNC)
    };
    cluster.eventually_or("two current replicas", 400, check, log);
    println!("two current replicas after {:.0?}", since.elapsed());
}

#[test]
#[ignore = "suite recovery"]
fn two_hosts_are_lost_without_losing_a_record() {
    let site = Site::baked();
    site.edit(
        "module: kernel\n",
        "module: kernel\n      replace_after: 30s\n",
    );
    let services = format!("{SERVICES}    labels: {{HIVE_VIP: {VIP}}}\n");
    fs::write(site.path("inventory/services.yml"), services).unwrap();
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
    cluster.sh(HOSTS[0], IN_SYNC);

    println!("== the first host is lost, and hive replaces its replica");
    hive(&["fault", "power-cut", HOSTS[0]]);
    wait_for_redundancy(&cluster, HOSTS[2]);
    let writer = verify_by(&cluster, &listener, HOSTS[2]);
    let survivor = if writer == HOSTS[1] {
        HOSTS[2]
    } else {
        HOSTS[1]
    };
    hive(&["volumes", "snapshot", "create", "records", "early"]);

    println!("== {writer} is lost too, and the operator recovers on {survivor}");
    hive(&["fault", "power-cut", &writer]);
    follow_doctor(&cluster, "recover");
    follow_doctor(&cluster, "volumes accept");
    assert_eq!(verify_by(&cluster, &listener, survivor), survivor);
    cluster.eventually("the virtual IP", 120, || {
        cluster.try_sh(survivor, &format!("ip -o address | grep -F ' {VIP}/'"))
    });

    println!("== {writer} returns, and overwrites nothing");
    cluster.power_on(&writer);
    wait_for_redundancy(&cluster, survivor);
    verify_by(&cluster, &listener, survivor);
    let list = said(&cluster.hive(&["volumes", "snapshot", "list"]));
    let kept = list.lines().filter(|line| line.contains(&writer));
    let kept: Vec<&str> = kept.collect();
    assert!(
        matches!(kept[..], [first, second] if first.contains("early") && second.ends_with("former replica")),
        "{list}"
    );
    follow_doctor(&cluster, "volumes snapshot delete");
}
