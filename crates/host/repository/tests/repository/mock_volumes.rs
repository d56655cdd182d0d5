//! Directories that pass for mirrored volumes, since namespaces have no DRBD. They have no snapshots.

use serde_json::{Value, json};

use crate::stage::{Host, write};

/// Serves `/var/volumes/NAME` on `host`, and reports each as a volume of `bytes`.
pub fn start(host: &Host, names: &[&str], bytes: u64) {
    let path = host.path("/run/hive/status.json");
    let mut status: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    status["volumes"] = json!({"version": 1});
    for name in names {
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
