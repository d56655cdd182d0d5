//! A rollback of two volumes on different hosts, after the host of one has lost power.

use std::fs;
use std::time::Instant;

use hive_tests::cluster::{Cluster, HOSTS};
use hive_tests::hive_program;

use super::advice;
use crate::growth::{self, FIRST, edit, expect, query, run_steps};

/// The first host, which is the repository host, has no replica of its volume.
const APP: &str = r#"  app:
    image: "{{ hive_registry }}/image_db"
    command: [busybox, sleep, 1d]
    stop_grace_period: 1s
    snapshot_before_update: true
    pre_deploy: {command: [sh, -ec, "echo one >>/data/migrations"], needs: db}
    volumes: [{source: uploads, target: /data, type: volume, drbd: {fstype: ext4, size: 64M, diskless: [p-hive0]}}]
"#;

fn host_of(cluster: &Cluster, service: &str) -> String {
    cluster.sh(
        FIRST,
        &format!("within 300 runs {service} 1; nodes_of {service}"),
    )
}

fn create(cluster: &Cluster) {
    edit(
        cluster,
        "hive.yml",
        "number_of_hosts: 3",
        "repository_host: p-hive0\n    number_of_hosts: 3",
    );
    growth::write_site(cluster);
    expect(cluster, "apply --yes", 0, &[]);
}

fn update(cluster: &Cluster) {
    let path = cluster.path("inventory/services.yml");
    let services = fs::read_to_string(&path).unwrap();
    fs::write(
        path,
        services.split("  app:").next().unwrap().to_owned() + APP,
    )
    .unwrap();
    expect(cluster, "apply --yes", 0, &[]);
    query(
        cluster,
        &host_of(cluster, "db"),
        "CREATE TABLE IF NOT EXISTS kept AS SELECT 7 n",
    );
    cluster.sh(
        &host_of(cluster, "app"),
        "inside app sh -c 'echo kept >/data/upload'",
    );

    edit(
        cluster,
        "services.yml",
        "echo one >>/data/migrations",
        "busybox rm /data/upload; busybox sync; exit 1",
    );
    for line in ["plan --no-snapshot", "plan"] {
        let start = Instant::now();
        expect(cluster, line, 100, &[]);
        println!("hive {line}: {:.1?}", start.elapsed());
    }
    let failed = expect(
        cluster,
        "apply --yes",
        1,
        &["uploads on p-hive1 and p-hive2"],
    );
    fs::write(
        cluster.path(".hive/advice"),
        advice(&failed, "rollback --data app"),
    )
    .unwrap();
    query(cluster, &host_of(cluster, "db"), "DROP TABLE kept");
}

fn roll_back_without_a_host(cluster: &Cluster) {
    let lost = host_of(cluster, "app");
    cluster.vm(&lost).power_cut().unwrap();
    let survivor = HOSTS[1..].iter().find(|host| **host != lost).unwrap();
    let moved = "inside app busybox test ! -e /data/upload";
    cluster.eventually("the failover", 300, || cluster.try_sh(survivor, moved));
    host_of(cluster, "db");
    let command = fs::read_to_string(cluster.path(".hive/advice")).unwrap() + " --yes";
    expect(cluster, &command, 0, &["is back at snapshot"]);
    assert_eq!(cluster.sh(survivor, "inside app cat /data/upload"), "kept");
    assert_eq!(query(cluster, &host_of(cluster, "db"), "TABLE kept"), "7");
    expect(cluster, "plan", 100, &["REPEATS an update"]);
}

#[test]
#[ignore = "suite rollback"]
fn a_rollback_follows_the_volumes() {
    run_steps(
        &hive_program(),
        &[
            ("M1", &create),
            ("M2", &update),
            ("M3", &roll_back_without_a_host),
        ],
    );
}
