//! `cargo xtask bench volumes`: random synchronous writes over 8 GiB, with hive's DRBD options and with others.
//!
//! Each variant is a pair of resources in one thin pool, connected over the loopback interface.

use hive_tests::cluster::Cluster;
use hive_tests::skipped;
use serde::Deserialize;

use super::{HOST, define, start};
use crate::volumes::table::median;

const ROUNDS: usize = 60;
/// The activity log is DRBD's largest, which needs more metadata. Flushes stay on, as without a protected write cache.
const TUNED: &str = "disk { al-extents 65534; }
    net { protocol C; max-buffers 36864; max-epoch-size 20000; sndbuf-size 0; rcvbuf-size 0; }";

/// One second of one variant.
#[derive(Deserialize)]
struct Sample {
    writes: f64,
    seconds: f64,
    log_updates: f64,
}

impl Sample {
    fn rate(&self) -> f64 {
        self.writes / self.seconds
    }
}

/// Connects the minors `primary` and `primary + 1`. `metadata` has options for `create-md`.
fn create_pair(cluster: &Cluster, primary: u16, options: &str, metadata: &str) {
    let host = |name: &str, minor: u16| {
        format!(
            "on {name} {{ address 127.0.0.1:7{minor}; device minor {minor}; disk /dev/drbdvg/bench{minor}; meta-disk internal; }}"
        )
    };
    for (minor, peer) in [(primary, primary + 1), (primary + 1, primary)] {
        let (own, peer) = (host(HOST, minor), host("peer", peer));
        cluster.sh(HOST, &format!(
            "lvcreate -qq --thin -V 9G -n bench{minor} drbdvg/drbdpool
             echo 'resource bench{minor} {{ {options} {own} {peer} }}' | cat /etc/drbd.d/global_common.conf - >/run/{minor}.conf
             drbdmeta --force {minor} v08 /dev/drbdvg/bench{minor} internal create-md {metadata}
             drbdadm -c /run/{minor}.conf up bench{minor}"
        ));
    }
    cluster.sh(
        HOST,
        &format!(
            "within 60 grep -q '^{primary}: cs:Connected' /proc/drbd
         drbdsetup new-current-uuid {primary} --clear-bitmap; drbdsetup primary {primary}"
        ),
    );
}

#[test]
#[ignore = "suite bench"]
fn beside_tuned_drbd() {
    if std::env::var_os("HIVE_BENCH").is_none() {
        return skipped("a benchmark; `cargo xtask bench volumes` runs it");
    }
    let cluster = &start();

    define(cluster, "volumes: {large: {fstype: xfs, size: 1G}}");
    cluster.ok(&["build-volumes"]);
    // All that precedes the handlers and hosts.
    let ours = cluster.sh(
        HOST,
        "sed '1,/^resource/d; /handlers {/,$d' /etc/drbd.d/large.res",
    );
    let control = String::from_iter(ours.lines().filter(|line| !line.contains("al-extents")));
    create_pair(cluster, 100, &ours, "");
    create_pair(
        cluster,
        102,
        TUNED,
        "--al-stripes 1 --al-stripe-size-kB 1024",
    );
    create_pair(cluster, 104, &control, "");
    let program = include_str!("random_writes.py");
    let output = cluster.sh(
        HOST,
        &format!("python3 - {ROUNDS} 100 102 104 <<'END'\n{program}END"),
    );
    let samples: [Vec<Sample>; 3] = serde_json::from_str(&output).unwrap();

    println!("\nRandom synchronous 4 KiB writes over 8 GiB; medians of {ROUNDS} rounds");
    println!(
        "{:<30}  writes/s  activity log updates/write  ratio (quartiles)",
        ""
    );
    let names = ["hive", "tuned by hand", "hive with the default log"];
    for (name, own) in names.iter().zip(&samples) {
        let rate = median(own.iter().map(Sample::rate).collect());
        let total = |of: fn(&Sample) -> f64| own.iter().map(of).sum::<f64>();
        let updates = total(|sample| sample.log_updates) / total(|sample| sample.writes);
        let pairs = own.iter().zip(&samples[1]);
        let mut ratios = Vec::from_iter(pairs.map(|(own, tuned)| own.rate() / tuned.rate()));
        ratios.sort_by(f64::total_cmp);
        let [low, ratio, high] = [1, 2, 3].map(|quartile| ratios[quartile * (ROUNDS - 1) / 4]);
        println!("{name:<30}{rate:>10.0}{updates:>28.3}  {ratio:.2} ({low:.2} to {high:.2})");
    }
    println!("Target: a ratio of at least 0.9");
}
