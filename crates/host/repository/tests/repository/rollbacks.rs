//! `hive rollback --data` on the repository host, when a volume or its pool is full.

use serde_json::{Value, json};

use crate::stage::{Stage, assert_fails, stdout, write};
use crate::volumes::{assert_has, start, status};

const VERSION: &str = "dexec app sh -c 'echo $VERSION'";

/// Reports the worker's pool of 1 GiB with this usage, in percent.
fn report_pool(stage: &Stage, percent: u32) {
    let path = stage.worker.path("/run/hive/status.json");
    let mut status: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    status["volumes"]["pool"] = json!({"group": "shm", "pool": "pool", "bytes": 1 << 30, "used": percent * 100, "notes_used": 0});
    write(&path, &format!("{status}\n"));
}

fn checkpoint(stage: &Stage, number: u64, cause: Value, volumes: Value) -> Value {
    let spec = stage
        .manager
        .sh("docker service inspect -f '{{json .Spec}}' app");
    let services = json!({"app": serde_json::from_str::<Value>(&spec).unwrap()});
    json!({"version": 1, "number": number, "time": jiff::Timestamp::now().as_second(), "cause": cause, "name": "app",
        "services": services, "volumes": volumes, "updates": {}})
}

#[test]
#[ignore = "suite repository"]
fn an_unfinished_rollback_keeps_its_snapshots_and_its_abort_starts_no_old_code() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    stage.service("app", "-e VERSION=1 --mount src=a,dst=/data box sleep 1d");
    worker.sh("echo old >/var/volumes/a/rows");
    let request =
        json!({"id": "hive-update-1", "volumes": ["a"], "discard": [], "is_preview": false});
    stdout(stage.manager.request(json!({"snapshot": request})));
    let volumes = json!({"a": {"hosts": ["h2.test"], "bytes": 20 << 20}});
    let target = checkpoint(&stage, 1, json!("update"), volumes.clone());
    stage
        .manager
        .sh("docker service update -d --no-resolve-image --env-add VERSION=2 app");
    host.wait_until(&format!("{VERSION} | grep -x 2"));
    worker.sh("echo migrated >/var/volumes/a/rows");
    let rollback = |number, undo: &Value| {
        let before = checkpoint(
            &stage,
            number,
            json!({"rollback": "hive-update-1"}),
            undo.clone(),
        );
        json!({"roll_back": {"target": target, "before": before}})
    };

    // The files are written again while the snapshot keeps their blocks, also without an undo.
    report_pool(&stage, 91);
    assert_fails(stage.request(rollback(2, &volumes)), "or pass --no-undo");
    report_pool(&stage, 94);
    for undo in [&volumes, &json!({})] {
        let refusal = String::from_utf8(stage.request(rollback(2, undo)).stderr).unwrap();
        assert!(
            refusal.contains("free space in it") && !refusal.contains("--no-undo"),
            "{refusal}"
        );
    }

    // The driver cannot mark the volume.
    report_pool(&stage, 1);
    worker.sh("touch /run/volume-is-full");
    assert_fails(stage.request(rollback(2, &volumes)), "No space left");
    assert_has(
        status(&stage),
        "run `hive build-volumes` and resume it with `hive rollback --data app`",
    );
    report_pool(&stage, 96);
    std::thread::sleep(std::time::Duration::from_secs(12));
    assert_eq!(worker.sh("ls /dev/shm/images | grep -c +snap"), "2");
    report_pool(&stage, 1);
    worker.sh("rm /run/volume-is-full");
    stdout(stage.request(json!({"abort_restore": ["volume:a"]})));
    host.wait_until(VERSION);
    assert_eq!(
        host.sh(&format!("{VERSION}; dexec app cat /data/rows")),
        "2\nmigrated"
    );

    stdout(stage.request(rollback(3, &volumes)));
    host.wait_until(VERSION);
    assert_eq!(
        host.sh(&format!("{VERSION}; dexec app cat /data/rows")),
        "1\nold"
    );
    report_pool(&stage, 96);
    worker.wait_until("! ls /dev/shm/images | grep +snap");
}
