//! `cargo xtask bench backup`.

#![allow(clippy::unwrap_used)]

#[allow(dead_code, reason = "shared with the other test program")]
#[path = "repository/stage.rs"]
mod stage;

use serde_json::json;

use crate::stage::{Stage, available};

#[test]
#[ignore = "suite bench"]
fn two_gigabytes_beside_docker_exec_tar() {
    if !available(&["time"]) {
        return;
    }
    let stage = Stage::start();
    // One tenth is random and the rest is zeros. Holes would favor hive, which skips them.
    stage.worker.sh("mkdir /var/data; for n in $(seq 100); do head -c 2000000 /dev/urandom >/var/data/$n; done; for file in /var/data/*; do head -c 18000000 /dev/zero >>$file; done");
    stage.service("app", "--mount type=bind,src=/usr,dst=/usr,ro --mount type=bind,src=/var/data,dst=/data box sleep 1d");
    stage.worker.sh("cat /var/data/* >/dev/null");
    println!(
        "{:<44} wall, client CPU (user + system), peak memory of the largest process",
        "2 GB"
    );
    let timed = |command: &str| {
        format!(
            "env time -o /run/time -f '%e s, %U + %S s, %M KiB' sh -c '{command}'; cat /run/time"
        )
    };
    for (flags, key, value) in [
        ("-czf", "directory", "/data"),
        ("-cf", "backup_command", "tar -cf - -C /data ."),
    ] {
        let baseline = timed(&format!(
            "docker exec $(docker ps -q) sh -c \"tar {flags} - -C /data .\" >/var/baseline && sync /var/baseline"
        ));
        println!(
            "{:<44} {}",
            format!("docker exec tar {flags}, on the same host"),
            stage.worker.sh(&format!("{baseline}; rm /var/baseline"))
        );
        stage.configure(json!({"scripts": {"app": [{"name": "data", "ext": "tar", key: value}]}}));
        println!(
            "{:<44} {}",
            format!("hive-backup.sh, {key}, over TLS"),
            stage.repository.sh(&timed("hive-backup.sh"))
        );
    }
    let agent = "grep VmHWM /proc/$(ss -Hltnp sport = :10053 | grep -oP 'pid=\\K[0-9]+')/status";
    println!(
        "{:<44} {}",
        "hive-agent on the service's host",
        stage.worker.sh(agent)
    );
}
