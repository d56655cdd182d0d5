//! The first day on used and rented servers. Each test runs in a network namespace with no route out.

#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

mod backports;
mod rented;
mod used;

use std::fs::{self, File};
use std::process::Command;

use hive_qemu::{Disk, Interface, Mac, VmConfig};
use hive_tests::image::{Image, Images};
use hive_tests::install::empty_disk;
use hive_tests::{Site, said};

/// A site without services, whose stage has these keys.
fn site(stage: &str) -> Site {
    let site = Site::new();
    println!("site: {}", site.path("").display());
    let definition = format!(
        "plugin: hive_inventory\nname: hive.example\nstages:\n  private:\n    separate_repository: false{stage}\n"
    );
    fs::write(site.path("inventory/hive.yml"), definition).unwrap();
    fs::remove_file(site.path("inventory/services.yml")).unwrap();
    site.ok(&["set", "zabbix", "false"]);
    site
}

/// Runs a script in the site directory.
fn sh(site: &Site, script: &str) -> String {
    let output = Command::new("sh")
        .args(["-ec", script])
        .current_dir(site.path(""))
        .output()
        .unwrap();
    assert!(output.status.success(), "{script}: {}", said(&output));
    String::from_utf8(output.stdout).unwrap()
}

/// QEMU's arguments for a card on the tap device with this number.
fn card(number: u32, device: &str) -> [String; 4] {
    [
        "-netdev".into(),
        format!("tap,id=tap{number},ifname=tap{number},script=no,downscript=no"),
        "-device".into(),
        format!(
            "{device},netdev=tap{number},mac={},romfile=",
            Mac::local(number)
        ),
    ]
}

/// A machine with a seeded copy of the image, and an empty disk.
fn flashed(site: &Site, host: &str) -> VmConfig {
    let disk = format!("{host}.raw");
    fs::copy(site.images().join("hive.raw"), site.path(&disk)).unwrap();
    site.ok(&["seed", host, "--into", &disk]);
    sh(site, &format!("truncate -s 16G {disk}"));
    VmConfig::new(host, site.path(host))
        .memory(1536)
        .disk(Disk::raw(site.path(&disk)).unsafe_cache())
        .disk(empty_disk(
            site,
            &format!("{host}-data.raw"),
            2,
            Interface::Virtio,
        ))
}

/// Loads `web:1`, which serves port 80.
fn load_image(site: &Site, host: &str) {
    let images = Images::with_program(
        &[Image {
            tag: "web:1",
            version: "1",
        }],
        "/usr/bin/getconf".as_ref(),
    );
    let mut load = site.command(&["ssh", "-t", host, "--", "docker", "load"]);
    assert!(
        load.stdin(File::open(images.archive()).unwrap())
            .status()
            .unwrap()
            .success()
    );
}

/// Asserts that one line of a report has all of these texts.
#[track_caller]
fn assert_line(report: &str, texts: &[&str]) {
    assert!(
        report
            .lines()
            .any(|line| texts.iter().all(|text| line.contains(text))),
        "no {texts:?} in:\n{report}"
    );
}
