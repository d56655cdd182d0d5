//! History across pauses, jumps of the clock and a shortage of space.

use serde_json::json;

use crate::stage::{stdout, write};
use crate::volumes::{BACKUP, OFFSITE, assert_has, files, fill, policy, restore, start, status};

const RESTIC_WITH_TIME: &str = r#"#!/bin/bash
PATH=${PATH#*:}
[ "$2" != backup ] || set -- "$1" "$2" --time "$(date '+%F %T')" "${@:3}"
exec restic "$@"
"#;
const FAKETIME: &str = "DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 faketime -f";

#[test]
#[ignore = "suite repository"]
fn history_survives_a_pause_and_a_wrong_clock() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    stage.configure(
        json!({"restic": {"repository": "/var/offsite", "password": "p", "keep_daily": 1}}),
    );
    // restic ignores the shifted clock, so its snapshot gets the time as an option.
    write(&host.path("/var/shim/restic"), RESTIC_WITH_TIME);
    host.sh("chmod +x /var/shim/restic");
    let back_up = |days: i32| {
        worker.sh(&format!("echo day {days:+04} >/var/volumes/a/rows"));
        host.sh(&format!(
            "PATH=/var/shim:$PATH {FAKETIME} {days:+}d hived repository backup"
        ));
    };
    let rows = |request| {
        worker.sh("rm /var/volumes/a/rows");
        stdout(restore(&stage, request));
        worker.sh("cat /var/volumes/a/rows")
    };
    [0, 1, 2, 12].into_iter().for_each(back_up);
    assert_eq!(files(&stage, "a").len(), 4);
    // The clock is a year ahead for one run, and is then corrected.
    [400, 13, 14].into_iter().for_each(back_up);
    assert_eq!(rows(json!({"plan_offsite": [[], null]})), "day +014");
    assert_eq!(
        host.sh(&format!(
            "{OFFSITE} snapshots --json --tag hive | grep -o era=."
        )),
        "era=1"
    );
    let kept = files(&stage, "a");
    assert!(
        kept.len() == 4 && kept[3].latest && kept[1].name > kept[3].name,
        "{kept:?}"
    );
    assert_eq!(
        rows(json!({"plan_restore": {"targets": [], "file": kept[0].name}})),
        "day +012"
    );
}

#[test]
#[ignore = "suite repository"]
fn space_comes_from_the_registry_first_and_a_shorter_history_is_reported() {
    let Some(stage) = start(&["a"]) else { return };
    let host = &stage.repository;
    let set_budget = |megabytes: u32| policy(&stage, json!({"max_megabytes": megabytes}));
    let archives = || host.sh("ls /home/admin/backup/backup-hive-registry-2*.gz | wc -l");
    set_budget(100);
    fill(&stage, "a/large", 50);
    host.sh("mkdir -p /var/lib/docker-registry; head -c 2M /dev/urandom >/var/lib/docker-registry/layer");
    for _ in 0..4 {
        fill(&stage, "a/small", 1);
        host.sh(BACKUP);
    }
    assert!(!status(&stage).contains("cut short"));

    // The volume's backups take 54 MiB, and the registry's four archives 8.
    set_budget(61);
    host.sh(
        "head -c 2M /dev/urandom >>/var/lib/docker-registry/layer; hive-backup.sh -l hive-registry",
    );
    assert_eq!((files(&stage, "a").len(), archives().as_str()), (4, "2"));
    assert_has(
        status(&stage),
        "backup hive-registry: its retention was cut short: making space removed 3 of",
    );
    host.sh("head -c 1M /dev/urandom >>/var/lib/docker-registry/layer");
    assert_has(
        host.sh("! hive-backup.sh -l hive-registry 2>&1"),
        "no space left",
    );
    assert_eq!(files(&stage, "a").len(), 4);

    // Each old backup has 1 MiB of its own, which is less than restic leaves unused by default.
    set_budget(58);
    let run = host.sh("hive-backup.sh -l volume:a 2>&1");
    assert_eq!(
        (files(&stage, "a").len(), archives().as_str()),
        (4, "1"),
        "{run}"
    );
    assert_has(status(&stage), "`hive backup accept -l volume:a`");
    host.sh(
        r#"hived repository metrics | grep -Fx 'hive_backup_retention_cut{backup="volume@a"} 1'"#,
    );
    stdout(stage.request(json!({"accept": ["volume:a"]})));
    assert!(!status(&stage).contains("volume@a: its retention"));

    // The report also ends once the removed files would have expired.
    stage.configure(json!({"registry_keep_days": 0}));
    set_budget(100);
    host.sh(&format!(
        "{FAKETIME} +1d hived repository backup -l hive-registry"
    ));
    assert!(!status(&stage).contains("cut short"), "{}", status(&stage));
}
