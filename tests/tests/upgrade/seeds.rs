//! Seed changes on a running host.

use std::fs::{self, File};
use std::process::Command;

use hive_inventory::seed::{Seed, SigningKey};
use hive_tests::Site;
use hive_tests::swarm::eventually;
use serde_json::json;

use crate::{HOST, contains, status};

pub fn peers_and_certificate(site: &Site) {
    println!("== an added host");
    let host = site.host(HOST);
    // The added host never comes, so the wait that follows the delivery fails.
    let deliver = || site.refused(&["setup-hosts", "--timeout", "0"]);
    site.edit(
        "number_of_hosts: 1",
        "number_of_hosts: 2\n    repository_host: p-hive0",
    );
    contains(&status(site), "the seed is out of date (peers)");
    contains(
        &site.refused(&["setup-hosts", "-C"]),
        "has an outdated seed",
    );
    contains(&deliver(), "p-hive1.hive.example is unreachable");
    contains(&host.sh("nft list set inet hive peers4"), "192.168.77.5");
    eventually("the new peer", || {
        host.asked()?.peers.pop().ok_or_else(String::new)
    });

    println!("== a removed host and a new certificate");
    site.edit("number_of_hosts: 2", "number_of_hosts: 1");
    let certificate = site.path(".hive/private/hosts/p-hive0/certificate.pem");
    fs::remove_file(&certificate).unwrap();
    site.joined();
    assert_eq!(
        host.sh("cat /etc/hive/tls/certificate.pem"),
        fs::read_to_string(certificate).unwrap().trim()
    );
    assert!(!host.sh("cat /etc/hosts").contains("p-hive1"));
}

/// No inventory setting changes the interfaces of a QEMU host, so this signs the seed itself.
pub fn network_change_reverts(site: &Site) {
    println!("== a network change that cuts the host off");
    let current = || Seed::from_json(&site.host(HOST).sh("cat /run/hive/seed.json")).unwrap();
    let before = current();
    let mut seed = before.clone();
    seed.interfaces[0].dhcp = false;
    let key = SigningKey::from_pkcs8(&fs::read(site.path(".hive/private/seed-key.pk8")).unwrap())
        .unwrap();
    let request = json!({"ApplySeed": json!(key.sign(&seed).unwrap()).to_string()});
    fs::write(site.path("request"), format!("{request}\n")).unwrap();
    let ssh = |command| {
        let mut ssh = Command::new("ssh");
        ssh.arg("-F").arg(site.path(".hive/private/ssh_config"));
        ssh.args([
            "-o",
            "ConnectTimeout=20",
            "-o",
            "ServerAliveInterval=10",
            HOST,
            command,
        ]);
        ssh.stdin(File::open(site.path("request")).unwrap())
            .status()
            .unwrap()
            .success()
    };
    ssh("sudo hived upgrade serve");
    assert!(
        (0..20).any(|_| !ssh("sleep 1")),
        "the host stayed reachable"
    );
    eventually("the revert", || {
        ssh("true").then_some(()).ok_or_else(String::new)
    });
    assert_eq!(current(), before);
}
