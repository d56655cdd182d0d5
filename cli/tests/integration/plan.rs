//! `hive plan`, `hive apply` and the warnings of `hive all`, as far as they need no host.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use hive_inventory::seed::VerifyingKey;

use crate::site::{Site, assert_has, json};

#[test]
fn the_plan_of_an_empty_stage_lists_everything_and_writes_nothing() {
    let site = Site::sample();
    site.write(
        "inventory/group_vars/services.yml",
        "hive_environment: {P: \"{{ lookup('password', 'p') }}\"}",
    );
    let before = site.files();
    assert_has(
        &site.hive(&["plan"]),
        &[
            "exit 100\n--- out\n+ build host image of private\n",
            "+ create machines of private\n    start p-hive0, p-hive1, p-hive2\n",
            "+ build container image of web\n",
            "+ create volume web_data\n",
            "+ create service web\n",
            "    environment.P: (hidden)\n",
            "    labels.hive.owner: site\n",
            "    log.options.tag: web\n",
        ],
    );
    let plan = json(&site.hive(&["plan", "--json"]));
    let last = plan["plan"]["changes"].as_array().unwrap().last().unwrap();
    assert_eq!(
        [&last["action"], &last["kind"], &last["name"]],
        ["create", "service", "web"]
    );
    assert_has(
        &site.hive(&["apply"]),
        &["exit 2", "+ create service web", "--yes"],
    );
    assert_eq!(site.files(), before);
}

#[test]
fn a_conflict_stops_apply_until_the_advised_command_is_run() {
    let site = Site::sample();
    site.services(
        "secrets: {token: {external: true}}\nservices:\n  web: {image: nginx, secrets: [token]}\n",
    );
    assert_has(
        &site.hive(&["apply", "--yes"]),
        &[
            "exit 1",
            "! blocked secret token",
            "fix: hive secret set token <",
            "nothing was changed",
        ],
    );
    assert!(!site.path(".hive").exists());
    site.hive_reading(&["secret", "set", "token"], b"value");
    let plan = site.hive(&["plan"]);
    assert!(
        plan.contains("+ create secret token-") && !plan.contains("blocked"),
        "{plan}"
    );
}

#[test]
fn all_skips_a_phase_whose_inputs_changed_only_if_told_to() {
    let site = Site::sample();
    site.services("services:\n  web: {image: nginx}\n");
    // These phases have nothing to do, and need no host for it.
    for phase in ["build-images", "build-volumes"] {
        assert_has(&site.hive(&[phase]), &["exit 0"]);
    }
    site.hive(&["set", "start_phase", "initialize-services"]);
    site.services("# A comment is no change.\nservices:\n  web: {image: nginx}\n");
    assert_has(&site.hive(&["all"]), &["exit 0"]);
    site.services("services:\n  web: {image: {packages: [busybox]}, volumes: [{source: data, target: /d, type: volume, driver: local}]}\n");
    assert_has(
        &site.hive(&["all"]),
        &[
            "exit 1",
            "inputs changed: build-images (web), build-volumes (volume data)",
            "`hive -s private all -S build-images`; to skip them, add `-S initialize-services`",
        ],
    );
    assert_has(
        &site.hive(&["all", "-S", "initialize-services"]),
        &[
            "exit 0",
            "warning: skipping build-images, although its inputs changed (web)",
            "warning: skipping build-volumes, although its inputs changed (volume data)",
        ],
    );
}

/// A host that reports itself as ready, and runs the seed in `running.json`. It refuses any other command.
const SSH: &str = r#"#!/bin/sh
case "$*" in
*'hived status --json') echo '{"version": 2, "host": "p-hive0.example", "ready": true, "waiting_for": [], "root_verified": true}' ;;
*boot_id*) echo boot; cat running.json || exit 255 ;;
*) exit 255 ;;
esac
"#;

#[test]
fn a_seed_that_differs_from_the_inventory_is_listed() {
    let site = Site::empty();
    let define = |keys: &str| {
        let stage = format!(
            "provider: prepared, cidr: 192.0.2.0/24, owns_cidr: true, separate_repository: false, {keys}"
        );
        site.write(
            "inventory/hive.yml",
            &format!("plugin: hive_inventory\nname: example\nstages: {{private: {{{stage}}}}}"),
        );
    };
    let install = || {
        site.hive(&["seed", "p-hive0"]);
        let read = |name: &str| fs::read_to_string(site.path(".hive/private").join(name)).unwrap();
        let key = VerifyingKey::from_text(&read("seed-key.pub")).unwrap();
        let seed = key.open(&read("seeds/p-hive0.example.seed.json")).unwrap();
        site.write("running.json", &serde_json::to_string(&seed).unwrap());
    };
    let seed_lines = || {
        let before = site.files();
        let path = format!(
            "{}:{}",
            site.path("bin").display(),
            std::env::var("PATH").unwrap()
        );
        let output = Command::new(env!("CARGO_BIN_EXE_hive"))
            .args(["plan", "--json"])
            .current_dir(site.path(""))
            .env_clear()
            .env("PATH", path)
            .env("HIVE_CACHE", site.path("cache"))
            .output()
            .unwrap();
        assert!(site.files() == before, "the plan wrote files");
        let report: serde_json::Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        let list = |key: &str| report["plan"][key].as_array().unwrap().iter();
        let lines = list("changes")
            .chain(list("problems"))
            .map(ToString::to_string);
        Vec::from_iter(
            lines.filter(|line| line.contains(r#""seed""#) || line.contains("the seed of")),
        )
    };
    site.write("bin/ssh", SSH);
    fs::set_permissions(site.path("bin/ssh"), fs::Permissions::from_mode(0o755)).unwrap();
    define("ip_address_list: [192.0.2.4]");
    install();
    assert_eq!(seed_lines(), [""; 0]);

    define("ip_address_list: [192.0.2.9]");
    assert_has(
        &seed_lines().concat(),
        &["p-hive0.example", "update", "certificate"],
    );
    install();
    assert_eq!(seed_lines(), [""; 0]);

    fs::remove_file(site.path("running.json")).unwrap();
    assert_has(
        &seed_lines().concat(),
        &["the seed of p-hive0.example was not compared"],
    );

    // The new host has no keys yet.
    define("ip_address_list: [192.0.2.9, 192.0.2.10]");
    assert_has(&seed_lines().concat(), &["p-hive0.example", "peers"]);
}
