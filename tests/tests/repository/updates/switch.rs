//! Rollbacks of a volume with two replicas, under a writer. After each, DRBD's online verify finds no difference, and
//! the other host serves the same data.

use std::fs;

use hive_qemu::Vm;
use hive_tests::cluster::{Cluster, HOSTS};
use hive_tests::hive_program;
use hive_tests::image::{Image, Images};

use super::released::timed;
use crate::growth::{FIRST, cli, edit, expect, run_steps};

/// Each version appends its name to the log. The first host has no replica.
const SERVICES: &str = r#"plugin: hive_services
services:
  app:
    image: "{{ hive_registry }}/box:1"
    command: [sh, -c, 'v=$(cat /www/version); while echo $v >>/data/log; do sync; sleep 1; done']
    stop_grace_period: 1s
    snapshot_before_update: true
    volumes: [{source: data, target: /data, type: volume, drbd: {fstype: ext4, size: 64M, diskless: [p-hive0]}}]
"#;
const PAIR: [&str; 2] = [HOSTS[1], HOSTS[2]];
const ROLLBACK: &str = "rollback --data app --yes";
const IN_SYNC: &str = "within 300 grep -q 'cs:Connected .*UpToDate/UpToDate' /proc/drbd";

/// The host that runs the service, and the other one.
fn hosts(cluster: &Cluster) -> [&'static str; 2] {
    let running = cluster.sh(FIRST, "within 300 runs app 1; nodes_of app");
    if running == PAIR[0] {
        PAIR
    } else {
        [PAIR[1], PAIR[0]]
    }
}

/// The image's version, the versions that have written, and the checksums.
fn state(cluster: &Cluster) -> String {
    let script = "inside app sh -c 'cat /www/version; cd /data; sort -u log; md5sum *.bin' | xargs";
    cluster.sh(hosts(cluster)[0], script)
}

fn write(cluster: &Cluster, file: &str) {
    let script =
        format!("inside app sh -c 'head -c 12000000 /dev/urandom >/data/{file}.bin; sync'");
    cluster.sh(hosts(cluster)[0], &script);
}

/// Updates the service and changes its data. Returns the state from before.
fn update(cluster: &Cluster) -> String {
    let before = state(cluster);
    expect(cluster, "deploy app=2", 0, &["data on p-hive1 and p-hive2"]);
    write(cluster, "a");
    write(cluster, "b");
    assert_ne!(state(cluster), before);
    before
}

/// `is_full` is whether the standby is expected to have resynced in full.
fn verify(cluster: &Cluster, expected: &str, is_full: bool) {
    assert_eq!(state(cluster), expected);
    let [primary, standby] = hosts(cluster);
    let tidy = "tidy() { ! lvs -o name | grep -e former -e replaced; }; within 120 tidy";
    cluster.each(&PAIR, &format!("{IN_SYNC}; {tidy}"));
    let synced = cluster.sh(
        standby,
        r"dmesg | sed -n 's/.*Began resync .*will sync \([0-9]*\) KB.*/\1/p' | tail -n 1",
    );
    println!("the last resync had {synced} KiB");
    assert_eq!(synced.parse::<u32>().unwrap() > 60_000, is_full);
    let verify = format!(
        "count() {{ dmesg | grep -c 'Online verify  *done' || true; }}; old=$(count); drbdadm verify data
        ended() {{ [ $(count) != $old ]; }}; within 300 ended; {IN_SYNC}; grep ' oos:0$' /proc/drbd; lacks 'Out of sync' \"$(dmesg)\""
    );
    cluster.sh(primary, &verify);
    let moved = format!(
        "docker node update --availability drain {primary}
        moved() {{ runs app 1 && [ $(nodes_of app) = {standby} ]; }}; within 300 moved
        docker node update --availability active {primary}"
    );
    cluster.sh(FIRST, &moved);
    assert_eq!(state(cluster), expected);
}

fn create(cluster: &Cluster) {
    edit(
        cluster,
        "hive.yml",
        "number_of_hosts: 3",
        "repository_host: p-hive0\n    number_of_hosts: 3",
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
        timed(cluster, &hive_program(), line, line);
    }
    write(cluster, "a");
}

fn roll_back_and_undo(cluster: &Cluster) {
    let (old, new) = (update(cluster), state(cluster));
    timed(cluster, &hive_program(), ROLLBACK, "a rollback");
    verify(cluster, &old, false);
    timed(
        cluster,
        &hive_program(),
        &format!("{ROLLBACK} --undo"),
        "its undo",
    );
    verify(cluster, &new, false);
    fs::write(cluster.path(".hive/expected"), old).unwrap();
}

fn expected(cluster: &Cluster) -> String {
    fs::read_to_string(cluster.path(".hive/expected")).unwrap()
}

fn rejoin(cluster: &Cluster, host: &str) {
    cluster.power_on(host);
    cluster.eventually("the standby", 600, || cluster.try_sh(host, IN_SYNC));
    cluster.whole();
}

fn roll_back_without_the_standby(cluster: &Cluster) {
    let [_, standby] = hosts(cluster);
    cluster.vm(standby).power_cut().unwrap();
    cluster.sh(
        FIRST,
        "down() { docker node ls | grep Down; }; within 120 down",
    );
    timed(
        cluster,
        &hive_program(),
        ROLLBACK,
        "a rollback without the standby",
    );
    assert_eq!(state(cluster), expected(cluster));
    write(cluster, "c");
    let written = state(cluster);
    rejoin(cluster, standby);
    verify(cluster, &written, false);
}

fn lose_power_during_a_rollback(cluster: &Cluster) {
    let old = update(cluster);
    // The first of the pair becomes the source. It loses power when the swarm has the switch, and it has no replica.
    let cut = "until [ -e /dev/drbdvg/data+snap.hive-replaced-* ]; do sleep 0.1; done; echo o >/proc/sysrq-trigger";
    cluster.sh(PAIR[0], &format!("systemd-run --quiet bash -c '{cut}'"));
    let status = cli(cluster, &hive_program(), ROLLBACK).status().unwrap();
    assert!(!Vm::runs_in(&cluster.path(".hive/private/run").join(PAIR[0])).unwrap());
    // The other host takes over, unless the swarm had to elect a leader.
    if !status.success() {
        expect(cluster, ROLLBACK, 0, &["is back at"]);
    }
    assert_eq!(state(cluster), old);
    rejoin(cluster, PAIR[0]);
    verify(cluster, &old, false);
}

fn roll_back_a_grown_volume(cluster: &Cluster) {
    let old = update(cluster);
    edit(cluster, "services.yml", "size: 64M", "size: 96M");
    expect(cluster, "build-volumes", 0, &[]);
    write(cluster, "d");
    timed(
        cluster,
        &hive_program(),
        ROLLBACK,
        "a rollback of a grown volume",
    );
    verify(cluster, &old, true);
    let size = cluster.sh(
        hosts(cluster)[0],
        "df -m --output=size /var/lib/hive/volumes/data | tail -n 1",
    );
    assert!(size.trim().parse::<u32>().unwrap() > 70, "{size}");
}

#[test]
#[ignore = "suite rollback"]
fn both_replicas_switch_and_stay_identical() {
    run_steps(
        &hive_program(),
        &[
            ("S1", &create),
            ("S2", &roll_back_and_undo),
            ("S3", &roll_back_without_the_standby),
            ("S4", &lose_power_during_a_rollback),
            ("S5", &roll_back_a_grown_volume),
        ],
    );
}
