//! Jobs during a restore, a drain and a change of the registry password.

use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::IMAGE;
use crate::stage::stdout;
use crate::team::desk::assert_has;

const SERVICES: &str = "
services:
  web:
    image: IMAGE:1
    placement: {constraints: [node.hostname == p-hive1]}
    volumes: [SHARED, {source: data, target: /data, type: volume, driver: local}]
    backup_scripts: [{name: data, directory: /data}]
    jobs:
      write: {schedule: PAST, command: [sh, -c, 'echo new | tee /data/file >>/shared/write; until [ -e /shared/go ]; do sleep 1; done']}
  reader:
    image: IMAGE:1
    replicas: 0
    placement: {constraints: [node.hostname == p-hive1]}
    volumes: [SHARED, {source: data, target: /data, type: volume}]
    jobs:
      read: {schedule: PAST, catch_up: 1h, command: [sh, -c, 'cat /data/file >>/shared/read']}
  idle:
    image: IMAGE:1
    replicas: 0
    placement: {constraints: [node.hostname == p-hive1]}
    volumes: [{source: data, target: /data, type: volume}]
  other:
    image: IMAGE:1
    replicas: 0
    pre_deploy: [sh, -c, 'echo version $(cat /tag)']
    jobs:
      free: {schedule: PAST, catch_up: 1h, command: [sh, -c, exit]}
";

#[test]
#[ignore = "suite jobs"]
fn maintenance_neither_repeats_a_run_nor_exposes_partial_data() {
    let past = Timestamp::now() - SignedDuration::from_mins(5);
    let cron = past.strftime("%-M %-H * * *").to_string();
    let Some(team) = super::start("number_of_managers: 1", &SERVICES.replace("PAST", &cron)) else {
        return;
    };
    let stage = &team.stage;
    let spawn = |script: &str| team.command("alice", script).spawn().unwrap();
    team.ok(
        "alice",
        "hive apply --yes; hive exec web -- sh -c 'echo old >/data/file'",
    );
    stage.sh(2, "hived repository backup -l web");

    let writer = spawn("hive job run web write");
    team.lines("write", 1);
    let restore = spawn("hive backup restore -l web --yes");
    stage.wait_until(
        0,
        "sleep 1; docker service inspect reader | grep hive.jobs-paused",
    );
    stage.wait_until(0, "docker service inspect idle | grep hive.jobs-paused");
    for command in ["apply --yes", "deploy idle=2", "job run idle -- sh"] {
        team.fails("alice", &format!("hive {command}"), "stopped for a restore");
    }
    assert_has(
        &team.ok("alice", "hive history"),
        &["backup restore", "unfinished"],
    );
    let due = json!({"schedule": format!("{cron} UTC"), "position": past - SignedDuration::from_mins(10)});
    team.set_state("reader_read", &due);
    team.set_state("other_free", &due);
    team.job("free", |job| job["runs"][0].is_object());
    team.shared("test ! -e read; touch go");
    stdout(writer.wait_with_output().unwrap());
    stdout(restore.wait_with_output().unwrap());
    assert_eq!(team.lines("read", 1), ["old"]);
    assert_has(
        &team.ok("alice", "hive history"),
        &["backup restore", "restore of web from"],
    );
    team.fails("alice", "hive rollback hive-job-web_write", "would repeat");
    assert_eq!(team.lines("write", 1).len(), 1);

    team.ok(
        "alice",
        "rm .hive/private/registry_password; hive setup-hosts; hive apply --yes",
    );
    assert!(
        !stage
            .output(2, &format!("docker pull {IMAGE}:2"))
            .status
            .success()
    );
    assert_has(&team.ok("alice", "hive deploy other=2"), &["version 2"]);

    team.shared("rm go");
    let writer = spawn("hive job run web write || echo status $?");
    team.lines("write", 2);
    stage.sh(0, "docker node update --availability drain p-hive1");
    assert_has(
        &stdout(writer.wait_with_output().unwrap()),
        &["lost its host", "status 1"],
    );
    team.fails(
        "alice",
        "hive job run web --timeout 5 -- sh",
        "no suitable node",
    );
}
