//! What a restore takes, and what a backup has, once the site has a past.

use std::process::Output;

use hive_repository::backup::OffsiteFile;
use serde_json::{Value, json};

use crate::stage::{Stage, assert_fails, stdout};
use crate::volumes::{BACKUP, assert_has, files, fill, latest, policy, restore, start};

/// Made by release 0.4.0 with [`start_app`], whose rows were `released`: `backup` is its backup directory, and
/// `offsite` its restic repository.
const RELEASED: &[u8] = include_bytes!("7dc2adb2.tar.gz");

fn start_app(stage: &Stage) {
    stage.service("app", "--mount src=a,dst=/data box sleep 1d");
    let dump = json!({"name": "rows", "ext": "txt", "backup_command": "cat /data/rows", "restore_command": "cat >/data/rows"});
    stage.configure(json!({"scripts": {"app": [dump]}, "restic": {"repository": "/var/offsite", "password": "p"}}));
}

fn set_rows(stage: &Stage, rows: &str) {
    stage
        .worker
        .sh(&format!("echo {rows} >/var/volumes/a/rows"));
}

/// Restores what `request` plans, checks the rows, and returns what the plan has printed.
#[track_caller]
fn restores(stage: &Stage, request: Value, rows: &str) -> String {
    set_rows(stage, "lost");
    let plan: Output = stage.request(request);
    let notes = String::from_utf8(plan.stderr.clone()).unwrap();
    println!("{notes}");
    let steps: Value = serde_json::from_str(&stdout(plan)).unwrap();
    stdout(stage.request(json!({ "restore": steps })));
    assert_eq!(stage.worker.sh("cat /var/volumes/a/rows"), rows);
    notes
}

fn everything() -> Value {
    json!({"plan_offsite": [[], null]})
}

fn offsite_file(name: &str) -> Value {
    json!({"plan_offsite_file": [{"targets": [], "file": name}, null]})
}

#[test]
#[ignore = "suite repository"]
fn a_restore_takes_the_newest_good_data_and_names_the_rest() {
    let Some(stage) = start(&["a"]) else { return };
    let host = &stage.repository;
    start_app(&stage);
    set_rows(&stage, "one");
    fill(&stage, "a/large", 3);
    host.sh(BACKUP);
    let notes = restores(&stage, everything(), "one");
    assert_has(notes.clone(), "the service's volumes are restored");
    assert_has(notes, "minutes old");

    // The volume's backup fails, and the dump succeeds.
    set_rows(&stage, "two");
    stage.worker.sh("echo false >/run/before-snapshot");
    assert_fails(host.output("hive-backup.sh"), "failed backups: volume@a");
    stage
        .worker
        .sh("rm /run/before-snapshot /var/volumes/a/large");
    assert_has(
        restores(&stage, everything(), "two"),
        "is restored after them",
    );
    stage.worker.sh("test -s /var/volumes/a/large");
    assert_has(restores(&stage, latest(), "one"), "`-l app` selects it");

    // A size warning is open.
    stage.worker.sh("rm /var/volumes/a/large");
    set_rows(&stage, "new");
    assert_has(host.sh(BACKUP), "far smaller");
    let [first, doubtful] = [0, 1].map(|index| files(&stage, "a").remove(index).name);
    host.sh("mv /home/admin/backup /home/admin/lost");
    let notes = restores(&stage, json!({"plan_offsite": [["volume:a"], null]}), "one");
    assert_has(notes, &format!("`--offsite --file {doubtful}` selects it"));
    restores(&stage, offsite_file(&doubtful), "new");
    host.sh("rm -r /home/admin/backup; mv /home/admin/lost /home/admin/backup");
    stdout(stage.request(json!({"accept": []})));

    // The volume is no longer backed up.
    policy(&stage, json!({"ignored": ["a"]}));
    set_rows(&stage, "last");
    host.sh(BACKUP);
    assert_has(
        restores(&stage, everything(), "last"),
        "no longer backed up",
    );

    // Each backup of each snapshot can be listed and selected.
    let listed: Vec<OffsiteFile> =
        serde_json::from_str(&stdout(stage.request(json!({"list_offsite": []})))).unwrap();
    let targets = Vec::from_iter(listed.iter().map(|file| file.target.as_deref().unwrap()));
    assert_eq!(
        targets,
        ["app", "app", "app", "app", "volume:a", "volume:a"]
    );
    assert_eq!(listed[4].name, first);
    let notes = restores(&stage, offsite_file(&listed[1].name), "two");
    assert_has(notes.clone(), "there are newer snapshots");
    assert_has(notes, "the repository host has the newer");
    assert_fails(
        stage.request(offsite_file("../x")),
        "hive backup list --offsite",
    );
}

#[test]
#[ignore = "suite repository"]
fn a_backup_after_a_crash_has_what_the_volume_has() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    let unmodified = || {
        host.sh(BACKUP);
        host.sh("restic --no-cache --insecure-no-password -r /home/admin/backup/volumes/a snapshots --json latest | grep -oP 'files_unmodified\":\\K.'")
    };
    set_rows(&stage, "AAAA");
    assert_eq!([unmodified(), unmodified()], ["0", "1"]);
    // fdatasync does not write the timestamps.
    worker.sh("top=/var/lib/hive/volumes/a; stamps() { stat -c '%y %z' $top/data/rows; }; before=$(stamps)
        printf BBBB | dd of=$top/data/rows conv=notrunc,fdatasync; xfs_io -x -c shutdown $top
        umount $top; mount /dev/shm/a $top; grep BBBB $top/data/rows; test \"$(stamps)\" = \"$before\"");
    assert_eq!([unmodified(), unmodified()], ["0", "1"]);
    restores(&stage, latest(), "BBBB");
}

#[test]
#[ignore = "suite repository"]
fn the_backups_of_release_0_4_0_restore() {
    let Some(stage) = start(&["a"]) else { return };
    let host = &stage.repository;
    start_app(&stage);
    std::fs::write(host.path("/var/released"), RELEASED).unwrap();
    host.sh("tar -C /var -xf /var/released offsite");
    restores(&stage, everything(), "released");
    restores(&stage, json!({"plan_offsite": [["app"], null]}), "released");
    host.sh("rm -r /home/admin/backup; tar -C /home/admin -xf /var/released backup");
    restores(&stage, json!({"plan_restore": {"targets": []}}), "released");
    restores(&stage, latest(), "released");
    stdout(stage.request(json!("accept_offsite")));
    assert!(!host.sh(BACKUP).contains("warning"));
    assert_eq!(files(&stage, "a").len(), 2);
    stdout(restore(&stage, latest()));
}
