//! Hosts that are sick but running, under PostgreSQL. It is also part of `cargo xtask bench failover`: times are
//! printed, not judged. `HIVE_BOXES` selects cases, and `HIVE_CLUSTER` reuses the site of an earlier run.

mod database;
mod hosts;
mod storage;

use std::fs;
use std::time::Duration;

use hive_tests::Site;
use hive_tests::cluster::Cluster;

use database::Database;

/// Returns the longest time without a commit, if the fault is one that hive recovers from by itself.
type Case = fn(&Database) -> Option<Duration>;

const CASES: [(&str, &str, Case); 11] = [
    ("O3", "A neighbor leaks memory", hosts::leaking_neighbor),
    ("O6", "The file system dies", storage::dead_file_system),
    ("O4", "dockerd hangs", hosts::hung_docker),
    (
        "disk",
        "The primary's disk fails",
        storage::failed_primary_disk,
    ),
    ("O5", "The primary's disk hangs", storage::hung_disk),
    (
        "O7",
        "A disk fails without quorum",
        storage::failed_disk_without_quorum,
    ),
    (
        "calm",
        "Load and a restart of Docker",
        hosts::no_false_takeover,
    ),
    ("hived", "hived hangs", hosts::hung_daemon),
    ("link", "The link to the leader breaks", hosts::broken_link),
    (
        "fence",
        "The fence handler dies",
        storage::dead_fence_handler,
    ),
    (
        "replace",
        "Replicas differ, and a disk stays failed",
        storage::verify_and_replace,
    ),
];

/// A second volume on the database's hosts, which no task mounts.
const SPARE: &str = "  spare:
    image:
      packages: [postgresql-17]
    replicas: 0
    volumes:
      - {source: spare, target: /srv, type: volume, drbd: {fstype: ext4, size: 32M, diskless: [p-hive2]}}
";

fn start() -> Cluster {
    let site = Site::new();
    println!("site: {}", site.path("").display());
    site.ok(&["set", "zabbix", "false"]);
    let services = [include_str!("../services.yml"), SPARE].concat();
    fs::write(site.path("inventory/services.yml"), services).unwrap();
    site.ok(&["apply", "--yes"]);
    Cluster::of(site)
}

#[test]
#[ignore = "suite sick"]
fn postgresql_returns_from_a_sick_host_and_loses_no_row() {
    let database = Database::new(Cluster::running().unwrap_or_else(start));
    let selected = std::env::var("HIVE_BOXES").ok();
    let is_selected = |id: &str| {
        selected
            .as_ref()
            .is_none_or(|s| s.split(',').any(|s| s == id))
    };
    let mut table = String::new();
    for (id, title, case) in CASES.into_iter().filter(|case| is_selected(case.0)) {
        println!("== {id}: {title}");
        database.wait_until_healthy();
        let gap = case(&database);
        database.check_rows();
        let gap = gap.map_or("-".into(), |gap| format!("{:.0} s", gap.as_secs_f64()));
        println!("== {id} passed: {gap}");
        table += &format!("| {title} | {gap} |\n");
    }
    assert!(!table.is_empty(), "HIVE_BOXES selects no case");
    database.wait_until_healthy();
    database.check_rows();
    println!("| Fault | Longest time without a commit |\n|---|---|\n{table}");
}
