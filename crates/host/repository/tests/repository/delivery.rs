//! The delivery of alerts to servers that refuse recipients, limit rates and require TLS.

use std::fs;

use hive_repository::backup::notices;
use hive_testkit::wait;
use serde_json::{Value, json};

use crate::lone_host::{ADDRESS, LoneHost};
use crate::stage::{assert_fails, stdout, write};

fn start() -> Option<LoneHost> {
    let host = LoneHost::start(&["curl", "python3"])?;
    host.serve(include_str!("receiver.py"), 8080);
    Some(host)
}

fn configure(host: &LoneHost, settings: Value) {
    stdout(host.request(json!({ "configure_extended_alerts": settings })));
}

fn received(host: &LoneHost, path: &str) -> Vec<Value> {
    let text = fs::read_to_string(host.run_path("received")).unwrap();
    let records = text.lines().flat_map(serde_json::from_str::<Value>);
    records.filter(|record| record["path"] == path).collect()
}

fn mail(to: &[&str]) -> Value {
    json!({"server": format!("smtp://{ADDRESS}:2525"), "from": "hive@test", "to": to})
}

#[test]
fn lost_hosts_cause_one_message_despite_bad_recipients_and_a_rate_limit() {
    let Some(host) = start() else { return };
    let mail = mail(&["closed@test", "full@test", "ops@test"]);
    let webhook = format!("http://{ADDRESS}:8080/limited");
    configure(
        &host,
        json!({"webhook": webhook, "format": "slack", "mail": mail, "delay_seconds": 1}),
    );
    host.sh("touch /run/full; exec >agent.log 2>&1; hived agent &");
    let mails = || {
        let recipient = |mail: Value| mail["envelope"][1].as_str().unwrap().to_owned();
        Vec::from_iter(received(&host, "mail").into_iter().map(recipient))
    };
    let wait_for_notice = |text: &str| {
        let all = || notices(&host.path("")).concat();
        wait(text, || all().contains(text).then_some(()));
    };
    wait_for_notice("full@test with status 452");
    assert_eq!(mails(), ["RCPT TO:<ops@test>"]);
    host.sh("rm /run/full");
    host.wait_until("! test -e run/hive/alert-failure");
    assert_eq!(mails(), ["RCPT TO:<ops@test>", "RCPT TO:<full@test>"]);
    wait_for_notice("closed@test with status 550");
    assert_eq!(received(&host, "closed").len(), 1);

    let posts = received(&host, "/limited");
    assert_eq!((posts.len(), received(&host, "429").len()), (1, 1));
    let text = posts[0]["body"].as_str().unwrap();
    for part in [
        "[PROBLEM] test private: HiveHostDown: host h1 is down, and ",
        "HiveHostDown: host h2 is down",
        "the swarm has no quorum",
    ] {
        assert!(text.contains(part), "{text}");
    }

    // The notice's advice.
    assert_fails(host.request(json!("test_alerts")), "closed@test");
    configure(&host, json!({"mail": self::mail(&["ops@test"])}));
    stdout(host.request(json!("test_alerts")));
    assert!(!notices(&host.path("")).concat().contains("alert"));
}

#[test]
fn json_documents_stay_separate_and_respect_retry_after() {
    let Some(host) = start() else { return };
    let webhook = format!("http://{ADDRESS}:8080/limited");
    configure(&host, json!({"webhook": webhook, "delay_seconds": 0}));
    host.sh("exec >agent.log 2>&1; hived agent &");
    wait("two documents", || {
        (received(&host, "/limited").len() >= 2).then_some(())
    });
    let documents = received(&host, "/limited").into_iter();
    let documents = documents.map(|post| serde_json::from_str(post["body"].as_str().unwrap()));
    let documents: Vec<Value> = documents.map(Result::unwrap).collect();
    let keys = Vec::from_iter(documents[0].as_object().unwrap().keys().map(String::as_str));
    for key in "version status alert subject summary series site stage sender time".split(' ') {
        assert!(keys.contains(&key), "{key}");
    }
    assert_ne!(documents[0]["summary"], documents[1]["summary"]);
    assert!(received(&host, "early").is_empty());
    host.sh("! grep 'could not be sent' agent.log");
}

