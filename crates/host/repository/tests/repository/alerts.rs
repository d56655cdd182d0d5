//! Alerts, received on the worker. The hosts' network has no route out.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use hive_repository::alerts::prometheus_rules;
use hive_repository::backup::notices;
use hive_testkit::wait;
use serde_json::{Value, json};

use crate::stage::{Host, Stage, assert_fails, available, stdout, write};

pub fn start_receiver(host: &Host) {
    write(&host.path("/run/receiver.py"), include_str!("receiver.py"));
    host.sh("setsid python3 /run/receiver.py </dev/null >/run/receiver.log 2>&1 &");
    host.wait_until("ss -Hltn sport = :8080 | grep .");
}

pub fn received(host: &Host, path: &str) -> Vec<Value> {
    let text = std::fs::read_to_string(host.path("/run/received")).unwrap();
    let records = text.lines().flat_map(serde_json::from_str::<Value>);
    records.filter(|record| record["path"] == path).collect()
}

#[test]
#[ignore = "suite repository"]
fn each_problem_causes_one_alert_and_one_resolution() {
    if !available(&["python3"]) {
        return;
    }
    let stage = Stage::start();
    let (manager, receiver) = (&stage.manager, &stage.worker);
    if manager
        .sh("df --output=pcent /var | tr -dc 0-9")
        .parse::<u8>()
        .unwrap()
        > 75
    {
        return hive_testkit::skip("/tmp is so full that it would raise alerts");
    }
    start_receiver(receiver);
    stage.service("app", "box sleep 1d");
    let configure = |settings: Value| {
        for host in [manager, &stage.repository] {
            stdout(host.request(json!({ "configure_alerts": settings })));
        }
    };
    configure(json!({
        "webhook": "http://h2.test:8080/hook", "heartbeat": "http://h2.test:8080/beat", "delay_seconds": 3,
        "mail": {"server": "smtp://h2.test:2525", "from": "hive@test", "to": ["a@test", "b@test"]},
    }));
    let alerts = || {
        let describe = |record: Value| {
            let body: Value = serde_json::from_str(record["body"].as_str().unwrap()).unwrap();
            let fields = ["status", "alert", "subject"].map(|key| body[key].as_str().unwrap());
            fields.join(" ").trim().to_owned()
        };
        Vec::from_iter(received(receiver, "/hook").into_iter().map(describe))
    };
    let (mut seen, mut mails) = (0, 0);
    let mut expect = |new: &[&str]| {
        wait(new[0], || {
            (alerts().len() >= seen + new.len()).then_some(())
        });
        // Several more polls must add nothing.
        std::thread::sleep(Duration::from_secs(8));
        let mut arrived = alerts().split_off(seen);
        arrived.sort();
        assert_eq!(arrived, new);
        seen += new.len();
        // One mail for each recipient, however many problems it covers.
        mails += 2;
        assert_eq!(received(receiver, "mail").len(), mails);
    };
    let link = |host: &str, state: &str| stage.switch.ip(&["link", "set", host, state]);

    expect(&["firing HiveSmartFailure h3"]);
    // The disk's alert stays open while its host cannot be asked.
    link("h3", "down");
    expect(&["firing HiveHostDown h3"]);
    link("h3", "up");
    expect(&["resolved HiveHostDown h3"]);

    manager.sh("docker service update -d --constraint-add node.id==none app");
    expect(&["firing HiveServiceShort app"]);
    let beats = received(receiver, "/beat").len();
    // The repository host takes over, and hands back, without repeating anything.
    link("h1", "down");
    expect(&["firing HiveHostDown h1", "firing HiveQuorumLost"]);
    link("h1", "up");
    expect(&["resolved HiveHostDown h1", "resolved HiveQuorumLost"]);

    // A webhook that fails is retried, and does not repeat the mail.
    receiver.sh("touch /run/refuse");
    manager.sh("docker service update -d --constraint-rm node.id==none app");
    wait("the notice", || {
        notices(&manager.path("/"))
            .concat()
            .contains("status 503")
            .then_some(())
    });
    receiver.sh("rm /run/refuse");
    expect(&["resolved HiveServiceShort app"]);
    assert_eq!(received(receiver, "/beat").len(), beats);
    write(
        &stage.repository.path("/run/hive/smart.json"),
        r#"{"/dev/sdz": true}"#,
    );
    expect(&["resolved HiveSmartFailure h3"]);
    wait("a heartbeat", || {
        (received(receiver, "/beat").len() > beats).then_some(())
    });
    let mail = &received(receiver, "mail")[3];
    assert_eq!(
        mail["body"],
        "[PROBLEM] test private: HiveHostDown: host h3 is down"
    );
    assert_eq!(
        mail["envelope"],
        json!(["MAIL FROM:<hive@test>", "RCPT TO:<b@test>"])
    );

    let text = "[TEST] test private: alerts from h1.test arrive";
    for (format, body) in [
        ("slack", json!({ "text": text }).to_string()),
        ("ntfy", text.into()),
    ] {
        let url = format!("http://h2.test:8080/{format}");
        configure(
            json!({"webhook": url, "format": format, "headers": {"Authorization": "Bearer \"a\\b"}}),
        );
        stdout(manager.request(json!("test_alerts")));
        let request = &received(receiver, &format!("/{format}"))[0];
        assert_eq!(request["body"], body);
        assert_eq!(request["headers"]["Authorization"], "Bearer \"a\\b");
    }
    assert!(notices(&manager.path("/")).is_empty());
    // A password is never sent without TLS.
    configure(
        json!({"mail": {"server": "smtp://h2.test:2525", "from": "a@b", "to": ["c@d"], "user": "u", "password": "p"}}),
    );
    assert_fails(manager.request(json!("test_alerts")), "STARTTLS");
}

