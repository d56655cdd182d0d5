//! `cargo xtask bench backup`.

#![allow(clippy::unwrap_used)]

#[path = "repository/mock_lvm.rs"]
mod mock_lvm;
#[path = "repository/mock_volumes.rs"]
mod mock_volumes;
#[allow(dead_code, reason = "shared with the other test program")]
#[path = "repository/stage.rs"]
mod stage;

use std::time::Instant;

use serde_json::json;

use crate::stage::{Host, Stage, available, stdout};

#[test]
#[ignore = "suite bench"]
fn two_gigabytes_beside_docker_exec_tar() {
    if !available(&["time"]) {
        return;
    }
    let stage = Stage::start();
    // One tenth is random and the rest is zeros. Holes would favor hive, which skips them.
    stage.worker.sh("mkdir /var/data; for n in $(seq 100); do head -c 2000000 /dev/urandom >/var/data/$n; done; for file in /var/data/*; do head -c 18000000 /dev/zero >>$file; done");
    stage.service("app", "--mount type=bind,src=/usr,dst=/usr,ro --mount type=bind,src=/var/data,dst=/data box sleep 1d");
    stage.worker.sh("cat /var/data/* >/dev/null");
    println!(
        "{:<44} wall, client CPU (user + system), peak memory of the largest process",
        "2 GB"
    );
    let timed = |command: &str| {
        format!(
            "env time -o /run/time -f '%e s, %U + %S s, %M KiB' sh -c '{command}'; cat /run/time"
        )
    };
    for (flags, key, value) in [
        ("-czf", "directory", "/data"),
        ("-cf", "backup_command", "tar -cf - -C /data ."),
    ] {
        let baseline = timed(&format!(
            "docker exec $(docker ps -q) sh -c \"tar {flags} - -C /data .\" >/var/baseline && sync /var/baseline"
        ));
        println!(
            "{:<44} {}",
            format!("docker exec tar {flags}, on the same host"),
            stage.worker.sh(&format!("{baseline}; rm /var/baseline"))
        );
        stage.configure(json!({"scripts": {"app": [{"name": "data", "ext": "tar", key: value}]}}));
        println!(
            "{:<44} {}",
            format!("hive-backup.sh, {key}, over TLS"),
            stage.repository.sh(&timed("hive-backup.sh"))
        );
    }
    let agent = "grep VmHWM /proc/$(ss -Hltnp sport = :10053 | grep -oP 'pid=\\K[0-9]+')/status";
    println!(
        "{:<44} {}",
        "hive-agent on the service's host",
        stage.worker.sh(agent)
    );
}

/// Writes `$bytes`, of which half are random: nine tenths in files of 9 MB, and the rest in files of 64 kB.
/// With `$step` 100, it rewrites every hundredth file.
const GENERATE: &str = r#"cd /var/volumes/data; python3 -c "import os
for name, count, blocks in (('large', $bytes // 10**7, 2250), ('small', $bytes // 640000, 16)):
    for n in range(0, count, $step):
        os.makedirs(f'{name}{n // 100}', exist_ok=True)
        open(f'{name}{n // 100}/{n}', 'wb').write(b''.join(os.urandom(2000) + bytes(2000) for _ in range(blocks)))"
    sync -f ."#;
/// Appends the peak memory of each restic on this host to /run/peaks.
const WATCH_MEMORY: &str = r#"setsid sh -c 'while sleep 0.25; do
    for pid in $(pidof restic); do grep VmHWM /proc/$pid/status >>/run/peaks; done; done' >/dev/null 2>&1 </dev/null &"#;

/// The seconds that `work` takes, and the peak MB of restic on `host`.
fn measure(host: &Host, work: impl FnOnce() -> String) -> (f64, f64) {
    host.sh("sync -f /var; : >/run/peaks");
    let start = Instant::now();
    work();
    let seconds = start.elapsed().as_secs_f64();
    let peak = host.sh("tr -dc '0-9\n' </run/peaks | sort -n | tail -1");
    (seconds, peak.parse::<f64>().unwrap() / 1024.0)
}

/// It needs twice the largest size in `/tmp`.
#[test]
#[ignore = "suite bench"]
fn volumes_beside_plain_restic() {
    if !available(&["restic", "python3", "mkfs.xfs"]) {
        return;
    }
    let sizes = std::env::var("HIVE_GIGABYTES").unwrap_or("2,20".into());
    for size in sizes.split([',', ' ']) {
        let (stage, bytes) = (Stage::start(), size.parse::<f64>().unwrap() * 1e9);
        let (worker, repository) = (&stage.worker, &stage.repository);
        mock_lvm::start(&stage, &["data"], (bytes * 1.1) as u64 + (300 << 20));
        worker.sh(WATCH_MEMORY);
        let generate = |step| worker.sh(&format!("bytes={bytes:.0} step={step}; {GENERATE}"));
        let restic = "restic -q --insecure-no-password -r /var/plain";
        let backups = |init: &str| {
            // Like hive's, this snapshot is not in the page cache.
            worker.sh("fsfreeze -f /var/volumes/data; lvcreate --snapshot --setactivationskip n --name plain shm/data
                fsfreeze -u /var/volumes/data; mkdir -p /run/plain; mount -o ro,nouuid /dev/shm/plain /run/plain");
            let plain = measure(worker, || {
                worker.sh(&format!("{init}; cd /run/plain/data; {restic} backup ."))
            });
            worker.sh("umount /run/plain; lvremove --yes shm/plain");
            (measure(worker, || repository.sh("hive-backup.sh")), plain)
        };
        let totals = || {
            let scripts = [
                "du -sb /home/admin/backup | cut -f1",
                "awk '/eth0/ {print $2}' /proc/net/dev",
            ];
            scripts.map(|script| repository.sh(script).parse::<f64>().unwrap())
        };
        let print =
            |label: &str, ((hive, hive_peak), (plain, plain_peak)): ((f64, f64), (f64, f64))| {
                println!(
                    "{size} GB, {label}: {hive:.1} s and {hive_peak:.0} MB; restic {plain:.1} s and {plain_peak:.0} MB; ratio {:.2}",
                    hive / plain
                );
            };
        generate(1);
        print("first backup", backups(&format!("{restic} init")));
        let before = totals();
        generate(100);
        print("next backup", backups("true"));
        let [stored, sent] = [0, 1].map(|index| (totals()[index] / before[index] - 1.0) * 100.0);
        println!("{size} GB, next backup: {stored:.1}% stored, {sent:.1}% sent");

        let clear = || {
            worker.sh("rm -r /var/volumes/data/*; sync -f /var/volumes/data; fstrim /var/volumes/data/..; sync -f /dev/shm; fstrim /dev/shm")
        };
        clear();
        let restore = format!(
            "{restic} restore latest --target /var/volumes/data; sync -f /var/volumes/data"
        );
        let plain = measure(worker, || worker.sh(&restore));
        clear();
        let request = json!({"plan_restore": {"targets": ["volume:data"]}});
        let steps: serde_json::Value =
            serde_json::from_str(&stdout(stage.request(request))).unwrap();
        let hive = measure(worker, || stdout(stage.request(json!({"restore": steps}))));
        print("restore", (hive, plain));
        generate(100);
        let hive = measure(worker, || stdout(stage.request(json!({"restore": steps}))));
        print("restore after 1% has changed", (hive, plain));
    }
}
