//! The load balancer's health check, with real daemons and the image's firewall.

use std::time::{Duration, Instant};

use hive_firstboot::cloud::health_rules;
use hive_inventory::cloud::Platform;
use hive_testkit::{Namespace, missing, skip};

use crate::stage::{Stage, stdout};

const FIREWALL: &str = include_str!("../../../images/node/tree/etc/hive/firewall.nft");
const MANAGER: usize = 0;
const WORKER: usize = 1;

fn wait_for(stage: &Stage, host: usize, response: &str) {
    let check = "curl -sm 2 -w %{http_code} http://127.0.0.1:2373/ | xargs";
    stage.wait_until(host, &format!("[ \"$({check})\" = '{response}' ]"));
}

#[test]
#[ignore = "suite balancer"]
fn a_drained_or_stopping_node_fails_the_check() {
    if let Some(reason) = missing(&[
        "dockerd", "docker", "sshd", "curl", "nft", "iptables", "busybox",
    ]) {
        return skip(reason);
    }
    let stage = Stage::start();
    for (host, platform) in [(MANAGER, "aws"), (WORKER, "gce")] {
        stage.sh(
            host,
            &format!("echo {platform} >/etc/hive/platform; systemctl start hive-health"),
        );
        wait_for(&stage, host, "ok 200");
    }
    let set = |availability| {
        stage.sh(
            MANAGER,
            &format!("docker node update --availability {availability} p-hive1"),
        )
    };
    set("drain");
    wait_for(&stage, WORKER, "drained 503");
    set("active");
    wait_for(&stage, WORKER, "ok 200");

    // Services continue without a manager, so they must stay reachable.
    stage.set_reachable("p-hive0", false);
    stage.sh(
        WORKER,
        "for _ in $(seq 10); do curl -sfm 2 http://127.0.0.1:2373/; sleep 1; done",
    );
    stage.set_reachable("p-hive0", true);

    google_addresses_become_local(&stage);

    let start = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| stage.sh(WORKER, "hived health stop"));
        wait_for(&stage, WORKER, "shutting down 503");
    });
    assert!(start.elapsed() >= Duration::from_secs(20));
    stage.sh(WORKER, "systemctl restart hive-health");
    wait_for(&stage, WORKER, "ok 200");
}

/// A namespace stands for Google's network, which delivers packets for 203.0.113.80 to the worker unchanged.
fn google_addresses_become_local(stage: &Stage) {
    let google = Namespace::start(&["-m", "-n", "-p", "--mount-proc"], &["sleep", "infinity"]);
    stage.connect("google", &google);
    let sh = |script: &str| google.within(&["sh", "-ec", script]);
    stdout(sh("ip link set eth0 up; ip address add 35.191.0.1/32 dev eth0; ip address add 198.51.100.1/32 dev eth0
        ip route add 203.0.113.0/24 via 10.77.0.5 dev eth0 onlink; ip route add 10.77.0.0/24 dev eth0"));
    let rules = format!("{FIREWALL}{}", health_rules(Platform::Gce)).replace("include ", "#");
    std::fs::write(stage.path("rules"), rules).unwrap();
    // The stage's own engines have no iptables rules.
    stage.sh(
        WORKER,
        "nft -f rules; ip route add 35.191.0.1 dev eth0; ip route add 198.51.100.1 dev eth0
        mkdir -p image/bin; cp $(command -v busybox) image/bin; echo served >image/index.html
        export DOCKER_HOST=unix:///run/nat.sock
        setsid -f dockerd -H $DOCKER_HOST --data-root /run/nat --exec-root /run/nat-exec --pidfile /run/nat.pid \\
            --storage-driver vfs --bip 172.30.1.1/24 >/var/log/nat.out 2>&1 </dev/null
        for _ in $(seq 60); do docker version >/dev/null 2>&1 && break; sleep 1; done
        tar -C image -c . | docker import - box; docker run -d -p 8080:80 box busybox httpd -f",
    );
    let get = |source: &str, url: &str| {
        sh(&format!(
            "curl -sfm 2 --noproxy '*' --interface {source} {url}"
        ))
    };
    assert!(
        !get("198.51.100.1", "http://203.0.113.81:2373/")
            .status
            .success()
    );
    hive_testkit::wait("a health check at the load balancer's address", || {
        get("35.191.0.1", "http://203.0.113.80:2373/")
            .status
            .success()
            .then_some(())
    });
    hive_testkit::wait("the published port at that address", || {
        (get("198.51.100.1", "http://203.0.113.80:8080/").stdout == b"served\n").then_some(())
    });
    assert_eq!(
        stage.sh(WORKER, "ip route show table local proto 66 | cut -d' ' -f2"),
        "203.0.113.80"
    );
    stage.sh(WORKER, "nft delete table inet hive");
}
