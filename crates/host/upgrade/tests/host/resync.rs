//! The rollout's loop on a fast clock, with a scripted agent whose host cannot be spared.

use std::process::Command;
use std::time::{Duration, Instant};

use hive_system::Program;
use hive_upgrade::client::{Fleet, Remote};
use hive_upgrade::protocol::HostState;
use hive_upgrade::rollout::{Goal, Target};
use hive_upgrade::services::Replicas;
use serde_json::{from_value, json};

const MINUTE: u64 = 60;
/// Responds with the swarm `$1` and the state `$2`, in which the out-of-sync bytes fall for `$3` seconds.
const AGENT: &str = r#"echo '{"Ok":null}'
while read -r request; do
    case $request in
    *Swarm*) echo "$1" ;;
    *) echo "${2/999999/$((999999 - (SECONDS < $3 ? SECONDS : $3)))}" ;;
    esac
done"#;

/// The minutes until the rollout stops, if the resync advances for `minutes` and a service has `running` of one task.
fn minutes_waited(minutes: u64, running: usize) -> u64 {
    let node = json!({
        "id": "a", "version": 1, "host": "a", "availability": "active", "is_up": true, "is_manager": true,
        "is_leader": true, "is_changing_role": false, "running_tasks": 0, "starting_tasks": 0,
    });
    let web = Replicas {
        desired: 1,
        running,
        ..Replicas::default()
    };
    let swarm = json!({"Ok": {"nodes": [node], "services": {"web": web}}});
    let peer = json!({"connection": "SyncTarget", "primary": true, "disk": "UpToDate", "out_of_sync": 999_999});
    let volume = json!({
        "turn": 1, "birthmark": "", "size": 1, "minor": 1, "file_system": "xfs", "part": "copy", "settled": true,
        "resource": {"primary": false, "disk": "Inconsistent", "suspended": false, "quorum": true, "peers": {"b": peer}},
    });
    let status = json!({
        "version": 2, "host": "a", "ready": true, "waiting_for": [], "root_verified": true, "docker": "26",
        "volumes": {"version": 1, "volumes": {"db": volume}},
    });
    let state = HostState {
        is_member: true,
        status: from_value(status).unwrap(),
        ..HostState::default()
    };
    let arguments = [swarm, json!({"Ok": state}), json!(minutes * MINUTE)];
    let agent = Program::new("bash")
        .args(["-c", AGENT, "agent"])
        .args(arguments.map(|value| value.to_string()));
    let target = Target {
        boot_id: String::new(),
        image: None,
    };
    let goal = Goal {
        targets: [("a".into(), target)].into(),
        replicas: [("web".into(), 1)].into(),
        ..Goal::default()
    };
    let mut fleet = Fleet::connect([("a".into(), Remote::new(agent))].into());
    let start = Instant::now();
    let result = fleet.roll(&goal, Duration::from_secs(10 * MINUTE), &|_| ());
    let error = result.unwrap_err().to_string();
    assert!(error.contains("a cannot be spared: volume db"), "{error}");
    (start.elapsed().as_secs() + MINUTE / 2) / MINUTE
}

#[test]
#[ignore = "suite resync"]
fn a_blocked_rollout_waits_while_a_resync_advances() {
    if std::env::var_os("FAKETIME").is_none() {
        let mut again = Command::new("faketime");
        again
            .args(["-f", "+0 x50"])
            .arg(std::env::current_exe().unwrap());
        assert!(
            again
                .args(["--ignored", "resync::"])
                .status()
                .unwrap()
                .success()
        );
        return;
    }
    assert_eq!(minutes_waited(12, 1), 17);
    assert_eq!(minutes_waited(0, 1), 5, "a stalled resync");
    assert_eq!(minutes_waited(12, 0), 5, "a service that is down");
}