#[test]
fn the_test_detects_an_unknown_heartbeat_and_a_server_without_tls() {
    let Some(host) = start() else { return };
    let test = |settings| {
        configure(&host, settings);
        host.request(json!("test_alerts"))
    };
    let heartbeat = |path| test(json!({"heartbeat": format!("http://{ADDRESS}:8080/{path}")}));
    let printed = |path| String::from_utf8(heartbeat(path).stderr).unwrap();
    assert!(printed("beat").contains("sent; the reply is \"OK\""));
    assert!(printed("echo/s3cret").ends_with("heartbeat: sent\n"));
    assert_fails(heartbeat("unknown"), "does not know this URL");

    let mut mail = mail(&["ops@test"]);
    mail["tls"] = true.into();
    assert_fails(test(json!({ "mail": mail })), "STARTTLS");
    assert!(received(&host, "mail").is_empty());

    // As the guide says, mail does not use the proxy.
    let proxy = format!("http://{ADDRESS}:9");
    let environment = format!("http_proxy={proxy}\nhttps_proxy={proxy}\n");
    write(&host.path("etc/environment"), &environment);
    mail["tls"] = false.into();
    stdout(test(json!({ "mail": mail })));
    assert_fails(heartbeat("beat"), "port 9");
}

#[test]
fn an_image_is_reported_once_it_is_older_than_the_setting() {
    let Some(host) = start() else { return };
    host.sh("mkdir -p usr/lib/hive; date +%s -d '100 days ago' >usr/lib/hive/package-date");
    let webhook = format!("http://{ADDRESS}:8080/hook");
    for (days, outdated) in [(None, 1), (Some(101), 0), (Some(0), 0), (Some(99), 1)] {
        let settings = json!({"webhook": webhook, "delay_seconds": 0, "max_image_age_days": days});
        configure(&host, settings);
        let metrics = host.sh("hived metrics");
        assert!(metrics.contains(&format!("hive_image_outdated{{host=\"h3\"}} {outdated}")));
        assert!(metrics.contains("hive_image_age_seconds{host=\"h3\"} 864"));
    }
    host.sh("exec >agent.log 2>&1; hived agent &");
    host.wait_until("grep 'firing.*HiveImageOutdated' /run/received");
    // One new package does not count, once the image has the day of its last full update.
    host.sh(
        "date +%F -d '100 days ago' >etc/hive/last-update; date +%s >usr/lib/hive/package-date",
    );
    let open: Value = serde_json::from_str(&stdout(host.request(json!({"alerts": null})))).unwrap();
    let last = open.as_array().unwrap().last().unwrap();
    assert!(
        last["alert"] == "HiveImageOutdated" && last["advice"] == true,
        "{open}"
    );
    host.sh("date +%F >etc/hive/last-update");
    host.wait_until("grep 'resolved.*HiveImageOutdated' /run/received");
}

#[test]
fn an_open_alert_is_repeated_unless_that_is_turned_off() {
    let Some(host) = start() else { return };
    let count = || {
        let posts = received(&host, "/hook").into_iter();
        posts
            .filter(|post| post["body"].as_str().unwrap().contains("HiveQuorumLost"))
            .count()
    };
    // As release 0.4 wrote it, two days ago.
    let problem = json!({"alert": "HiveQuorumLost", "subject": "", "summary": "", "series": []});
    let entry = json!({"problem": problem, "firing": true, "version": jiff::Timestamp::now().as_second() - 2 * 24 * 3600});
    let ledger = json!({"first": 0, "sent": {"webhook": {"HiveQuorumLost ": entry}}});
    write(&host.path("run/hive/alerts.json"), &ledger.to_string());
    let repeat_after = |hours: Option<u32>| {
        let webhook = format!("http://{ADDRESS}:8080/hook");
        let settings = json!({"webhook": webhook, "delay_seconds": 0, "repeat_hours": hours});
        stdout(host.request(json!({ "configure_repeated_alerts": settings })));
    };
    repeat_after(Some(0));
    host.sh("exec >agent.log 2>&1; hived agent &");
    // Another alert comes and goes, so whole rounds have passed.
    host.sh("date +%F -d '100 days ago' >etc/hive/last-update");
    host.wait_until("grep 'firing.*HiveImageOutdated' /run/received");
    host.sh("date +%F >etc/hive/last-update");
    host.wait_until("grep 'resolved.*HiveImageOutdated' /run/received");
    assert_eq!(count(), 0);
    repeat_after(None);
    wait("the reminder", || (count() > 0).then_some(()));
    host.sh("date +%F -d '100 days ago' >etc/hive/last-update");
    host.wait_until("test $(grep -c 'firing.*HiveImageOutdated' /run/received) = 2");
    assert_eq!(count(), 1);
}
