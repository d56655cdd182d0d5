//! `hive test --failover` with PostgreSQL. It is also `cargo xtask bench failover`: times are printed, not judged.

use std::collections::BTreeSet;
use std::fs;

use hive_tests::said;
use serde_json::Value;

use crate::site::{COPY, Tested};

const CUTS: [&str; 2] = ["follower", "leader"];
const PROBES: [&str; 3] = ["script", "address", "volume"];

/// The longest gap of each of [`PROBES`] in each of [`CUTS`].
type Gaps = [[f64; 3]; 2];

fn new_site() -> Tested {
    let site = Tested::new();
    if std::env::var_os("HIVE_BASELINE").is_some() {
        // Releases up to 0.3.0 lack this tuning for emulated CPUs, which would distort the comparison.
        site.0
            .image("kernel_arguments: [systemd.mask=hive-timer-slack.service]");
    }
    let services = include_str!("services.yml");
    fs::write(site.0.path("inventory/services.yml"), services).unwrap();
    fs::create_dir(site.0.path("tests/probes")).unwrap();
    let probe = site.0.path("tests/probes/insert.sh");
    fs::write(probe, include_str!("insert.sh")).unwrap();
    site.script("prepare", include_str!("prepare.sh"));
    site
}

/// Measures `HIVE_ROUNDS` times on one stage.
fn median_gaps(site: &Tested, options: &[&str]) -> Gaps {
    let count = std::env::var("HIVE_ROUNDS").map_or(1, |text| text.parse().unwrap());
    let rounds = Vec::from_iter((0..count).map(|round| {
        let reuse = (round > 0).then_some("--reuse");
        let gaps = gaps(site, &[options, reuse.as_slice()].concat());
        println!("longest gaps of {PROBES:?} when cutting {CUTS:?}: {gaps:.1?}");
        gaps
    }));
    std::array::from_fn(|cut| {
        std::array::from_fn(|probe| {
            let mut seconds = Vec::from_iter(rounds.iter().map(|gaps| gaps[cut][probe]));
            seconds.sort_by(f64::total_cmp);
            seconds[count / 2]
        })
    })
}

/// Cuts the database's host as a follower, then as the leader.
fn gaps(site: &Tested, options: &[&str]) -> Gaps {
    let cuts = ["--failover", "--cut", CUTS[0], "--cut", CUTS[1]];
    let report = site.test(&[&cuts[..], &["--keep", "prepare"], options].concat(), 0);
    let cuts = report["failover"].as_array().unwrap();

    let journal = "sudo journalctl -q -o short-precise -t hived -t follow-swarm-service -t kernel | tail -n 120";
    let last_cut = cuts[1]["host"].as_str().unwrap();
    let mut journals = String::new();
    for host in ["p-hive0", "p-hive1", "p-hive2"] {
        if host != last_cut {
            let output = site.0.hive(&["-r", COPY, "ssh", "-t", host, "--", journal]);
            println!("== {host}\n{}", said(&output));
            journals += &said(&output);
        }
    }
    no_acknowledged_row_is_lost(site, cuts);
    if !options.contains(&"--bake-with") {
        for step in ["STEP=election", "STEP=standby"] {
            assert!(journals.contains(step), "no {step}");
        }
    }
    [0, 1].map(|index| {
        let cut = &cuts[index];
        assert_eq!(cut["leader"], CUTS[index] == "leader");
        assert_eq!(cut["services"]["db"]["result"], "recovered");
        let probes = cut["probes"].as_array().unwrap();
        PROBES.map(|kind| {
            let probe = probes.iter().find(|probe| probe["kind"] == kind).unwrap();
            probe["longest_gap_seconds"].as_f64().unwrap()
        })
    })
}

fn no_acknowledged_row_is_lost(site: &Tested, cuts: &[Value]) {
    let query = ["-r", COPY, "exec", "db", "--", "psql", "-Atc", "TABLE kept"];
    let rows = site.0.ok(&query);
    let rows = BTreeSet::from_iter(rows.lines());
    for cut in cuts {
        let host = cut["host"].as_str().unwrap();
        let log = format!(".hive/test/private/results/failover/{host}/probes.log");
        let log = fs::read_to_string(site.0.path(&log)).unwrap();
        let acknowledged = log.lines().filter_map(|l| l.strip_prefix("committed "));
        let acknowledged = BTreeSet::from_iter(acknowledged);
        assert!(acknowledged.len() > 5, "{log}");
        let lost = Vec::from_iter(acknowledged.difference(&rows));
        assert!(lost.is_empty(), "lost rows: {lost:?}");
        let count = acknowledged.len();
        println!("all {count} rows acknowledged around the cut of {host} exist");
    }
}

#[test]
#[ignore = "suite failover"]
fn postgresql_survives_a_power_cut_of_a_follower_and_of_the_leader() {
    let site = new_site();
    let ours = median_gaps(&site, &[]);
    println!("medians: {ours:.1?}");
    let Ok(program) = std::env::var("HIVE_BASELINE") else {
        // An election that hive starts fails these rounds.
        let rounds = ["--chaos", "--scenario", "busy,pause-docker", "--reuse"];
        let report = site.test(&rounds, 0);
        let cases = report["cases"].as_array().unwrap().iter();
        let passed = cases.filter(|case| case["group"] == "chaos" && case["result"] == "passed");
        assert_eq!(passed.count(), 2);
        println!("For a baseline, set HIVE_BASELINE to the absolute path of an older hive.");
        return;
    };
    drop(site);
    let baseline = median_gaps(&new_site(), &["--bake-with", &program]);
    for (cut, (ours, baseline)) in CUTS.iter().zip(ours.iter().zip(baseline)) {
        for (probe, (ours, baseline)) in PROBES.iter().zip(ours.iter().zip(baseline)) {
            let ratio = ours / baseline;
            println!("{cut:<9}{probe:<8}{ours:5.1} s, baseline {baseline:5.1} s, ratio {ratio:.2}");
        }
    }
}
