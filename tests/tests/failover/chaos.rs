//! `hive test --chaos` on a site with PostgreSQL, a placement set and a virtual IP. `HIVE_SEED` selects other rounds.

use std::fs;

use hive_tests::{cloud_guest, is_root, skipped};

use crate::site::Tested;

const SECOND_VOLUME: &str =
    "      - {source: db_more, target: /opt, type: volume, drbd: {fstype: ext4, size: 32M}}\n";
/// A request for TLS, to which PostgreSQL responds with one byte.
const PROBE: &str =
    r"exec 3<>/dev/tcp/192.168.77.90/5432; printf '\0\0\0\10\4\322\26\57' >&3; read -rn1 -u3";

#[test]
#[ignore = "suite chaos"]
fn a_database_survives_each_fault() {
    let site = Tested::new();
    fs::write(
        site.0.path("inventory/services.yml"),
        [include_str!("services.yml"), SECOND_VOLUME].concat(),
    )
    .unwrap();
    fs::create_dir_all(site.0.path("tests/probes")).unwrap();
    fs::write(site.0.path("tests/probes/db.sh"), PROBE).unwrap();
    let seed = std::env::var("HIVE_SEED").unwrap_or("1".into());
    let report = site.test(
        &[
            "--chaos",
            "--seed",
            &seed,
            "--rounds",
            "14",
            "--timeout",
            "300",
        ],
        0,
    );
    let rounds = report["cases"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|case| case["group"] == "chaos");
    assert_eq!(
        Vec::from_iter(rounds.map(|case| &case["result"])),
        ["passed"; 14]
    );
}

/// Runs scenarios on examples/https, which has PostgreSQL and a domain behind a virtual IP. With `HIVE_BOXES`, only
/// those. With `HIVE_BASELINE`, the hosts are of that release.
fn scenarios_pass(all: &str) {
    if !is_root() {
        return skipped("a network namespace requires root");
    }
    let site = Tested::new();
    for directory in ["inventory", "tests"] {
        fs::remove_dir_all(site.0.path(directory)).unwrap();
    }
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/https/.");
    let copied = std::process::Command::new("cp")
        .args(["-r", example])
        .arg(site.0.path(""))
        .status();
    assert!(copied.unwrap().success());
    // This fills the cache, so that the rest needs no route out.
    site.0.ok(&["bundle", "create", "site.bundle"]);
    fs::remove_file(site.0.path("site.bundle")).unwrap();
    cloud_guest::isolate();

    let selected = std::env::var("HIVE_BOXES").unwrap_or(all.into());
    let baker = std::env::var("HIVE_BASELINE").map(|path| format!("--bake-with={path}"));
    let mut options = vec!["--chaos", "--scenario", &selected, "--timeout", "300"];
    options.extend(baker.as_deref());
    let report = site.test(&options, 0);
    let cases = report["cases"].as_array().unwrap().iter();
    let passed = cases.filter(|case| case["group"] == "chaos" && case["result"] == "passed");
    assert_eq!(passed.count(), selected.split(',').count());
}

#[test]
#[ignore = "suite ordinary"]
fn ordinary_work_disturbs_nothing() {
    scenarios_pass("busy,pause-docker,election,build,backup,verify,deploy,rotate-keys");
}

#[test]
#[ignore = "suite chaos"]
fn a_database_survives_correlated_faults() {
    scenarios_pass(
        "both-disks-fail,both-disks-hang,all-dockers-hang,fault-while-off,fault-during-rollout",
    );
}
