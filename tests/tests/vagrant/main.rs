//! Vagrant stages on the QEMU provider.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::io::Read;
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use hive_tests::{Site, hive_program, said};

fn site(more: &str) -> Site {
    let site = Site::new();
    let stage = format!(
        "provider: vagrant, cidr: 192.168.56.0/24, separate_repository: false, number_of_hosts: 1, {more}"
    );
    let inventory =
        format!("plugin: hive_inventory\nname: hive.example\nstages:\n  private: {{{stage}}}\n");
    fs::write(site.path("inventory/hive.yml"), inventory).unwrap();
    let services = "plugin: hive_services\nservices:\n  web: {image: web, ports: ['8087:80']}\n";
    fs::write(site.path("inventory/services.yml"), services).unwrap();
    site
}

#[test]
fn a_stage_is_baked_started_reached_and_deleted() {
    let site = site("");
    let output = site.hive(&["build-infra"]);
    let text = said(&output);
    assert!(
        output.status.success() && text.contains("built-in QEMU provider"),
        "{text}"
    );

    // sshd stands in for the service, which would need an image.
    site.host("p-hive0").sh("nft \"add table ip test; add chain ip test to_ssh { type nat hook prerouting priority -110; }; add rule ip test to_ssh tcp dport 8087 redirect to 22\"");
    let address = text
        .lines()
        .find_map(|line| line.strip_prefix("p-hive0 port 8087/tcp is at "))
        .unwrap();
    let (mut stream, mut banner) = (TcpStream::connect(address).unwrap(), [0; 4]);
    stream
        .set_read_timeout(Some(Duration::from_secs(60)))
        .unwrap();
    stream.read_exact(&mut banner).unwrap();
    assert_eq!(&banner, b"SSH-");
    assert!(said(&site.hive(&["build-infra"])).contains(address));

    site.ok(&["build-infra", "-H"]);
    assert_eq!(site.ok(&["build-infra", "-C"]), "start p-hive0\n");
    site.ok(&["build-infra", "-D", "--yes"]);
    assert!(!site.path(".hive/private/run/p-hive0").exists());
}

#[test]
fn a_stage_is_connected_to_its_bridge() {
    if let Some(reason) = hive_testkit::missing(&[]) {
        return hive_testkit::skip(reason);
    }
    let site = site("dev: br-test");
    site.ok(&["bake"]);
    let output = Command::new("unshare")
        .args([
            "-mnpf",
            "--mount-proc",
            "sh",
            "-euxc",
            include_str!("bridge.sh"),
        ])
        .env("HIVE", hive_program())
        .current_dir(site.path(""))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", said(&output));
}
