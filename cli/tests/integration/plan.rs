//! `hive plan`, `hive apply` and the warnings of `hive all`, as far as they need no host.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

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
fn all_warns_of_skipped_phases_whose_inputs_changed() {
    let site = Site::sample();
    site.services("services:\n  web: {image: nginx}\n");
    // These phases have nothing to do, and need no host for it.
    for phase in ["build-images", "build-volumes"] {
        assert_has(&site.hive(&[phase]), &["exit 0"]);
    }
    site.hive(&["set", "start_phase", "initialize-services"]);
    site.services("# A comment is no change.\nservices:\n  web: {image: nginx}\n");
    assert!(!site.hive(&["all"]).contains("warning"));
    site.services("services:\n  web: {image: {packages: [busybox]}, volumes: [{source: data, target: /d, type: volume, driver: local}]}\n");
    assert_has(
        &site.hive(&["all"]),
        &[
            "exit 0",
            "warning: skipping build-images, although its inputs changed (web); run `hive -s private apply`",
            "warning: skipping build-volumes, although its inputs changed (volume data)",
        ],
    );
}