#[test]
#[ignore = "suite repository"]
fn a_service_raises_no_alert_while_it_first_starts() {
    if !available(&[]) {
        return;
    }
    let stage = Stage::start();
    let manager = &stage.manager;
    let is_short = || stdout(manager.request(json!({"alerts": null}))).contains("HiveServiceShort");
    stage.service("first", "box sleep 1d");
    manager.sh("docker service create -d --name slow --constraint node.labels.late==1 --restart-condition none box sleep 1d");
    let metrics = || manager.sh("hived repository metrics");
    assert!(metrics().contains("hive_service_missing_replicas{service=\"slow\"} 1"));
    assert!(metrics().contains("hive_service_image_outdated{service=\"first\"} 0"));
    assert!(!is_short());
    // A task that ends is a fault, however new its service is.
    manager.sh("docker service update -d --constraint-add node.id==none first");
    wait("the alert", || is_short().then_some(()));
}

#[test]
fn the_runbook_has_one_section_for_each_alert() {
    let runbook = include_str!("../../../../../docs/guide/recover/alerts.md");
    let sections = runbook.lines().filter_map(|line| line.strip_prefix("### "));
    let rules = prometheus_rules();
    let alerts = rules.lines().filter_map(|line| line.split_once("alert: "));
    assert_eq!(
        BTreeSet::from_iter(sections),
        alerts.map(|(_, name)| name).collect()
    );
}

#[test]
#[ignore = "suite repository"]
fn promtool_passes_the_unit_tests_of_the_rules() {
    if let Some(reason) = hive_testkit::missing(&["promtool"]) {
        return hive_testkit::skip(reason);
    }
    let (directory, rules) = (tempfile::tempdir().unwrap(), prometheus_rules());
    let tests = include_str!("rules_test.yml");
    for name in rules.lines().filter_map(|line| line.split_once("alert: ")) {
        assert!(
            tests.contains(&format!("alertname: {},", name.1)),
            "{name:?}"
        );
    }
    write(&directory.path().join("hive.yml"), &rules);
    write(&directory.path().join("test.yml"), tests);
    for args in [
        ["check", "rules", "hive.yml"],
        ["test", "rules", "test.yml"],
    ] {
        let mut promtool = Command::new("promtool");
        stdout(
            promtool
                .args(args)
                .current_dir(&directory)
                .output()
                .unwrap(),
        );
    }
}
