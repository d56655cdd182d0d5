//! Part of `cargo xtask bench volumes`: the same DRBD volume without encryption, on hive's, and on one set up by hand.

use hive_tests::cluster::Cluster;
use hive_tests::skipped;

use crate::network::{HOSTS, hosts, switch};

/// Each variant is set up this often, in turn with the others, because the machine's speed drifts.
const PASSES: usize = 3;
const ROUNDS: usize = 3;
const MIB: u32 = 16;
const SYNCED_WRITES: u32 = 256;
const NETWORK: &str = "192.168.77";

/// The unused root slot is the disk that hive does not encrypt. LVM sees it only under this name.
const PLAIN: &str =
    r#"dmsetup create hive-pool-bench --table "0 $(blockdev --getsz $spare) linear $spare 0""#;
const LUKS: &str = "printf key | cryptsetup luksFormat -q --pbkdf pbkdf2 --key-file - $spare
    printf key | cryptsetup open --key-file - $spare hive-pool-bench";
const POOL: &str = "vgcreate -q -ff -y bench /dev/mapper/hive-pool-bench
    lvcreate -q -y --type thin-pool --chunksize 128k --zero y --size 512m --name drbdpool bench";

/// MiB/s of large writes, and synced small writes per second.
#[derive(Clone, Copy)]
struct Rates([f64; 2]);

fn median(rounds: &[Rates]) -> Rates {
    Rates([0, 1].map(|column| {
        let mut rates = Vec::from_iter(rounds.iter().map(|round| round.0[column]));
        rates.sort_by(f64::total_cmp);
        rates[rates.len() / 2]
    }))
}

/// `mapping` is a script for the device below the pool; `None` uses hive's pool.
fn measure(cluster: &Cluster, mapping: Option<&str>, network: &str) -> Vec<Rates> {
    let group = mapping.map_or("drbdvg", |_| "bench");
    if let Some(mapping) = mapping {
        let spare = "spare=/dev/disk/by-partlabel/root-b; wipefs -qa $spare";
        cluster.each(&HOSTS, &format!("{spare}\n{mapping}\n{POOL}"));
    }
    cluster.each(
        &HOSTS,
        &format!(
            "lvcreate -q -y -V 128m -T {group}/drbdpool -n hand
             echo 'resource hand {{ device minor 250; disk /dev/{group}/hand; meta-disk internal;
                 on p-hive0 {{ address {network}.4:7250; }} on p-hive1 {{ address {network}.5:7250; }} }}' >/etc/drbd.d/hand.res
             drbdadm create-md --force hand
             drbdadm up hand"
        ),
    );
    let times = cluster.sh(
        HOSTS[0],
        &format!(
            r#"connected() {{ [ "$(drbdadm cstate hand)" = Connected ]; }}
             within 60 connected
             drbdadm -- --clear-bitmap new-current-uuid hand/0
             drbdadm primary hand
             write() {{ dd if=/dev/zero of=/dev/drbd250 status=none "$@"; }}
             write bs=1M count={MIB} oflag=direct
             for round in $(seq {ROUNDS}); do
                 start=$EPOCHREALTIME; write bs=1M count={MIB} oflag=direct
                 middle=$EPOCHREALTIME; write bs=4k count={SYNCED_WRITES} oflag=direct,dsync
                 echo $start $middle $EPOCHREALTIME
             done"#
        ),
    );
    let remove = format!("drbdadm down hand; rm /etc/drbd.d/hand.res; lvremove -q -y {group}/hand");
    cluster.each(&HOSTS, &remove);
    if mapping.is_some() {
        cluster.each(
            &HOSTS,
            "vgremove -q -y bench; dmsetup remove --retry hive-pool-bench",
        );
    }
    let rates = |line: &str| {
        let time = |n| line.split(' ').nth(n).unwrap().parse::<f64>().unwrap();
        Rates([
            f64::from(MIB) / (time(1) - time(0)),
            f64::from(SYNCED_WRITES) / (time(2) - time(1)),
        ])
    };
    times.lines().map(rates).collect()
}

/// Connects the hosts as 10.99.0.4 and .5.
fn tunnel_by_hand(cluster: &Cluster) {
    let keys = cluster.each(
        &HOSTS,
        "umask 077; wg genkey | tee /run/hand.key | wg pubkey",
    );
    for (index, host) in HOSTS.iter().enumerate() {
        let (own, peer, key) = (4 + index, 5 - index, &keys[1 - index]);
        cluster.sh(
            host,
            &format!(
                "ip link add hand type wireguard
                 wg set hand listen-port 51820 private-key /run/hand.key peer {key} endpoint {NETWORK}.{peer}:51820 allowed-ips 10.99.0.{peer}
                 ip address add 10.99.0.{own}/24 dev hand
                 ip link set hand up
                 nft 'add rule inet hive peers udp dport 51820 accept; add rule inet hive input iifname hand accept'"
            ),
        );
    }
}

#[test]
#[ignore = "suite bench"]
fn beside_encryption_by_hand() {
    if std::env::var_os("HIVE_BENCH").is_none() {
        return skipped("a benchmark; `cargo xtask bench volumes` runs it");
    }
    let cluster = &Cluster::running().unwrap_or_else(|| hosts("{disks: true, network: true}"));
    let mut rounds: [Vec<Rates>; 5] = Default::default();
    for _ in 0..PASSES {
        switch(cluster, false);
        rounds[0].extend(measure(cluster, Some(PLAIN), NETWORK));
        rounds[1].extend(measure(cluster, None, NETWORK));
        rounds[2].extend(measure(cluster, Some(LUKS), NETWORK));
        tunnel_by_hand(cluster);
        rounds[3].extend(measure(cluster, Some(PLAIN), "10.99.0"));
        cluster.each(&HOSTS, "ip link delete hand");
        switch(cluster, true);
        rounds[4].extend(measure(cluster, Some(PLAIN), NETWORK));
    }
    let [plain, luks, luks_by_hand, wireguard_by_hand, wireguard] = rounds.map(|all| median(&all));

    println!(
        "\n{:<28}{:>16}{:>20}",
        "", "1 MiB, MiB/s", "4 KiB synced, 1/s"
    );
    let row = |name: &str, Rates([large, small])| println!("{name:<28}{large:>16.2}{small:>20.2}");
    let ratio = |a: Rates, b: Rates| Rates([0, 1].map(|n| a.0[n] / b.0[n]));
    row("no encryption", plain);
    for (name, ours, by_hand) in [
        ("encryption.disks", luks, luks_by_hand),
        ("encryption.network", wireguard, wireguard_by_hand),
    ] {
        row(name, ours);
        row("  by hand", by_hand);
        row("  ratio to no encryption", ratio(ours, plain));
        row("  ratio to by hand", ratio(ours, by_hand));
    }
    let count = PASSES * ROUNDS;
    println!("Two replicas; the median of {count} rounds, by the hosts' clocks");
}
