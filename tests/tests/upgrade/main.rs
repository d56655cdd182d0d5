//! One host through upgrades, fallbacks and seed changes, and images under Secure Boot.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod apply;
mod images;
mod secure_boot;
mod seeds;

use std::fs::File;
use std::path::Path;

use hive_tests::image::{Image, Images};
use hive_tests::{Site, said};

const HOST: &str = "p-hive0";

fn contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "no {expected:?} in:\n{text}");
}

fn status(site: &Site) -> String {
    said(&site.hive(&["status"]))
}

fn running_site() -> Site {
    println!("== first boot");
    let site = Site::alone();
    site.host(HOST).run();
    site
}

/// Starts a web server on the first host without a registry. Returns a check that it responds.
fn start_service(site: &Site) -> impl Fn() {
    let image = Image {
        tag: "box:1",
        version: "served",
    };
    let images = Images::with_program(&[image], Path::new(env!("CARGO_BIN_EXE_record-writer")));
    let mut load = site.command(&["ssh", "-t", HOST, "--", "docker", "load"]);
    load.stdin(File::open(images.archive()).unwrap());
    assert!(load.status().unwrap().success());
    let host = site.host(HOST);
    host.sh("docker service create --quiet --name box --no-resolve-image --publish 80:80 box:1 httpd -f -h /www");
    move || {
        let page = "curl -fsS --retry 20 --retry-all-errors --max-time 10 http://127.0.0.1/version";
        contains(&host.sh(page), "served");
    }
}

#[test]
#[ignore = "suite upgrade"]
fn a_host_takes_good_images_and_survives_bad_ones() {
    let site = running_site();
    let node = || site.host(HOST).ready().swarm.unwrap().node.unwrap();
    let before = node();
    images::corrupt_then_intact_root(&site);
    images::failing_docker(&site);
    seeds::peers_and_certificate(&site);
    images::settings_then_rollback(&site);
    let text = status(&site);
    assert!(!text.contains("seed is out of date"), "{text}");
    seeds::network_change_reverts(&site);
    assert_eq!(node(), before);
}

#[test]
#[ignore = "suite upgrade"]
fn a_hanging_image_falls_back() {
    let site = running_site();
    let check_service = start_service(&site);
    images::hang(&site);
    check_service();
    println!("== hive reboot");
    let boot_id = || site.host(HOST).sh("cat /proc/sys/kernel/random/boot_id");
    let before = boot_id();
    site.ok(&["reboot", "--yes"]);
    assert_ne!(boot_id(), before);
}

#[test]
#[ignore = "suite upgrade"]
fn images_that_break_containers_or_a_service_under_secure_boot() {
    println!("== first boot");
    let site = secure_boot::running_site("packages: [tree]");
    site.ok(&["set", "zabbix", "false"]);
    site.ok(&["all"]);
    let host = site.host(HOST);
    let page = "curl -fsS --retry 20 --retry-all-errors --max-time 10 http://127.0.0.1/";
    images::broken_runtime(&site);
    contains(&host.sh(page), "Hello from hive");
    images::broken_service(&site);
    contains(&host.sh(page), "Hello from hive");
    contains(&host.sh("dmesg"), "Secure boot enabled");
    images::rollback_with_a_full_disk(&site);
    support_archive(&site);
}

fn support_archive(site: &Site) {
    println!("== hive support");
    let token = site
        .host(HOST)
        .sh("docker swarm join-token -q worker | tee /dev/kmsg");
    site.ok(&["support"]);
    let mut tar = std::process::Command::new("tar");
    let text = said(
        &tar.arg("-xzOf")
            .arg(site.path("hive-support.tar.gz"))
            .output()
            .unwrap(),
    );
    for expected in [
        "root_verified",
        "SWMTKN-(hidden)",
        "hived[",
        "dockerd[",
        "Leader",
        "drbdpool",
        "table inet hive",
    ] {
        contains(&text, expected);
    }
    assert!(!text.contains(&token) && !text.contains("PRIVATE KEY"));
    site.host(HOST).power_cut();
    contains(&site.refused(&["support"]), "is unreachable");
}

#[test]
#[ignore = "suite upgrade"]
fn a_repository_host_without_a_network_falls_back() {
    let site = Site::new();
    site.edit("number_of_hosts: 3", "number_of_hosts: 2");
    site.edit("separate_repository: False", "separate_repository: True");
    site.ok(&["bake"]);
    site.ok(&["run"]);
    let check_service = start_service(&site);
    images::no_network(&site, "p-hive1");
    check_service();
}
