//! Directories that pass for mirrored volumes, since namespaces have no DRBD. They have no snapshots.

use serde_json::{Value, json};

use crate::stage::{Stage, write};

/// Writes the swarm's record of a volume whose only replica is on the worker, in the pool `shm/pool`.
pub fn declare(stage: &Stage, name: &str, bytes: u64) {
    let identity = json!({"version": 1, "name": name, "birthmark": "0000000000000001", "id": 1, "file_system": "xfs",
        "group": "shm", "pool": "pool", "module": "drbd84", "peers": 1, "secret": "hive.volume-secret"});
    let state = json!({"turn": 1, "size": bytes, "on_no_quorum": "io-error", "birth": "formatted",
        "hosts": {stage.worker.seed.short_name(): {"node_id": 0, "kind": "copy"}}, "lease": {"holder": null, "current": [], "epoch": 0}});
    stage.manager.sh(&format!(
        "docker config rm hive.volume.{name} 2>&1 || true
        echo '{identity}' | docker config create -l hive.volume.version=1 -l 'hive.volume.state={state}' hive.volume.{name} -"
    ));
}

/// Serves `/var/volumes/NAME` on the worker, and reports each as a volume of `bytes`.
pub fn start(stage: &Stage, names: &[&str], bytes: u64) {
    let host = &stage.worker;
    let path = host.path("/run/hive/status.json");
    let mut status: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    status["volumes"] = json!({"version": 1});
    for name in names {
        declare(stage, name, bytes);
        host.sh(&format!("mkdir -p /var/volumes/{name} /run/docker/plugins"));
        status["volumes"]["volumes"][name] = json!({
            "turn": 1, "birthmark": "b", "size": bytes, "minor": 1, "file_system": "xfs", "part": "copy", "settled": true,
            "resource": {"primary": true, "disk": "UpToDate", "suspended": false, "quorum": true, "peers": {}},
        });
    }
    write(&path, &format!("{status}\n"));
    write(
        &host.path("/run/driver.py"),
        include_str!("mock_volumes.py"),
    );
    host.sh("setsid python3 /run/driver.py </dev/null >/run/driver.log 2>&1 &");
    host.wait_until("test -S /run/docker/plugins/drbd.sock");
    for name in names {
        host.sh(&format!("docker volume create --driver drbd {name}"));
    }
}
