//! Faults of disks and file systems.

use std::fs;
use std::time::Duration;

use hive_tests::cluster::HOSTS;

use super::database::{Database, Roles, VOLUME};
use super::hosts::{IMAGE, IS_PRIMARY};

const FAIL_DISK: &str = "dmsetup wipe_table --force drbdvg-db_data";
const IS_SUSPENDED: &str = "grep -E 'ro:Primary/Unknown .* s[-a-z]{5}$' /proc/drbd";
const DIVERGED: &str = "hive_volume_diverged_replicas";

fn series(metric: &str, host: &str, value: u32) -> String {
    format!(r#"{metric}{{volume="{VOLUME}",host="{host}"}} {value}"#)
}

/// Shuts down the database's file system and runs `then`, with its main process in `$pid`. That must count as one remount.
fn shut_down_file_system(db: &Database, then: &str) -> Duration {
    let Roles { primary, third, .. } = db.roles();
    let remounts = |count| series("hive_volume_remounts", primary, count);
    let metrics = db.cluster.sh(third, "hived repository metrics");
    let before = (0..3).find(|count| metrics.lines().any(|line| line == remounts(*count)));
    let script = format!(
        "pid=$(docker inspect -f '{{{{.State.Pid}}}}' $(container db))
         xfs_io -x -c shutdown /var/lib/hive/volumes/db_data; {then}"
    );
    let expected = remounts(before.expect("fewer than three remounts") + 1);
    db.under_load(third, || {
        db.cluster.sh(primary, &script);
        db.wait_for_metric(third, &expected);
    })
}

/// The database cannot exit, so `hived` has to kill it.
pub fn dead_file_system(db: &Database) -> Option<Duration> {
    Some(shut_down_file_system(db, "kill -STOP $pid"))
}

/// The database exits at once, so Docker usually unmounts the volume before a reconcile pass has probed it.
pub fn crash_on_dead_file_system(db: &Database) -> Option<Duration> {
    Some(shut_down_file_system(db, "kill -KILL $pid"))
}

pub fn failed_primary_disk(db: &Database) -> Option<Duration> {
    let roles = db.roles();
    let boot = db.boot_id(roles.primary);
    let gap = db.under_load(roles.third, || {
        db.cluster.sh(roles.primary, FAIL_DISK);
        db.wait(roles.secondary, IS_PRIMARY);
    });
    db.wait_for_metric(
        roles.third,
        &series("hive_drbd_disk_failures", roles.primary, 1),
    );
    db.wait_for_metric(roles.third, &series("hive_drbd_healthy", roles.primary, 0));
    (db.cluster).sh(roles.primary, "lvchange --refresh drbdvg/db_data");
    db.wait_until_healthy();
    assert_eq!(db.boot_id(roles.primary), boot);
    let errors = "lacks 'force disconnect' \"$(journalctl -q -b -t hived)\"";
    db.cluster.sh(roles.primary, errors);
    Some(gap)
}

pub fn hung_disk(db: &Database) -> Option<Duration> {
    let roles = db.roles();
    let boot = db.boot_id(roles.primary);
    let gap = db.under_load(roles.third, || {
        let hang = "dmsetup suspend --nolockfs --noflush drbdvg-db_data";
        let other =
            "timeout 35 docker run --rm --network none -v spare:/srv $image touch /srv/written";
        (db.cluster).sh(
            roles.primary,
            &format!("{IMAGE}; {hang}; sleep 12; {other}"),
        );
        db.wait(roles.secondary, IS_PRIMARY);
    });
    db.wait_for_reboot(roles.primary, &boot);
    let log = "journalctl -q -b -1 -t hived | grep -c -e 'disk hung: ' -e EVENT=withdrawn";
    assert_eq!(db.cluster.sh(roles.primary, log), "2");
    Some(gap)
}

/// The secondary's only disk drops out, with its Docker and `/var`, while the third host is off. After a power
/// failure, the primary returns last.
pub fn failed_disk_without_quorum(db: &Database) -> Option<Duration> {
    let roles = db.roles();
    let (primary, secondary, third) = (roles.primary, roles.secondary, roles.third);
    let cluster = &db.cluster;
    cluster.ok(&["fault", "power-cut", third]);
    cluster.sh(secondary, "systemctl kill -s STOP --kill-whom=main docker");
    cluster.sh(secondary, FAIL_DISK);
    let insert = r#"id=${EPOCHREALTIME/./}
        timeout 20 docker exec $(container db) psql -qc "INSERT INTO kept VALUES ($id)"; echo $id"#;
    let mut count = 0;
    while let Ok(id) = cluster.try_sh(primary, insert) {
        db.acknowledge(&id);
        count += 1;
        assert!(count < 10, "writes continue with one replica");
    }
    println!("{count} rows were acknowledged before the handler had disconnected");
    cluster.sh(primary, IS_SUSPENDED);
    db.wait(primary, "hived status --json | grep '\"suspended\": true'");
    cluster.sh(secondary, "rm /var/lib/hive/failed-disks/*; sync -f /var");
    let boots = [primary, secondary].map(|host| db.boot_id(host));
    cluster.ok(&["fault", "power-cut", primary, secondary]);
    cluster.ok(&["fault", "restore", "--no-wait", secondary, third]);
    db.wait_for_reboot(secondary, &boots[1]);
    db.wait_for_reboot(third, "");
    let advice = format!("hive volumes accept {VOLUME} --on {secondary}");
    db.wait_for_output(&["doctor", "volumes"], &advice);
    assert!(cluster.try_sh(secondary, IS_PRIMARY).is_err());
    assert_eq!(
        db.lease(third, VOLUME).unwrap()["current"],
        serde_json::json!([primary])
    );
    cluster.ok(&["fault", "restore", "--no-wait", primary]);
    db.wait_for_reboot(primary, &boots[0]);
    db.wait_until_healthy();
    cluster.sh(
        secondary,
        "lacks HiveFailedDisk \"$(ls /sys/firmware/efi/efivars)\"",
    );
    None
}

/// The primary continues without the secondary's disk, and is then lost. The operator gives up its last rows.
pub fn accept_failed_disk(db: &Database) -> Option<Duration> {
    let Roles {
        primary,
        secondary,
        third,
    } = db.roles();
    let (cluster, boot) = (&db.cluster, db.boot_id(primary));
    // A reused site may have these rows from an earlier run.
    db.query("DELETE FROM kept WHERE id = -1");
    cluster.sh(secondary, FAIL_DISK);
    db.query("INSERT INTO kept VALUES (-1)");
    db.wait(
        primary,
        "grep -E 'ro:Primary/Unknown .* r[-a-z]{5}$' /proc/drbd",
    );
    db.query("INSERT INTO kept VALUES (-1)");
    cluster.ok(&["fault", "power-cut", primary]);
    cluster.sh(secondary, "lvchange --refresh drbdvg/db_data");
    db.wait(secondary, "drbdadm dstate db_data | grep -v ^Diskless");
    let follow = |command: &str| {
        let rest = db.wait_for_output(&["doctor", "volumes"], &format!("hive {command}"));
        let command = format!("{command}{rest} --yes");
        cluster.ok(&Vec::from_iter(command.split_whitespace()));
    };
    follow("volumes accept");
    db.wait(secondary, IS_PRIMARY);
    cluster.ok(&["fault", "restore", "--no-wait", primary]);
    db.wait_for_reboot(primary, &boot);
    db.wait_for_metric(third, &series(DIVERGED, primary, 1));
    assert_eq!(db.query("SELECT count(*) FROM kept WHERE id = -1"), "0");
    follow("volumes snapshot delete");
    db.wait_for_metric(third, &series(DIVERGED, primary, 0));
    None
}

/// Fails the disks of both replicas under one commit, as shared storage does. Returns once both hosts are flagged.
fn fail_both_disks(db: &Database, roles: Roles) {
    let (cluster, mount) = (&db.cluster, "/var/lib/hive/volumes/db_data");
    cluster.sh(roles.primary, &format!("fsfreeze -f {mount}"));
    for host in [roles.primary, roles.secondary] {
        cluster.sh(host, FAIL_DISK);
    }
    // Thawing writes to the log, and then blocks until the suspended I/O is failed.
    cluster.sh(
        roles.primary,
        &format!("systemd-run sh -c 'fsfreeze -u {mount}; touch {mount}/written; sync -f {mount}'"),
    );
    for host in [roles.primary, roles.secondary] {
        db.wait(host, "ls /var/lib/hive/failed-disks | grep .");
    }
}

/// No write reaches either disk, so the replicas are identical and the database returns by itself.
pub fn both_disks_fail(db: &Database) -> Option<Duration> {
    let roles = db.roles();
    let gap = db.under_load(roles.third, || {
        fail_both_disks(db, roles);
        for host in [roles.primary, roles.secondary] {
            db.cluster.sh(host, "lvchange --refresh drbdvg/db_data");
        }
    });
    Some(gap)
}

/// One disk has a block that the other lacks. Both replicas are kept, and the command of `hive status` continues.
pub fn both_disks_fail_and_differ(db: &Database) -> Option<Duration> {
    let (roles, cluster) = (db.roles(), &db.cluster);
    let write = "dd if=/dev/urandom of=/dev/drbdvg/db_data bs=4k seek=45000 count=1 oflag=direct";
    cluster.sh(roles.secondary, write);
    fail_both_disks(db, roles);
    for host in [roles.primary, roles.secondary] {
        cluster.sh(host, "lvchange --refresh drbdvg/db_data");
    }
    let accept = format!("volumes accept {VOLUME} --on {}", roles.primary);
    db.wait_for_output(&["status"], &format!("`hive {accept}`"));
    db.wait_for_output(&["doctor", "volumes"], "hive volumes accept");
    // It exits with status 1, since it has no safe step for this.
    cluster.hive(&["doctor", "volumes", "--fix", "--yes"]);
    for host in [roles.primary, roles.secondary] {
        db.wait(
            host,
            "grep 'cs:StandAlone ro:Secondary/Unknown ds:Consistent/' /proc/drbd",
        );
    }
    cluster.ok(&Vec::from_iter(accept.split(' ').chain(["--yes"])));
    db.wait_until_healthy();
    let rest = db.wait_for_output(&["doctor", "volumes"], "hive volumes snapshot delete");
    let command = format!("volumes snapshot delete{rest} --yes");
    cluster.ok(&Vec::from_iter(command.split_whitespace()));
    None
}

/// The peer stays current through a deployment, the verify can be stopped, and a failover during one works.
pub fn deployment_during_verify(db: &Database) -> Option<Duration> {
    let (roles, cluster) = (db.roles(), &db.cluster);
    let is_verifying = "grep cs:Verify /proc/drbd";
    let start_slow_verify = |host| {
        let script = "drbdadm disk-options --c-plan-ahead=0 --resync-rate=50k db_data
            drbdadm -- --start=0 verify db_data";
        cluster.sh(host, script);
    };
    let restore_rate = |host| cluster.sh(host, "drbdadm adjust db_data");
    start_slow_verify(roles.primary);
    cluster.sh(roles.third, "docker service update --quiet --force db");
    db.wait_until_healthy();
    cluster.sh(roles.primary, is_verifying);
    cluster.ok(&["volumes", "verify", VOLUME, "--stop"]);
    assert!(cluster.try_sh(roles.primary, is_verifying).is_err());
    restore_rate(roles.primary);

    let roles = db.roles();
    let boot = db.boot_id(roles.primary);
    start_slow_verify(roles.primary);
    let gap = db.under_load(roles.third, || {
        cluster.ok(&["fault", "power-cut", roles.primary]);
        db.wait(roles.secondary, IS_PRIMARY);
    });
    restore_rate(roles.secondary);
    cluster.ok(&["fault", "restore", "--no-wait", roles.primary]);
    db.wait_for_reboot(roles.primary, &boot);
    Some(gap)
}

/// A reboot would cost the quorum that the failover needs, so the sick host stays up.
pub fn hung_disk_without_spare_manager(db: &Database) -> Option<Duration> {
    let (roles, cluster) = (db.roles(), &db.cluster);
    let boots = [roles.primary, roles.third].map(|host| db.boot_id(host));
    cluster.ok(&["fault", "power-cut", roles.third]);
    let is_down = format!("timeout 20 docker node ls | grep '{} .*Down'", roles.third);
    db.wait(roles.secondary, &is_down);
    let gap = db.under_load(roles.secondary, || {
        let hang = "dmsetup suspend --nolockfs --noflush drbdvg-db_data";
        cluster.sh(roles.primary, hang);
        db.wait(roles.secondary, IS_PRIMARY);
    });
    assert_eq!(db.boot_id(roles.primary), boots[0]);
    // Docker configures its load balancers through generic netlink, which DRBD must not block.
    let query = "genl ctrl list >/dev/null 2>&1 & within 20 test ! -e /proc/$!; wait $!";
    cluster.sh(roles.primary, query);
    cluster.sh(roles.primary, "dmsetup resume drbdvg-db_data");
    db.wait(roles.primary, "lacks ro:Primary/ \"$(cat /proc/drbd)\"");
    assert_eq!(db.boot_id(roles.primary), boots[0]);
    cluster.ok(&["fault", "restore", "--no-wait", roles.third]);
    db.wait_for_reboot(roles.third, &boots[1]);
    Some(gap)
}

/// A replica is promoted and written by hand, while `hived` on its host is stopped.
pub fn split_brain(db: &Database) -> Option<Duration> {
    let Roles {
        secondary, third, ..
    } = db.roles();
    let gap = db.under_load(third, || {
        let script = "systemctl stop hived; drbdadm disconnect --force db_data
            minor=$(drbdadm sh-minor db_data); drbdsetup disk-options $minor --fencing=dont-care
            drbdadm primary --force db_data
            dd if=/dev/urandom of=/dev/drbd$minor bs=4k count=64 oflag=direct
            within 10 drbdadm secondary db_data; drbdsetup disk-options $minor --fencing=resource-and-stonith
            sleep 5; systemctl start hived";
        db.cluster.sh(secondary, script);
        db.wait_for_metric(third, &series(DIVERGED, secondary, 1));
    });
    db.wait_until_healthy();
    let rest = db.wait_for_output(&["status"], "`hive volumes snapshot delete");
    let command = format!("volumes snapshot delete{rest} --yes");
    db.cluster.ok(&Vec::from_iter(command.split_whitespace()));
    db.wait_for_metric(third, &series(DIVERGED, secondary, 0));
    Some(gap)
}

pub fn concurrent_resyncs(db: &Database) -> Option<Duration> {
    let script = r#"drbdadm disk-options --c-plan-ahead=0 --resync-rate=250k all; drbdadm invalidate all
        states() { [ "$(grep -o 'cs:[A-Za-z]*' /proc/drbd | sort | xargs)" = "$1" ]; }
        within 30 states 'cs:PausedSyncT cs:SyncTarget cs:SyncTarget'
        drbdadm disk-options --c-plan-ahead=1 all
        within 120 states 'cs:Connected cs:Connected cs:Connected'"#;
    db.cluster.sh(db.roles().secondary, script);
    None
}

pub fn dead_fence_handler(db: &Database) -> Option<Duration> {
    let Roles { primary, third, .. } = db.roles();
    // The handler waits for hived, which is stopped until the handler has been killed.
    let script = format!(
        "nft 'add table inet t; add chain inet t i {{ type filter hook input priority 0; }}; \
             add rule inet t i tcp dport 7001-7255 drop; add rule inet t i tcp sport 7001-7255 drop'
         systemctl kill -s STOP --kill-whom=main hived
         handler() {{ pid=$(pgrep -xf '/usr/bin/hived fence-peer'); }}
         within 15 handler; kill -9 $pid; {IS_SUSPENDED}
         systemctl kill -s CONT --kill-whom=main hived"
    );
    let gap = db.under_load(third, || {
        db.cluster.sh(primary, &script);
        db.wait(
            primary,
            "journalctl -q -b -t hived | grep 'resuming I/O without the fence handler'",
        );
    });
    db.cluster.sh(primary, "nft delete table inet t");
    Some(gap)
}

/// A scheduled verify finds a block that differs. That disk then fails for good, and its replica moves.
pub fn verify_and_replace(db: &Database) -> Option<Duration> {
    let (roles, cluster) = (db.roles(), &db.cluster);
    let damage = "dd if=/dev/urandom of=/dev/drbdvg/db_data bs=4k seek=45000 count=1 oflag=direct";
    cluster.sh(roles.secondary, damage);
    let overdue =
        "for file in /var/lib/hive/verified/*; do echo 0 >$file; done; ls /var/lib/hive/verified/*";
    db.wait(HOSTS[0], overdue);
    db.wait_for_metric(
        roles.third,
        &series("hive_drbd_replicas_differ", roles.primary, 1),
    );
    db.wait_for_metric(roles.third, &series("hive_drbd_healthy", roles.primary, 0));
    let path = cluster.path("inventory/hive.yml");
    let (text, module) = (fs::read_to_string(&path).unwrap(), "module: kernel\n");
    fs::write(
        path,
        text.replace(module, &format!("{module}      replace_after: 30s\n")),
    )
    .unwrap();
    cluster.ok(&["build-volumes"]);
    let gap = db.under_load(roles.third, || {
        cluster.sh(roles.secondary, FAIL_DISK);
        db.eventually("a replica on the third host", || {
            let current = db.lease(roles.third, VOLUME)?["current"].to_string();
            current.contains(roles.third).then_some(()).ok_or(current)
        });
    });
    cluster.sh(roles.secondary, "lvchange --refresh drbdvg/db_data");
    Some(gap)
}
