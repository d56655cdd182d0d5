//! Roles and host settings on one virtual machine.

#![allow(clippy::unwrap_used)]

use std::fs;
use std::net::TcpListener;

use hive_testkit::{Namespace, skip, venv, wait};
use hive_tests::{Site, cloud_guest, said};

const ADDON: &str = r#"
- {name: Drop a key, ansible.builtin.rpm_key: {state: absent, key: DEADB33F}}
- {name: Guarded, rpm_key: key=DEADB33F, when: ansible_facts.os_family == "RedHat"}
- shell: echo {{ ansible_facts.hostname }} > /etc/addon.conf; chmod 640 /etc/addon.conf; rm -f /etc/issue.net
"#;
const ADDON2: &str = r#"
- docker_volume: {name: from-addon}
  vars: {ansible_python_interpreter: "{{ hive_home_dir }}/docker/bin/python3"}
"#;
/// A client in the stage's network that is not one of its hosts.
const CLIENT: &str = "ip netns add client; ip link add client type veth peer name eth0 netns client; ip link set client up; \
    ip -n client link set eth0 up; ip -n client route add default dev eth0; \
    for a in 192.168.77.200 198.51.100.1; do ip -n client address add $a dev eth0; ip route add $a dev client; done";
const PING: &str = "ip netns exec client curl -sS --connect-timeout 15 --noproxy 192.168.77.4 --cacert /etc/hive/tls/authority.pem https://192.168.77.4:2376/_ping";
const IDENTITY: &str = "--cert /etc/hive/tls/certificate.pem --key /etc/hive/tls/key.pem";

/// A baked site whose host is not started yet.
fn site() -> Option<Site> {
    let ansible = hive_testkit::missing(&["tinyproxy", "docker"])
        .map_or_else(|| venv(&["ansible==12.0.0"]), Err);
    let playbook = ansible.map_err(skip).ok()?.join("bin/ansible-playbook");
    let site = Site::alone();
    site.ok(&["set", "ansible_playbook", playbook.to_str().unwrap()]);
    Some(site)
}

fn write(site: &Site, name: &str, content: &str) {
    fs::create_dir_all(site.path(name).parent().unwrap()).unwrap();
    fs::write(site.path(name), content).unwrap();
}

fn wait_for_status(site: &Site, text: &str) {
    wait(text, || {
        said(&site.hive(&["status"])).contains(text).then_some(())
    });
    println!("status: {text}");
}

/// Starts a proxy that logs and refuses every request, and makes it the stage's `http_proxy`.
fn start_proxy(site: &Site) -> Namespace {
    let port = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .port();
    write(site, "allowed", "^none$\n");
    let (log, allowed) = (site.path("proxy.log"), site.path("allowed"));
    write(
        site,
        "proxy.conf",
        &format!(
            "Listen 127.0.0.1\nPort {port}\nLogFile {log:?}\nFilter {allowed:?}\nFilterDefaultDeny Yes\n"
        ),
    );
    site.ok(&["set", "http_proxy", &format!("127.0.0.1:{port}")]);
    Namespace::start(
        &["-p"],
        &[
            "tinyproxy",
            "-d",
            "-c",
            site.path("proxy.conf").to_str().unwrap(),
        ],
    )
}

#[test]
fn layers_survive_a_power_cut_and_can_be_removed() {
    let Some(site) = site() else { return };
    cloud_guest::isolate();
    let host = site.host("p-hive0");
    host.run();
    let _proxy = start_proxy(&site);
    let fetch = "- raw: docker pull engine.invalid/image; curl http://task.invalid; true\n";
    write(
        &site,
        "roles/addon/tasks/main.yml",
        &[ADDON, fetch].concat(),
    );
    write(&site, "roles/addon2/tasks/main.yml", ADDON2);
    write(
        &site,
        "inventory/group_vars/hives.yml",
        "hive_docker_api: true",
    );
    wait_for_status(&site, "addon roles are pending");
    assert_eq!(host.sh("touch /etc/by-hand; ss -Hltn sport = 2376"), "");

    let setup = site.hive(&["setup-hosts"]);
    let output = said(&setup);
    assert!(setup.status.success(), "{output}");
    assert!(
        output.contains("warning: task `addon : Drop a key`")
            && !output.contains("warning: task `addon : Guarded`"),
        "{output}"
    );
    wait_for_status(&site, "addon layer: /etc/addon.conf, /etc/issue.net\n");
    host.sh("docker volume inspect from-addon");
    let log = fs::read_to_string(site.path("proxy.log")).unwrap();
    assert!(
        log.contains("CONNECT engine.invalid:443") && log.contains("GET http://task.invalid"),
        "{log}"
    );

    host.power_cut();
    host.run();
    let state = "cd /etc; ls addon.conf by-hand issue.net 2>/dev/null || true";
    assert_eq!(host.sh(state), "addon.conf");
    assert_eq!(
        host.sh("cat /etc/addon.conf; stat -c %a /etc/addon.conf"),
        "p-hive0\n640"
    );
    host.sh(CLIENT);
    assert_eq!(
        host.sh(&format!("{PING} --interface 192.168.77.200 {IDENTITY}")),
        "OK"
    );
    assert!(
        host.try_sh(&format!("{PING} --interface 192.168.77.200"))
            .is_err()
    );
    assert!(
        host.try_sh(&format!("{PING} --interface 198.51.100.1 {IDENTITY}"))
            .is_err()
    );
    println!("the layers survived; port 2376 requires a certificate and the stage's network");

    write(
        &site,
        "roles/addon/tasks/main.yml",
        "- {name: Install, command: touch /usr/bin/tool}",
    );
    let error = site.refused(&["setup-hosts"]);
    assert!(
        error.contains("`addon : Install`") && error.contains("image.packages"),
        "{error}"
    );
    assert!(!error.contains("restarting Docker"), "{error}");
    wait_for_status(&site, "addon layer (incomplete");

    assert!(site.ok(&["addons", "ls"]).contains("/etc/addon.conf"));
    site.ok(&["addons", "reset", "--yes"]);
    assert_eq!(host.sh(state), "issue.net");
    wait_for_status(&site, "addon roles are pending");

    fs::remove_dir_all(site.path("roles")).unwrap();
    write(
        &site,
        "inventory/group_vars/hives.yml",
        "hive_docker_api: false",
    );
    site.ok(&["unset", "http_proxy"]);
    site.ok(&["setup-hosts"]);
    assert_eq!(
        host.sh("ss -Hltn sport = 2376; grep -si proxy /etc/environment; hived layer list"),
        "[]"
    );
}

#[test]
fn a_standalone_image_is_built_from_packages_under_systemd() {
    let Some(site) = site() else { return };
    site.host("p-hive0").run();
    let services = "plugin: hive_services\nservices:\n  machine:\n    standalone: true\n    image:\n      \
        packages: [mount, python3, rsyslog, systemd-sysv]\n      roles: [python-aptk, hive-syslog, check]\n";
    write(&site, "inventory/services.yml", services);
    write(
        &site,
        "roles/check/tasks/main.yml",
        "- raw: rsyslogd -N1 && systemctl restart rsyslog && systemctl is-active rsyslog",
    );
    site.ok(&["setup-hosts"]);
    for expected in ["image_machine: pushed", "image_machine: up to date"] {
        let output = said(&site.hive(&["build-images"]));
        assert!(output.contains(expected), "{output}");
    }
}
