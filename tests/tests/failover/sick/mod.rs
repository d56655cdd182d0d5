//! Hosts that are sick but running, under PostgreSQL. It is also part of `cargo xtask bench failover`: times are
//! printed, not judged. `HIVE_BOXES` selects cases, and `HIVE_CLUSTER` reuses the site of an earlier run.

mod database;
mod hosts;
mod storage;

use std::fs;
use std::time::Duration;

use hive_tests::Site;
use hive_tests::cluster::Cluster;

use database::{Database, Roles};

/// Which host leads the swarm at the start of a case.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Leader {
    Primary,
    Third,
    NotPrimary,
    Any,
}

impl Leader {
    fn is(self, leader: &str, roles: Roles) -> bool {
        match self {
            Self::Primary => leader == roles.primary,
            Self::Third => leader == roles.third,
            Self::NotPrimary => leader != roles.primary,
            Self::Any => true,
        }
    }
}

/// Returns the longest time without a commit, if the fault is one that hive recovers from by itself.
type Fault = fn(&Database) -> Option<Duration>;

/// The first case whose leader fits runs next, since moving the leader is slow. [`LAST`] runs last.
#[rustfmt::skip]
const CASES: [(&str, &str, Leader, Fault); 22] = [
    ("O4", "dockerd hangs on the leader", Leader::Primary, hosts::hung_docker),
    ("leader", "The leader loses power", Leader::Primary, hosts::power_failure),
    ("link", "The link to the leader breaks", Leader::Third, hosts::broken_link),
    ("follower", "A follower loses power", Leader::NotPrimary, hosts::power_failure),
    ("O5", "The primary's disk hangs", Leader::Any, storage::hung_disk),
    ("O3", "A neighbor leaks memory", Leader::Any, hosts::leaking_neighbor),
    ("O6", "The file system dies", Leader::Any, storage::dead_file_system),
    ("crash", "The file system dies, and the database exits", Leader::Any, storage::crash_on_dead_file_system),
    ("hived", "hived hangs", Leader::Any, hosts::hung_daemon),
    ("O7", "A disk fails without quorum", Leader::Any, storage::failed_disk_without_quorum),
    ("calm", "Load and a restart of Docker", Leader::Any, hosts::no_false_takeover),
    ("disk", "The primary's disk fails", Leader::Any, storage::failed_primary_disk),
    ("fence", "The fence handler dies", Leader::Any, storage::dead_fence_handler),
    ("accept", "A failed disk is accepted", Leader::Any, storage::accept_failed_disk),
    ("both", "Both disks fail", Leader::Any, storage::both_disks_fail),
    ("differ", "Both disks fail, and the replicas differ", Leader::Any, storage::both_disks_fail_and_differ),
    ("verify", "A deployment and a failover during a verify", Leader::Any, storage::deployment_during_verify),
    ("quorum", "A disk hangs while a manager is off", Leader::Any, storage::hung_disk_without_spare_manager),
    ("split", "A replica diverges", Leader::Any, storage::split_brain),
    ("resyncs", "Three volumes resync", Leader::Any, storage::concurrent_resyncs),
    ("advice", "Daemons stop on the third host", Leader::Any, hosts::stopped_daemons),
    (LAST, "Replicas differ, and a disk stays failed", Leader::Any, storage::verify_and_replace),
];
/// It moves the database away from the other volumes.
const LAST: &str = "replace";

/// Further volumes on the database's hosts, which no task mounts.
const SPARE: &str = "  spare:
    image:
      packages: [postgresql-17]
    replicas: 0
    volumes:
      - {source: spare, target: /srv, type: volume, drbd: {fstype: ext4, size: 32M, diskless: [p-hive2]}}
      - {source: spare2, target: /opt, type: volume, drbd: {fstype: ext4, size: 32M, diskless: [p-hive2]}}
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
    let mut cases = Vec::from_iter(CASES.into_iter().filter(|case| is_selected(case.0)));
    while !cases.is_empty() {
        database.wait_until_healthy();
        let (leader, roles) = (database.leader(), database.roles());
        let next = cases.iter().position(|case| case.2.is(&leader, roles));
        let Some(next) = next.filter(|next| *next == 0 || cases[*next].0 != LAST) else {
            println!("== moving the leader from {leader}");
            database.cluster.sh(&leader, "systemctl restart docker");
            continue;
        };
        let (id, title, _, case) = cases.remove(next);
        println!("== {id}: {title} (leader {leader}, {roles:?})");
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
