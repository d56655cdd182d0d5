//! The sample site on three hosts.

use hive_tests::{cloud_guest, is_root, skipped};

use crate::site::Tested;

const POWER_FAILURE: &str = r#"[ "$(hive docker node ls -f role=manager | grep -c Ready)" = 3 ]
host=$(hive docker service ps -f desired-state=running --format '{{.Node}}' web)
client=$(printf '%s\n' $HIVE_TEST_HOSTS | grep -vx "$host" | head -n 1)
hive exec web -- sh -c 'uname -m >/srv/kept && sync -f /srv'
hive fault power-cut "$host"
hive ssh -t "$client" -- curl -fsS -m 5 --retry 60 --retry-delay 2 --retry-all-errors http://127.0.0.1/kept | grep aarch64"#;

#[test]
#[ignore = "suite arm64"]
fn a_mirrored_volume_follows_a_power_failure() {
    if !is_root() {
        return skipped("a network namespace requires root");
    }
    let site = Tested::new();
    site.0.image("architecture: arm64");
    site.script("z-power-failure.sh", POWER_FAILURE);
    // This fills the cache, so that the rest needs no route out.
    site.0.ok(&["bundle", "create", "site.bundle"]);
    std::fs::remove_file(site.0.path("site.bundle")).unwrap();
    cloud_guest::isolate();

    let report = site.test(&["--keep"], 0);
    let cases = report["cases"].as_array().unwrap().iter();
    let tests = cases.filter(|case| case["group"] == "tests");
    assert_eq!(
        Vec::from_iter(tests.map(|case| &case["result"])),
        ["passed"; 2]
    );
}
