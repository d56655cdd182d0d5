//! The snapshots that release 0.5.0 took on one host, and its unfinished rollback, survive the upgrade. It also times
//! rollbacks.

use std::fs;
use std::path::Path;
use std::time::Instant;

use hive_tests::cluster::Cluster;
use hive_tests::hive_program;
use hive_tests::image::{Image, Images};
use hive_tests::released::released_cli;

use super::kill_at;
use crate::growth::{FIRST, cli, edit, expect, run_steps};

const SERVICES: &str = r#"plugin: hive_services
services:
  bulk:
    image: "{{ hive_registry }}/box:1"
    command: [sleep, 1d]
    stop_grace_period: 1s
    snapshot_before_update: true
    volumes: [{source: bulk, target: /data, type: volume, drbd: {fstype: xfs, size: 9G}}]
  small:
    image: "{{ hive_registry }}/box:1"
    command: [sleep, 1d]
    stop_grace_period: 1s
    volumes: [{source: small, target: /data, type: volume, drbd: {fstype: ext4, size: 64M}}]
"#;

/// Runs a command that must succeed, and prints how long it took.
pub fn timed(cluster: &Cluster, program: &Path, line: &str, what: &str) {
    let start = Instant::now();
    assert!(cli(cluster, program, line).status().unwrap().success());
    println!("TIME {what}: {:.0?}", start.elapsed());
}

fn in_volume(cluster: &Cluster, volume: &str, script: &str) -> String {
    cluster.sh(
        FIRST,
        &format!("cd /var/lib/hive/volumes/{volume}/data; {script}"),
    )
}

fn write_gigabytes(cluster: &Cluster, count: u32) {
    let script = format!(
        "head -c 8000000 /dev/urandom >/tmp/part; for n in $(seq $((125 * {count}))); do cat /tmp/part; done >>large; sync"
    );
    in_volume(cluster, "bulk", &script);
}

/// Updates `bulk`, damages its data, and returns the description of that from before.
fn update(cluster: &Cluster, program: &Path) -> String {
    let before = describe(cluster);
    timed(cluster, program, "deploy bulk=2", "the update");
    in_volume(cluster, "bulk", "rm large; echo migrated >new");
    before
}

fn describe(cluster: &Cluster) -> String {
    in_volume(
        cluster,
        "bulk",
        "inside bulk cat /www/version; ls | wc -l; stat -c %s large; tail -c 50M large | cksum",
    )
}

fn create(cluster: &Cluster) {
    let old = &released_cli();
    edit(
        cluster,
        "hive.yml",
        "number_of_hosts: 3",
        "number_of_hosts: 1",
    );
    edit(
        cluster,
        "hive.yml",
        "mirrored_disk_size: 4",
        "mirrored_disk_size: 12",
    );
    fs::write(cluster.path("inventory/services.yml"), SERVICES).unwrap();
    fs::create_dir_all(cluster.path("inventory/group_vars")).unwrap();
    fs::write(
        cluster.path("inventory/group_vars/all.yml"),
        "hive_zabbix: false\n",
    )
    .unwrap();
    let images = [("box:1", "one"), ("box:2", "two")].map(|(tag, version)| Image { tag, version });
    let images = Images::new(&images);
    let push = format!("images push {}", images.archive().display());
    for line in ["bake", "build-infra", "setup-hosts", &push, "apply --yes"] {
        timed(cluster, old, line, line);
    }
}

fn restore_with_the_release(cluster: &Cluster) {
    let old = &released_cli();
    in_volume(cluster, "small", "head -c 39M /dev/urandom >file");
    timed(cluster, old, "backup run -l volume:small", "the backup");
    in_volume(cluster, "small", "rm file; echo before the restore >note");
    timed(
        cluster,
        old,
        "backup restore --yes -l volume:small",
        "a restore of 39 MiB with 0.5.0",
    );
}

fn interrupt_a_rollback_of_the_release(cluster: &Cluster) {
    let old = &released_cli();
    write_gigabytes(cluster, 1);
    fs::write(cluster.path(".hive/expected"), update(cluster, old)).unwrap();
    let is_writing = "test -e /var/lib/hive/volumes/bulk/data/large";
    kill_at(
        cluster,
        old,
        "rollback --data bulk --yes",
        "restoring the definitions",
        is_writing,
    );
}

fn upgrade(cluster: &Cluster) {
    for line in ["lock", "bake", "upgrade --yes"] {
        timed(cluster, &hive_program(), line, line);
    }
    cluster.sh(FIRST, "within 300 runs small 1");
}

fn restore_its_snapshots(cluster: &Cluster) {
    let new = &hive_program();
    expect(
        cluster,
        "rollback --data bulk --yes",
        0,
        &["will be resumed", "is back at"],
    );
    assert_eq!(
        describe(cluster),
        fs::read_to_string(cluster.path(".hive/expected")).unwrap()
    );
    expect(
        cluster,
        "rollback --data bulk --yes",
        0,
        &["nothing was changed"],
    );
    timed(
        cluster,
        new,
        "backup restore --undo --yes -l volume:small",
        "the undo of a restore",
    );
    assert_eq!(
        in_volume(cluster, "small", "ls; cat note"),
        "note\nbefore the restore"
    );
    timed(
        cluster,
        new,
        "backup restore --yes -l volume:small",
        "a restore of 39 MiB",
    );
    assert_eq!(in_volume(cluster, "small", "ls"), "file");
    expect(
        cluster,
        "backup restore --undo --yes -l volume:small",
        0,
        &[],
    );
    assert_eq!(in_volume(cluster, "small", "ls"), "note");
}

fn roll_back(cluster: &Cluster, what: &str) {
    let before = update(cluster, &hive_program());
    timed(cluster, &hive_program(), "rollback --data bulk --yes", what);
    assert_eq!(describe(cluster), before);
}

fn roll_back_more(cluster: &Cluster) {
    roll_back(cluster, "a rollback of 1 GB");
    in_volume(cluster, "bulk", "seq 200000 | xargs touch; sync");
    roll_back(cluster, "a rollback of 1 GB and 200,000 files");
    write_gigabytes(cluster, 7);
    roll_back(cluster, "a rollback of 8 GB and 200,000 files");
}

#[test]
#[ignore = "suite rollback"]
fn the_snapshots_of_the_last_release_are_restored_at_any_size() {
    run_steps(
        &released_cli(),
        &[
            ("R1", &create),
            ("R2", &restore_with_the_release),
            ("R3", &interrupt_a_rollback_of_the_release),
            ("R4", &upgrade),
            ("R5", &restore_its_snapshots),
            ("R6", &roll_back_more),
        ],
    );
}
