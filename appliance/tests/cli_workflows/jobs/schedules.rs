//! Failures, timeouts, overlaps and outages of scheduled jobs, and their alerts.

use std::fs;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use crate::team::desk::{Team, assert_has};

/// `PAST` is five minutes ago in Tokyo.
const SERVICES: &str = "
services:
  web:
    image: IMAGE:1
    volumes: [SHARED]
    jobs:
      slow: {schedule: '* * * * *', command: [sh, -c, 'cd /shared; echo $HIVE_JOB_RUN >>slow; until [ -e go ]; do sleep 1; done']}
      stuck: {schedule: PAST, timezone: Asia/Tokyo, catch_up: 1h, timeout: 10s, command: [sh, -c, sleep 1h]}
      late: {schedule: PAST, timezone: Asia/Tokyo, catch_up: 1h, command: [sh, -c, 'echo $HIVE_JOB_RUN; test -e /shared/fixed']}
      strict: {schedule: PAST, timezone: Asia/Tokyo, catch_up: 1m, command: [sh, -c, 'echo >/shared/strict; sleep 1h']}
";
const RECEIVER: &str = r#"
from http.server import *
class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        with open("shared/alerts", "ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(200)
        self.end_headers()
HTTPServer(("", 8080), Handler).serve_forever()
"#;

fn wait_for_alert(team: &Team, status: &str, alert: &str, job: &str) {
    team.stage.wait_until(
        1,
        &format!("sleep 1; grep {status} shared/alerts | grep {alert} | grep web/{job}"),
    );
}

#[test]
#[ignore = "suite jobs"]
fn each_rule_of_a_schedule_holds_and_raises_its_alert() {
    let past = Timestamp::now() - SignedDuration::from_mins(5);
    let cron = past
        .in_tz("Asia/Tokyo")
        .unwrap()
        .strftime("%-M %-H * * *")
        .to_string();
    let Some(team) = super::start("number_of_managers: 1", &SERVICES.replace("PAST", &cron)) else {
        return;
    };
    fs::write(team.stage.path("receiver.py"), RECEIVER).unwrap();
    team.stage
        .sh(1, "setsid python3 receiver.py </dev/null >/dev/null 2>&1 &");
    team.ok("alice", "echo \"hive_alerts: {webhook: 'http://p-hive1.test:8080/', delay_seconds: 12}\" >inventory/group_vars/all.yml");

    team.without_subcommand(0, "jobs", || {
        team.fails(
            "alice",
            "hive apply --yes",
            "which the image of p-hive0 cannot run",
        );
    });
    assert_eq!(team.stage.sh(0, "docker service ls -q"), "");
    team.ok("alice", "hive apply --yes");

    // The state that an outage of a quarter of an hour leaves.
    team.stage.sh(0, "systemctl stop hived");
    let state = json!({"schedule": format!("{cron} Asia/Tokyo"), "position": past - SignedDuration::from_mins(10)});
    for job in ["stuck", "late", "strict"] {
        team.set_state(&format!("web_{job}"), &state);
    }
    assert_has(
        &team.ok("alice", "hive job ls"),
        &["job strict of web missed its run"],
    );
    team.stage.sh(0, "systemctl start hived");
    team.job("late", |job| job["runs"][0]["status"] == 1);
    assert_has(
        &team.ok("alice", "hive job logs web late"),
        &[&past.strftime("%FT%R:00Z").to_string()],
    );
    team.job("stuck", |job| job["runs"][0]["outcome"] == "timed_out");
    for host in 0..2 {
        team.stage
            .wait_until(host, "test -z \"$(docker ps -qf name=stuck)\"");
    }
    assert_eq!(
        team.job("strict", |job| job["missed"]["cause"] == "outage")["runs"],
        json!([])
    );
    wait_for_alert(&team, "firing", "HiveJobMissed", "strict");
    wait_for_alert(&team, "firing", "HiveJobFailed", "late");
    team.shared("touch fixed");
    team.ok("alice", "hive job run web late");
    team.interrupt("alice", "hive job run web strict", "strict", 1);
    team.job("strict", |job| job["runs"][0]["outcome"] == "cancelled");
    wait_for_alert(&team, "resolved", "HiveJobFailed", "late");

    team.set_state("web_stuck", &json!("damaged"));
    let remedy = "hive docker service rm hive-job-web_stuck";
    assert_has(&team.ok("alice", "hive job ls"), &[remedy]);
    team.ok("alice", remedy);
    team.stage
        .wait_until(0, "docker service inspect hive-job-web_stuck");

    let skipped =
        team.job("slow", |job| job["missed"]["cause"] == "overlap")["missed"]["due"].clone();
    let status = team.run("alice", "hive status; hive rebalance --plan").1
        + &team.stage.sh(0, "hived repository metrics | grep replicas");
    assert!(!status.contains("hive-job"), "{status}");
    assert_eq!(team.lines("slow", 1).len(), 1);
    team.shared("touch go");
    team.job("slow", |job| {
        job["runs"][0]["outcome"] == "succeeded" && job["missed"]["cause"] == "overlap"
    });
    team.ok(
        "alice",
        "sed -i '/jobs:/,$d' inventory/services.yml; hive apply --yes",
    );
    assert!(team.lines("slow", 1).iter().all(|run| skipped != *run));
    assert_eq!(
        team.stage.sh(0, "docker service ls --format '{{.Name}}'"),
        "web"
    );
}
