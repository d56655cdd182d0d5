//! `hive check`, and the checks that `hive all` runs first.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::os::unix::fs::PermissionsExt;

use crate::site::{Site, assert_has, json};

/// `SEVERITY FILE:LINE` of each finding.
pub fn places(site: &Site) -> Vec<String> {
    let report = json(&site.hive(&["check", "--json"]));
    let place = |finding: &serde_json::Value| {
        let text = |key: &str| finding[key].as_str().unwrap_or("none").to_owned();
        format!("{} {}:{}", text("severity"), text("file"), finding["line"])
    };
    report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .map(place)
        .collect()
}

fn script(site: &Site, name: &str, text: &str) {
    site.write(name, text);
    fs::set_permissions(site.path(name), fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn the_sample_passes_and_nothing_is_written() {
    let site = Site::sample();
    site.write(
        "inventory/group_vars/services.yml",
        "hive_environment: {P: \"{{ lookup('password', hive_context_dir ~ '/p') }}\"}",
    );
    let before = site.files();
    assert_eq!(
        site.hive(&["check", "--strict"]),
        "exit 0\n--- out\n0 errors, 0 warnings\n--- err\n"
    );
    assert_eq!(site.files(), before);
    assert!(!site.path(".hive").exists() && !site.path("cache").exists());
}

#[test]
fn each_kind_of_error_has_a_file_and_a_line() {
    for (file, content, expected) in [
        (
            "inventory/more.yml",
            "plugin: hive_services\nservices:\n  a: {image: a, replicass: 2}",
            "error inventory/more.yml:3",
        ),
        (
            "inventory/more.yml",
            "plugin: hive_services\nservices:\n  a: {image: '{{ nothing }}'}",
            "error inventory/more.yml:3",
        ),
        (
            "inventory/more.yml",
            "plugin: hive_services\nservices:\n  a: {image: {build: absent}}",
            "error inventory/more.yml:3",
        ),
        (
            "inventory/more.yml",
            "plugin: hive_services\nsecrets:\n  key: {environment: UNSET}\nservices: {}",
            "warning inventory/more.yml:3",
        ),
        (
            "inventory/group_vars/all.yml",
            "\nhive_registry_port: many",
            "error inventory/group_vars/all.yml:2",
        ),
        (
            "inventory/group_vars/all.yml",
            "\nhive_backup_volumes: 7",
            "error inventory/group_vars/all.yml:2",
        ),
        (
            "inventory/group_vars/all.yml",
            "\nhive_ssh_source_ips: [nowhere]",
            "error inventory/group_vars/all.yml:2",
        ),
        (
            "inventory/group_vars/all.yml",
            "hive_user_groups: {ops: {gid: 2000}}\nhive_users:\n  ann:\n    uid: 2001\n    group: ops\n    id_rsa_pub: ssh-ed25519 AAAA",
            "error inventory/group_vars/all.yml:6",
        ),
        (
            "roles/a/tasks/main.yml",
            "- name: a\n  b: [\n",
            "error roles/a/tasks/main.yml:",
        ),
        (
            "roles/addon/tasks/main.yml",
            "\n- yum: name=jq\n",
            "warning roles/addon/tasks/main.yml:2",
        ),
        (
            "hive.lock",
            "version = 1\n<<<<<<< HEAD\n",
            "error hive.lock:2",
        ),
        ("hive.lock", "version = 1\n", "warning hive.lock:1"),
        ("tests/plain.sh", "#!/bin/sh\n", "warning tests/plain.sh:1"),
    ] {
        let site = Site::sample();
        site.write(file, content);
        let found = places(&site);
        assert!(
            found.iter().any(|place| place.starts_with(expected)),
            "{content}: {found:?}"
        );
        let status = u8::from(expected.starts_with("error"));
        assert_has(&site.hive(&["check"]), &[&format!("exit {status}\n")]);
    }
}

#[test]
fn all_errors_of_all_stages_and_scripts_are_reported_once() {
    let site = Site::sample();
    site.edit(
        "stages:\n",
        "stages:\n  staging: {provider: qemu, cidr: 192.0.2.0/24}\n",
    );
    site.services("services:\n  a: {image: a, replicass: 2}\n  b: {image: '{{ nothing }}', available_on: [staging]}\n");
    script(&site, "tests/a", "true\n");
    script(&site, "tests/b", "#!/bin/sh\r\n");
    script(&site, "tests/c", "#!/usr/bin/env sh\ntouch ran\nfi\n");
    let expected = [
        "inventory/services.yml:3",
        "inventory/services.yml:4",
        "tests/a:1",
        "tests/b:1",
        "tests/c:3",
    ];
    assert_eq!(
        places(&site),
        expected.map(|place| format!("error {place}"))
    );
    assert!(!site.path("ran").exists());
    assert_has(
        &site.hive(&["check"]),
        &["exit 1", "= in stage staging", "5 errors, 0 warnings"],
    );
    assert_has(&site.hive(&["check", "-s", "private"]), &["4 errors"]);
    assert_has(
        &site.hive(&["check", "-s", "production"]),
        &["exit 1", "no stage `production`"],
    );
}

#[test]
fn all_refuses_an_error_before_creating_anything() {
    let site = Site::sample();
    site.services("services:\n  web: {image: nginx, replicass: 2}\n");
    let output = site.hive(&["all"]);
    assert_has(&output, &["exit 1", "inventory/services.yml:3"]);
    assert!(
        !output.contains("PHASE") && !site.path(".hive").exists(),
        "{output}"
    );
    // The last phase does not read that attribute.
    assert_has(
        &site.hive(&["all", "-S", "initialize-services"]),
        &["exit 0"],
    );
}

#[test]
fn a_file_that_a_phase_may_generate_is_no_error() {
    let site = Site::sample();
    let service = |image: &str, path: &str| {
        site.services(&format!("services:\n  web:\n    image: {image}\n    environment:\n      A: \"{{{{ lookup('file', {path}) }}}}\"\n"));
    };
    for (image, path) in [
        ("nginx", "hive_context_dir ~ '/registry_password'"),
        ("{from: a, roles: [python-aptk]}", "'report'"),
    ] {
        service(image, path);
        assert_eq!(places(&site), ["warning inventory/services.yml:6"]);
        assert_has(&site.hive(&["all"]), &["PHASE build-infra START"]);
        assert_has(&site.hive(&["plan"]), &["exit 100", "service (all)"]);
    }
    service("nginx", "'report'");
    assert_eq!(places(&site), ["error inventory/services.yml:6"]);
}
