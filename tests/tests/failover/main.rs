//! `hive test --failover` on three VMs. It is also `cargo xtask bench failover`: times are printed, not judged.
#![allow(clippy::unwrap_used)]

#[path = "../runner/site.rs"]
mod site;

use std::fs;

use hive_tests::said;
use site::{COPY, Tested};

/// Returns the seconds without PostgreSQL after its host, the leader, lost power.
fn outage(options: &[&str]) -> f64 {
    let site = Tested::new();
    fs::write(
        site.0.path("inventory/services.yml"),
        include_str!("services.yml"),
    )
    .unwrap();
    site.script("prepare", include_str!("prepare.sh"));
    let report = site.test(&[&["--failover", "--keep", "prepare"], options].concat(), 0);
    for host in ["p-hive0", "p-hive1"] {
        let journal = "sudo journalctl -q -o short-precise -t hived -t kernel | grep -E 'evict|moving|db_data|role|EXT4' | tail -n 80";
        println!(
            "{}",
            said(&site.0.hive(&["-r", COPY, "ssh", "-t", host, "--", journal]))
        );
    }
    assert_eq!(
        site.0
            .ok(&["-r", COPY, "exec", "db", "--", "psql", "-Atc", "TABLE kept"]),
        "42\n"
    );
    let cuts = report["failover"].as_array().unwrap();
    let results: Vec<_> = cuts
        .iter()
        .map(|cut| &cut["services"]["db"]["result"])
        .collect();
    assert_eq!(results, ["recovered", "recovered", "unaffected"]);
    assert_eq!(cuts[0]["leader"], true);
    cuts[0]["services"]["db"]["seconds"].as_f64().unwrap()
}

#[test]
fn postgresql_survives_a_power_cut_of_each_host() {
    let seconds = outage(&[]);
    println!("PostgreSQL outage when the leader loses power: {seconds:.0} s");
    match std::env::var("HIVE_BASELINE") {
        Ok(program) => {
            let baseline = outage(&["--bake-with", &program]);
            println!(
                "{seconds:.0} s against a baseline of {baseline:.0} s: ratio {:.2}",
                seconds / baseline
            );
        }
        Err(_) => {
            println!("For a baseline, set HIVE_BASELINE to the absolute path of an older hive.")
        }
    }
}
