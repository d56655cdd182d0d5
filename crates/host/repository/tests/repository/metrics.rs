//! The Prometheus endpoint.

use serde_json::{Value, json};

use crate::stage::{Host, Stage, available, write};

/// Adds a degraded volume and a virtual IP to a host's status, since namespaces have no DRBD.
pub fn report_degraded_volume(host: &Host) {
    let path = host.path("/run/hive/status.json");
    let mut status: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    let peer =
        json!({"connection": "Trying", "primary": false, "disk": "DUnknown", "out_of_sync": 4096});
    status["volumes"] = json!({
        "version": 1,
        "pool": {"group": "g", "pool": "p", "bytes": 1000, "used": 9500, "notes_used": 100},
        "volumes": {"data": {
            "turn": 1, "birthmark": "b", "size": 100, "minor": 1, "file_system": "xfs", "part": "copy", "settled": true,
            "resource": {"primary": true, "disk": "UpToDate", "suspended": false, "quorum": true, "peers": {"p-hive1": peer}},
            "mounted": {"bytes": 100, "used": 25},
        }},
    });
    status["follow"] = json!({"version": 1, "marks": [], "complaints": [], "addresses": [{"address": "192.0.2.9", "service": "app", "state": "held"}]});
    write(&path, &format!("{status}\n"));
}

#[test]
#[ignore = "suite repository"]
fn metrics_pass_promtool_and_show_a_lost_manager() {
    if !available(&["promtool"]) {
        return;
    }
    let stage = Stage::start();
    let host = &stage.repository;
    stage.service("app", "box sleep 1d");
    stage.configure(json!({"scripts": {"app": [{"name": "a\"b", "ext": "txt", "backup_command": "date"}]}, "logs": {"alerts": {"app": {"monitor": ["x"]}}}}));
    host.sh("hive-backup.sh");
    crate::stage::stdout(stage.request(json!({"configure_policy": {"all_volumes": false}})));
    report_degraded_volume(&stage.manager);
    let boot = json!({"version": 2, "disk": "", "slot": "", "first_boot": false, "notices": [],
        "image": {"version": 1, "site": "", "stage": "", "image_version": "old", "kernel": "", "root_hash": "", "drbd": ""}});
    stage.manager.sh(&format!(
        "sed -i 's/^{{/{{\"boot\":{boot},/' /run/hive/status.json"
    ));
    let trial = json!({"image": {"version": "new", "timeout": 9, "is_rollback": false}, "boot_id": "earlier", "must_rejoin": true});
    write(
        &stage.manager.path("/var/lib/hive/upgrade/trial.json"),
        &trial.to_string(),
    );
    let expect = |lines: &[&str]| {
        for line in lines {
            host.wait_until(&format!(
                "curl -fsS h3.test:10054/metrics >/run/metrics; grep -Fx '{line}' /run/metrics"
            ));
        }
        host.sh("promtool check metrics </run/metrics");
    };
    expect(&[
        "hive_swarm_quorum 1",
        "hive_swarm_quorum_at_risk 0",
        r#"hive_smart_healthy{host="h3",device="/dev/sdz"} 0"#,
        r#"hive_upgrade_rolled_back{host="h1"} 1"#,
        r#"hive_service_running_replicas{service="app"} 1"#,
        r#"hive_drbd_healthy{volume="data",host="h1"} 0"#,
        r#"hive_pool_data_used_ratio{host="h1"} 0.95"#,
        r#"hive_virtual_ip_holders{address="192.0.2.9"} 1"#,
        r#"hive_backup_failed{backup="a\"b"} 0"#,
    ]);
    host.sh("grep -c ^hive_certificate_expiry_seconds /run/metrics | grep -x 8");
    stage.switch.ip(&["link", "set", "h1", "down"]);
    expect(&["hive_swarm_quorum 0", r#"hive_host_up{host="h1"} 0"#]);
    host.sh("hive-backup.sh");
}
