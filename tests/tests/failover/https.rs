//! `examples/https` passes its own tests, and is upgraded from the release before.

use std::fs;
use std::process::Command;

use hive_tests::released::{released_cli, run};
use hive_tests::swarm::patience;
use hive_tests::{Site, cloud_guest, is_root, skipped};

use crate::site::Tested;

/// What namespaces cannot show: a job on a mirrored volume, and the counters of real cgroups.
const JOBS: &str = "hive job run db -- cat /data/db/PG_VERSION | grep -x 17
hive top | grep '^db .* MiB'
";

/// Prints the longest time without a response after the address holder's power failure, by the hosts' clock.
const GAP: &str = r#". tests/lib/client.sh
holder=$(holder)
client=$(printf '%s\n' $HIVE_TEST_HOSTS | grep -vx "$holder" | head -n 1)
hive ps app
page "$client"
log=$(mktemp)
hive ssh -t "$client" -- bash >"$log" <<END &
while [ \$SECONDS -lt 60 ]; do
    (curl -fsm 5 --connect-timeout 1 --cacert $root --resolve $domain:443:$address https://$domain/ping && cut -d' ' -f1 /proc/uptime) &
    sleep 0.5
done
wait
curl -fsm 30 --cacert $root --resolve $domain:443:$address https://$domain/ping
END
probe=$!
until [ "$(wc -l <"$log")" -ge 3 ]; do kill -0 $probe; sleep 1; done
hive fault power-cut "$holder"
wait $probe
sort -n "$log" | awk 'NR > 1 && $1 - last > gap { gap = $1 - last } { last = $1 } END { print "gap in HTTPS: " gap " s" }'
"#;
const PAGE: &str = "curl -fsSk --resolve www.https.example:443:192.168.81.100 --max-time 15 --retry 60 --retry-delay 2 \
    --retry-all-errors https://www.https.example/";
const ROOT: &str = "/data/caddy/pki/authorities/local/root.crt";

pub fn copy_example(site: &Site, name: &str) {
    for directory in ["inventory", "tests"] {
        fs::remove_dir_all(site.path(directory)).unwrap();
    }
    let example = format!("{}/../examples/{name}/.", env!("CARGO_MANIFEST_DIR"));
    let mut copy = Command::new("cp");
    copy.args(["-r", &example]).arg(site.path(""));
    assert!(copy.status().unwrap().success());
}

#[test]
#[ignore = "suite https"]
fn the_example_keeps_its_certificate_and_data_through_a_failover() {
    if !is_root() {
        return skipped("a network namespace requires root");
    }
    let site = Tested::new();
    copy_example(&site.0, "https");
    site.script("2-jobs.sh", JOBS);
    site.script("3-gap.sh", GAP);
    // This fills the cache, so that the rest needs no route out.
    site.0.ok(&["bundle", "create", "site.bundle"]);
    fs::remove_file(site.0.path("site.bundle")).unwrap();
    cloud_guest::isolate();

    let tests = [
        "1-https",
        "2-backup",
        "2-jobs",
        "2-update",
        "3-failover",
        "3-gap",
    ];
    let report = site.test(
        &[&tests[..], &["--failover", "--cut", "follower"]].concat(),
        0,
    );
    let cases = report["cases"].as_array().unwrap().iter();
    let tests = cases.filter(|case| case["group"] == "tests");
    let results = Vec::from_iter(tests.map(|case| &case["result"]));
    assert_eq!(results, ["passed"; 6]);
    let probes = report["failover"][0]["probes"].as_array().unwrap();
    let kinds = Vec::from_iter(probes.iter().map(|probe| &probe["kind"]));
    assert_eq!(kinds, ["address", "volume", "volume", "script"]);
    assert!(probes.iter().all(|probe| probe["responding"] == true));
}

/// The hosts keep their image, so this also shows that the new proxy works on hosts of that release.
#[test]
#[ignore = "suite https"]
fn a_released_site_gets_the_new_proxy_and_keeps_its_ca() {
    if !is_root() {
        return skipped("a network namespace requires root");
    }
    let (old, site) = (released_cli(), Site::new());
    let (root, timeout) = (site.path(""), patience().as_secs().to_string());
    copy_example(&site, "https");
    // That release and its hosts have no dumps.
    let services = site.path("inventory/services.yml");
    let text = fs::read_to_string(&services).unwrap();
    fs::write(services, text.replace("    dump: postgres\n", "")).unwrap();
    // This fills the cache for both releases, so that the rest needs no route out.
    run(&old, &root, &["bundle", "create", "old.bundle"]);
    run(&old, &root, &["bake"]);
    let old_lock = fs::read(site.path("hive.lock")).unwrap();
    site.ok(&["bundle", "create", "new.bundle"]);
    let new_lock = fs::read(site.path("hive.lock")).unwrap();
    fs::write(site.path("hive.lock"), old_lock).unwrap();
    cloud_guest::isolate();

    let apply = ["apply", "--yes", "--timeout", &timeout];
    run(&old, &root, &apply);
    let ssh = |command: &str| {
        site.ok(&Vec::from_iter(
            ["ssh", "--"].into_iter().chain(command.split_whitespace()),
        ))
    };
    let authority = || site.ok(&["exec", "hive-proxy", "--", "cat", ROOT]);
    assert!(ssh(PAGE).contains("This is visit 1."));
    let before = authority();

    fs::write(site.path("hive.lock"), new_lock).unwrap();
    site.ok(&apply);
    assert!(ssh(PAGE).contains("This is visit 2."));
    assert_eq!(authority(), before);
    assert!(ssh("docker service ls -f name=hive-proxy").contains("3/3"));
    site.ok(&["exec", "hive-proxy", "--", "hive-proxy", "proxy", "check"]);
}
