//! `examples/https` passes its own tests.

use std::fs;
use std::process::Command;

use hive_tests::{cloud_guest, is_root, skipped};

use crate::site::Tested;

/// What namespaces cannot show: a job on a mirrored volume, and the counters of real cgroups.
const JOBS: &str = "#!/bin/sh -ex
hive job run db -- cat /data/db/PG_VERSION | grep -x 17
hive top | grep '^db .* MiB'
";

#[test]
#[ignore = "suite https"]
fn the_example_keeps_its_certificate_and_data_through_a_failover() {
    if !is_root() {
        return skipped("a network namespace requires root");
    }
    let site = Tested::new();
    for directory in ["inventory", "tests"] {
        fs::remove_dir_all(site.0.path(directory)).unwrap();
    }
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/https/.");
    let mut copy = Command::new("cp");
    copy.args(["-r", example]).arg(site.0.path(""));
    assert!(copy.status().unwrap().success());
    fs::copy(
        site.0.path("tests/2-backup.sh"),
        site.0.path("tests/2-jobs.sh"),
    )
    .unwrap();
    fs::write(site.0.path("tests/2-jobs.sh"), JOBS).unwrap();
    // This fills the cache, so that the rest needs no route out.
    site.0.ok(&["bundle", "create", "site.bundle"]);
    fs::remove_file(site.0.path("site.bundle")).unwrap();
    cloud_guest::isolate();

    let tests = ["1-https", "2-backup", "2-jobs", "2-update", "3-failover"];
    let report = site.test(
        &[&tests[..], &["--failover", "--cut", "follower"]].concat(),
        0,
    );
    let cases = report["cases"].as_array().unwrap().iter();
    let tests = cases.filter(|case| case["group"] == "tests");
    let results = Vec::from_iter(tests.map(|case| &case["result"]));
    assert_eq!(results, ["passed"; 5]);
    let probes = report["failover"][0]["probes"].as_array().unwrap();
    let kinds = Vec::from_iter(probes.iter().map(|probe| &probe["kind"]));
    assert_eq!(kinds, ["address", "volume", "volume", "script"]);
    assert!(probes.iter().all(|probe| probe["responding"] == true));
}
