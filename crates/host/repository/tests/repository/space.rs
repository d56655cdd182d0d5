//! Restores that do not fit into their volume or its thin pool, and the ways out of one that failed.

use serde_json::{Value, json};

use crate::mock_volumes;
use crate::stage::{Stage, assert_fails, stdout, write};
use crate::volumes::{BACKUP, assert_has, content, files, fill, latest, restore, start, status};

/// Whole, partial and tiny clones, of more than the volume's size in all.
const CLONES: &str = "cd /var/volumes/a; head -c 90000001 /dev/urandom >file; mkdir dir
    for n in 1 2 3 4; do cp --reflink=always file dir/clone$n; done; ln dir/clone1 link; echo more >>dir/clone2
    for n in $(seq 40); do echo x | dd of=dir/clone3 bs=1M seek=$n conv=notrunc 2>/dev/null; done
    truncate -s 5000 dir/clone4; echo tiny >small; cp --reflink=always small dir/small; cp --reflink=always file last; chown 7:7 last; chmod 4555 last
    setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 file last";

fn edit_report(stage: &Stage, change: impl FnOnce(&mut Value)) {
    let path = stage.worker.path("/run/hive/status.json");
    let mut status: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    change(&mut status["volumes"]);
    write(&path, &format!("{status}\n"));
}

fn undo() -> Value {
    json!({"plan_undo": ["volume:a"]})
}

#[test]
#[ignore = "suite repository"]
fn a_restore_that_cannot_fit_changes_nothing_and_an_undo_keeps_clones() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    stage.service("app", "--mount src=a,dst=/data box sleep 1d");
    // Holes and hard links need no space.
    fill(&stage, "a/linked", 30);
    worker.sh("cd /var/volumes/a; for n in $(seq 12); do ln linked link$n; done; truncate -s 500M sparse; echo end >>sparse");
    let fitting = content(&stage, "a");
    host.sh(BACKUP);
    worker.sh(&format!("rm /var/volumes/a/*; {CLONES}"));
    let (cloned, task) = (content(&stage, "a"), worker.sh("docker ps -q"));
    host.sh(BACKUP);
    let refusal = restore(&stage, latest());
    assert_fails(refusal.clone(), "nothing was restored");
    assert_fails(refusal, "raise its `size`");
    assert_eq!(
        (content(&stage, "a"), worker.sh("docker ps -q")),
        (cloned.clone(), task)
    );

    let first = json!({"plan_restore": {"targets": [], "file": files(&stage, "a")[0].name}});
    stdout(restore(&stage, first));
    assert_eq!(content(&stage, "a"), fitting);
    stdout(restore(&stage, undo()));
    assert_eq!(content(&stage, "a"), cloned);

    // The record is ahead of the file system, so the check passes and the write fails.
    mock_volumes::declare(&stage, "a", 800 << 20);
    worker.sh("rm -r /var/volumes/a/dir");
    let damaged = content(&stage, "a");
    assert_fails(restore(&stage, latest()), "hive build-volumes");
    assert_has(status(&stage), "it does not fit");
    stdout(restore(&stage, undo()));
    assert_eq!(content(&stage, "a"), damaged);

    assert_fails(restore(&stage, latest()), "hive build-volumes");
    worker.sh("truncate -s 800M /dev/shm/images/a; losetup --set-capacity /dev/shm/a; xfs_growfs /var/lib/hive/volumes/a");
    stdout(restore(&stage, latest()));
    assert_eq!(content(&stage, "a"), cloned);
}

#[test]
#[ignore = "suite repository"]
fn the_data_of_an_aborted_restore_becomes_the_latest_only_when_accepted() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    stage.service("app", "--mount src=a,dst=/data box sleep 1d");
    stage.configure(
        json!({"scripts": {"app": [{"name": "list", "ext": "txt", "backup_command": "ls /data"}]}}),
    );
    fill(&stage, "a/file", 1);
    host.sh(BACKUP);
    let abort = || {
        worker.sh("mount --bind /bin/false /usr/bin/find");
        assert_fails(restore(&stage, latest()), "is unfinished");
        worker.sh("umount /usr/bin/find");
        stdout(stage.request(json!({"abort_restore": []})));
        host.wait_until("dexec app true");
        assert_eq!(
            host.sh(BACKUP).matches("an aborted restore left").count(),
            2
        );
        assert!(!files(&stage, "a").pop().unwrap().latest);
        assert_has(status(&stage), "`hive backup accept -l volume:a`");
    };
    let is_normal_again = || {
        assert!(!host.sh(BACKUP).contains("warning"));
        assert!(files(&stage, "a").pop().unwrap().latest);
    };
    abort();
    stdout(restore(&stage, latest()));
    is_normal_again();
    abort();
    stdout(stage.request(json!({"accept": ["volume:a"]})));
    is_normal_again();
}

#[test]
#[ignore = "suite repository"]
fn an_undo_snapshot_is_limited_by_the_pool_of_its_own_volume() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    let report = |seed: u32, own: u32| {
        let pool = |group: &str, used| json!({"group": group, "pool": "pool", "bytes": 100 << 20, "used": used, "notes_used": 1});
        let path = format!(
            "/run/hive/{}",
            hive_volumes::health::findings::POOLS_FILE_NAME
        );
        write(&worker.path(&path), &json!([pool("shm", own)]).to_string());
        edit_report(&stage, |volumes| volumes["pool"] = pool("seed", seed));
    };
    fill(&stage, "a/file", 20);
    host.sh(BACKUP);
    report(100, 8000);
    assert_fails(
        restore(&stage, latest()),
        "thin pool shm/pool on h2.test has 9 MiB to spare",
    );
    report(9900, 100);
    stdout(restore(&stage, latest()));
    stdout(restore(&stage, undo()));
    worker.sh("test -e /dev/shm/images/a+snap.hive-undo");
    report(100, 9600);
    worker.wait_until("! test -e /dev/shm/images/a+snap.hive-undo");
}
