//! The sequence of `hive rollback --data`, on real engines. A mock switches the volumes.

use serde_json::{Value, json};

use crate::stage::{Stage, assert_fails, stdout, write};
use crate::volumes::{assert_has, start, status};

const STATE: &str = "dexec app sh -c 'echo $VERSION $(cat /a/rows /b/rows)'";

/// Reports the worker's pool of 1 GiB with this usage, in percent.
fn report_pool(stage: &Stage, percent: u32) {
    let path = stage.worker.path("/run/hive/status.json");
    let mut status: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    status["volumes"]["pool"] = json!({"group": "shm", "pool": "pool", "bytes": 1 << 30, "used": percent * 100, "notes_used": 0});
    write(&path, &format!("{status}\n"));
}

fn checkpoint(stage: &Stage, number: u64, cause: Value) -> Value {
    let spec = stage
        .manager
        .sh("docker service inspect -f '{{json .Spec}}' app");
    let services = json!({"app": serde_json::from_str::<Value>(&spec).unwrap()});
    let snapshots = json!({"hosts": ["h2.test"], "bytes": 20 << 20});
    json!({"version": 1, "number": number, "time": jiff::Timestamp::now().as_second(), "cause": cause, "name": "app",
        "services": services, "volumes": {"a": snapshots, "b": snapshots}, "updates": {}})
}

/// A stage whose service `app` was updated after the returned checkpoint. `reader` shares a volume with it.
fn updated() -> Option<(Stage, Value)> {
    let stage = start(&["a", "b"])?;
    stage.service(
        "app",
        "-e VERSION=1 --mount src=a,dst=/a --mount src=b,dst=/b box sleep 1d",
    );
    stage.service("reader", "--mode global --mount src=b,dst=/b box sleep 1d");
    stage
        .worker
        .sh("echo old | tee /var/volumes/a/rows >/var/volumes/b/rows");
    let request =
        json!({"id": "hive-update-1", "volumes": ["a", "b"], "discard": [], "is_preview": false});
    stdout(stage.manager.request(json!({"snapshot": request})));
    let target = checkpoint(&stage, 1, json!("update"));
    migrate(&stage);
    Some((stage, target))
}

fn migrate(stage: &Stage) {
    stage
        .manager
        .sh("docker service update -d --no-resolve-image --env-add VERSION=2 app");
    stage
        .worker
        .sh("echo new | tee /var/volumes/a/rows >/var/volumes/b/rows");
    require(stage, "2 new new");
}

fn rollback(stage: &Stage, target: &Value, number: u64) -> Value {
    json!({"target": target, "before": checkpoint(stage, number, json!({"rollback": "hive-update-1"}))})
}

#[track_caller]
fn require(stage: &Stage, state: &str) {
    (stage.manager).wait_until(&format!("{STATE} | grep -x '{state}' && dexec reader true"));
    assert_eq!(
        stdout(stage.manager.request(json!({"pending_rollback": null}))),
        "null"
    );
    stage
        .manager
        .sh("! docker service inspect app reader | grep -e paused -e stopped-for");
}

#[test]
#[ignore = "suite repository"]
fn an_unfinished_rollback_keeps_its_snapshots_and_its_abort_starts_no_old_code() {
    let Some((stage, target)) = updated() else {
        return;
    };
    let worker = &stage.worker;
    worker.sh("cd /var/volumes/a; for size in 8M 64K 4K; do while fallocate -l $size $((n += 1)); do :; done; done 2>/dev/null");
    report_pool(&stage, 94);
    worker.sh("touch /run/b.cannot-switch");
    let failed = stage.request(json!({"roll_back": rollback(&stage, &target, 2)}));
    assert_fails(failed.clone(), "the disk has failed");
    assert_fails(failed, "`hive rollback --data app --abort`");
    assert_fails(stage.repository.output("hive-backup.sh"), "is unfinished");
    assert_fails(
        stage.request(json!({"roll_back": rollback(&stage, &target, 3)})),
        "is unfinished",
    );
    report_pool(&stage, 96);
    std::thread::sleep(std::time::Duration::from_secs(12));
    assert_eq!(worker.sh("ls /dev/shm/images | grep -c +snap"), "4");
    report_pool(&stage, 94);
    worker.sh("rm /run/b.cannot-switch");
    stdout(stage.request(json!({"abort_restore": ["volume:a"]})));
    require(&stage, "2 old new");

    stdout(stage.request(json!({"roll_back": rollback(&stage, &target, 3)})));
    require(&stage, "1 old old");
    report_pool(&stage, 96);
    worker.wait_until("! ls /dev/shm/images | grep +snap");
    assert_fails(
        stage.request(json!({"roll_back": rollback(&stage, &target, 4)})),
        "nothing was changed",
    );
    require(&stage, "1 old old");
}

#[test]
#[ignore = "suite repository"]
fn a_manager_resumes_a_rollback_that_was_killed_at_any_step() {
    let Some((stage, target)) = updated() else {
        return;
    };
    let lines = [
        "app: stopping",
        "for an undo",
        "volume a: switching",
        "volume b: switching",
        "app: starting",
    ];
    for (line, number) in lines.into_iter().zip(2..) {
        let request = json!({"roll_back": rollback(&stage, &target, number)});
        write(&stage.repository.path("/run/request"), &request.to_string());
        (stage.repository).kill_after("hived repository request </run/request", line);
        stdout(stage.manager.request(json!({"roll_back": null})));
        require(&stage, "1 old old");
        let undo = format!(
            "mkdir -p /mnt; mount -o ro,nouuid,norecovery /dev/shm/images/a+snap.hive-rollback-{number} /mnt; cat /mnt/data/rows; umount /mnt"
        );
        assert_eq!(stage.worker.sh(&undo), "new", "{line}");
        migrate(&stage);
    }
}

#[test]
#[ignore = "suite repository"]
fn a_rollback_that_release_0_5_0_left_unfinished_is_resumed() {
    let Some((stage, target)) = updated() else {
        return;
    };
    let entry = |name: &str| {
        let step = json!({"target": format!("volume:{name}"), "name": format!("volume@{name}"), "file": "snapshot hive-update-1 of app"});
        json!({"step": step, "options": {"no_undo": true, "make_latest": false}, "progress": "writing", "place": null,
            "services": ["app", "reader"], "volumes": [name], "lacks_space": false})
    };
    let journal = json!({"entries": [entry("a"), entry("b")], "stopped": {"app": {"replicas": 1}, "reader": "global"},
        "undo": {}, "aborted": [], "rollback": rollback(&stage, &target, 2)});
    stage.repository.sh("mkdir -p /var/lib/hive/repository");
    write(
        &stage
            .repository
            .path("/var/lib/hive/repository/restores-v1.json"),
        &journal.to_string(),
    );
    assert_has(status(&stage), "resume it with `hive rollback --data app`");
    stdout(stage.request(json!({"roll_back": null})));
    require(&stage, "1 old old");
    assert!(!status(&stage).contains("unfinished"));
}
