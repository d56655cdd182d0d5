//! `examples/compose` passes its own tests, and adopts a stack that has local data.

use std::fs;

use hive_tests::{cloud_guest, is_root, skipped};

use crate::https::copy_example;
use crate::site::Tested;

#[test]
#[ignore = "suite compose"]
fn an_application_keeps_its_uploads_through_a_restore_and_a_power_failure() {
    if !is_root() {
        return skipped("a network namespace requires root");
    }
    let site = Tested::new();
    copy_example(&site.0, "compose");
    site.script("4-migrate.sh", include_str!("compose_migration.sh"));
    // This fills the cache, so that the rest needs no route out.
    site.0.ok(&["bundle", "create", "site.bundle"]);
    fs::remove_file(site.0.path("site.bundle")).unwrap();
    cloud_guest::isolate();

    let report = site.test(&["--keep", "--timeout", "1200"], 0);
    let cases = report["cases"].as_array().unwrap().iter();
    let tests = cases.filter(|case| case["group"] == "tests");
    assert_eq!(
        Vec::from_iter(tests.map(|case| &case["result"])),
        ["passed"; 4]
    );
}
