//! Zabbix, built from the lock and installed by `hive setup-hosts`.

use std::time::Duration;

use hive_testkit::wait;
use serde_json::{Value, json};

use crate::metrics::report_degraded_volume;
use crate::site::Site;
use crate::stage::{available, write};

#[test]
#[ignore = "suite repository"]
fn a_stopped_service_raises_a_problem() {
    if !available(&["sshd", "zabbix_agentd"]) {
        return;
    }
    let site = Site::new();
    let stage = site.start();
    let host = &stage.repository;
    stage.service("app", "--restart-condition none box sleep 1d");
    site.hive("set zabbix true");
    site.hive("setup-hosts");
    let started =
        || host.sh("docker inspect --type container -f '{{.State.StartedAt}}' hive-zabbix");
    let first_start = started();
    site.hive("setup-hosts");
    assert_eq!(started(), first_start);

    let call = |token: &Value, method: &str, params: Value| {
        let request =
            json!({"jsonrpc": "2.0", "id": 1, "auth": token, "method": method, "params": params});
        write(&host.path("/run/call"), &request.to_string());
        // The address to which `hive ssh -z` forwards.
        let response = host.sh(&format!(
            "curl -fsS --json @/run/call {}:10052/api_jsonrpc.php",
            host.seed.host
        ));
        serde_json::from_str::<Value>(&response).unwrap()["result"].take()
    };
    let login = |password: &str| {
        call(
            &Value::Null,
            "user.login",
            json!({"username": "Admin", "password": password}),
        )
    };
    assert_eq!(login("zabbix"), Value::Null);
    let token =
        login(&std::fs::read_to_string(site.path(".hive/private/zabbix_password")).unwrap());
    let count = |method: &str, mut params: Value| {
        params["countOutput"] = true.into();
        call(&token, method, params)
    };
    let eventually = |method: &str, params: Value, expected: &str| {
        wait(&format!("{method} {params}"), || {
            std::thread::sleep(Duration::from_secs(3));
            (count(method, params.clone()) == expected).then_some(())
        });
    };
    let missing = json!({"filter": {"name": "Service app is missing replicas"}});
    report_degraded_volume(&stage.manager);
    eventually(
        "problem.get",
        json!({"filter": {"name": "Volume data is degraded on p-hive0"}}),
        "1",
    );
    assert_eq!(count("problem.get", missing.clone()), "0");
    stage.worker.sh("docker kill $(docker ps -q)");
    eventually("problem.get", missing.clone(), "1");
    eventually(
        "hostinterface.get",
        json!({"filter": {"available": 1}}),
        "3",
    );
    for method in ["item.get", "discoveryrule.get"] {
        let unsupported = json!({"search": {"key_": "hive_"}, "startSearch": true, "filter": {"state": 1}, "output": ["key_", "error"]});
        assert_eq!(call(&token, method, unsupported), json!([]));
    }
    assert!(host.sh("curl -fsS localhost:10052").contains("Sign in"));
    println!(
        "memory: {}",
        host.sh("docker stats --no-stream --format '{{.MemUsage}}'")
    );

    site.hive("backup run -l hive-zabbix");
    assert!(call(&token, "hostgroup.create", json!({"name": "later"})).is_object());
    site.hive("backup restore -l hive-zabbix --yes");
    assert_eq!(
        count("hostgroup.get", json!({"filter": {"name": "later"}})),
        "0"
    );
    assert_eq!(count("problem.get", missing), "1");

    // A database of another major version stops a new container, and the error's remedy moves the data.
    host.sh("cd /var/lib/hive/zabbix; echo 15 >postgresql/PG_VERSION; echo old >password");
    let refused = site.command("setup-hosts").output().unwrap();
    let error = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(
        !refused.status.success() && error.contains("is for PostgreSQL 15"),
        "{error}"
    );
    assert!(host.sh("curl -fsS localhost:10052").contains("Sign in"));
    let remedy = error.split_once("To move the data").unwrap().1.split('`');
    for command in remedy.skip(1).step_by(2).take(4) {
        match command.strip_prefix("hive ") {
            Some(restore) if restore.contains("restore") => {
                drop(site.hive(&format!("{restore} --yes")))
            }
            Some(other) => drop(site.hive(other)),
            None => drop(host.sh(command)),
        }
    }
    assert_eq!(
        count(
            "problem.get",
            json!({"filter": {"name": "Service app is missing replicas"}})
        ),
        "1"
    );
    host.sh("rm -r /var/lib/hive/zabbix/postgresql.15");

    site.hive("set zabbix false");
    site.hive("setup-hosts");
    assert_eq!(
        host.sh("docker ps -aq; ls /var/lib/hive/zabbix"),
        "postgresql"
    );
}
