//! Log collection from Docker's syslog driver.

use serde_json::json;

use crate::stage::{Stage, assert_fails, stdout, write};

pub fn are_sorted_into_files_and_raise_alerts(stage: &Stage) {
    let host = &stage.repository;
    assert_fails(
        stage.request(json!({"configure": {"logs": {"alerts": {"web": {"monitor": ["("]}}}}})),
        "monitor_error of web",
    );
    let patterns =
        json!({"monitor": ["^ERROR", r#"it's "\$5\\" 円$"#], "ignore": ["harm(less|ony)"]});
    stage.configure(
        json!({"logs": {"port": 10515, "max_megabytes": 1, "alerts": {"web": patterns}}}),
    );
    host.wait_until("test $(ss -4Hltun sport = :10515 | wc -l) = 2");
    stdout(stage.request(json!("check_tls_logging")));
    let emit = |tag: &str, address: &str, lines: &str| {
        write(&stage.worker.path("/run/lines"), lines);
        stage.worker.sh(&format!("docker run --rm -i --network none --log-driver syslog --log-opt syslog-facility=local0 --log-opt tag={tag} --log-opt syslog-address={address} box cat </run/lines"));
    };
    let tls = "tcp+tls://h3.test:10515 --log-opt syslog-tls-ca-cert=/etc/hive/tls/authority.pem \
        --log-opt syslog-tls-cert=/etc/hive/tls/certificate.pem --log-opt syslog-tls-key=/etc/hive/tls/key.pem";
    emit(
        "web",
        "udp://h3.test:10515",
        "ERROR one\nERROR harmless\nno ERROR\nit's \"$5\\\" 円\n",
    );
    emit("secure_db", tls, "ERROR over TLS\n");
    for (priority, sender, file) in [
        (30, "alone", "services/alone"),
        (142, "alone", "services/alone.cron"),
        (30, "h2", "service-other-facility"),
        (30, "../up", "services/invalid-name"),
    ] {
        stage.worker.sh(&format!("bash -c 'echo \"<{priority}>1 2026-01-01T00:00:00Z {sender} cron - - - hello\" >/dev/udp/h3.test/10515'"));
        host.wait_until(&format!("grep hello /var/log/{file}.log"));
    }
    host.wait_until("cd /var/log; grep 'over TLS' services/secure_db.log; grep 円 service-error.log; grep 円 services/web.log");
    assert_eq!(
        host.sh("cut -d' ' -f3- /var/log/service-error.log"),
        "web h2.test ERROR one\nweb h2.test it's \"$5\\\" 円"
    );
    assert!(
        stage
            .worker
            .sh("hived repository metrics")
            .contains("hive_log_errors{service=\"web\"} 2\n")
    );

    emit("noisy", tls, &format!("{}\n", "x".repeat(4000)).repeat(600));
    emit("after", tls, "done\n");
    host.wait_until("cd /var/log/services; test -s after.log; test $(cat * | wc -c) -le 1048576");
    let history = stdout(stage.request(json!({"history": {"name": "web", "tail": 2, "since": 1}})));
    assert!(
        history.lines().count() == 2 && history.contains("]: no ERROR\n"),
        "{history}"
    );
    assert_fails(
        stage.request(json!({"history": {"name": "../service-error"}})),
        "no log has been collected",
    );
}

/// The options are those that `tls_logging` gives a service.
pub fn are_relayed_after_an_outage(stage: &Stage) {
    stage.configure(json!({"logs": {"port": 10516}}));
    stage
        .repository
        .wait_until("ss -Hltn sport = :10516 | grep .");
    let emit = |command: &str| {
        stage.worker.sh(&format!(
            "timeout 120 docker run --rm --network none --log-driver syslog --log-opt syslog-facility=local0 --log-opt tag=relayed \
             --log-opt syslog-address=udp://127.0.0.1:{} box {command}",
            hive_repository::logs::RELAY_PORT
        ))
    };
    let arrives = |text: &str| {
        stage.repository.wait_until(&format!(
            "grep -q ' h2.test relayed.*: {text}$' /var/log/services/relayed.log"
        ))
    };
    emit("echo before");
    arrives("before");
    stage.switch.ip(&["link", "set", "h3", "down"]);
    emit("echo during");
    // More than all buffers hold.
    emit("sh -c 'yes $(printf %08000d 0) | head -n 4000'");
    stage.switch.ip(&["link", "set", "h3", "up"]);
    arrives("during");
}
