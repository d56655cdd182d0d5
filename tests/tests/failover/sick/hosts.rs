//! Faults of a host's daemons, memory and links.

use std::thread::sleep;
use std::time::Duration;

use hive_tests::cluster::HOSTS;

use super::database::{Database, Roles};

pub const IS_PRIMARY: &str = "grep ro:Primary/ /proc/drbd";
/// Sets `$image` to the database's, which every host with a replica has.
pub const IMAGE: &str =
    "image=$(docker images --format '{{.Repository}} {{.ID}}' | awk '$1 ~ /db$/ {print $2; exit}')";

pub fn power_failure(db: &Database) -> Option<Duration> {
    let Roles { primary, third, .. } = db.roles();
    let boot = db.boot_id(primary);
    let gap = db.under_load(third, || {
        drop(db.cluster.ok(&["fault", "power-cut", primary]))
    });
    db.cluster.ok(&["fault", "restore", "--no-wait", primary]);
    db.wait_for_reboot(primary, &boot);
    Some(gap)
}

/// A host without the volume is not rebooted, so its status advises a command.
pub fn stopped_daemons(db: &Database) -> Option<Duration> {
    let third = db.roles().third;
    let sh = |script: &str| db.cluster.sh(third, script);
    let guard = "$(systemctl show --value -p MainPID hive-guard)";
    let pid = sh(&format!(
        "echo {guard}; systemctl kill -s STOP --kill-whom=main hive-guard docker"
    ));
    let follow_advice = |command: &str| {
        db.wait(
            third,
            &format!("hived status --json | grep -F 'run `{command}`'"),
        );
        sh(command);
        db.wait(
            third,
            &format!("lacks '{command}' \"$(hived status --json)\""),
        );
    };
    follow_advice("systemctl restart docker");
    db.wait(
        third,
        &format!("test {guard} != {pid} && systemctl is-active hive-guard"),
    );
    sh("systemctl stop hive-guard; echo 0 >/run/hive/guard.heartbeat");
    follow_advice("systemctl restart hive-guard");
    None
}

pub fn hung_docker(db: &Database) -> Option<Duration> {
    let roles = db.roles();
    let boot = db.boot_id(roles.primary);
    let gap = db.under_load(roles.third, || {
        (db.cluster).sh(
            roles.primary,
            "systemctl kill -s STOP --kill-whom=main docker",
        );
        db.wait(roles.secondary, IS_PRIMARY);
    });
    (db.cluster).sh(
        roles.secondary,
        "journalctl -q -b -t hived | grep EVENT=takeover",
    );
    db.wait_for_reboot(roles.primary, &boot);
    Some(gap)
}

pub fn hung_daemon(db: &Database) -> Option<Duration> {
    let Roles { primary, third, .. } = db.roles();
    let sh = |script| db.cluster.sh(primary, script);
    let (pid, container) = (sh("systemctl show -p MainPID hived"), sh("container db"));
    // systemd has a watchdog too, also on a machine without one in hardware.
    sh("ls -l /proc/1/fd | grep /dev/watchdog");
    let gap = db.under_load(third, || {
        // A heartbeat that is old already, since the watchdog would act before it ages.
        sh("systemctl kill -s STOP --kill-whom=main hived; echo 0 >/run/hive/status.heartbeat");
        let status = sh("hived status --json");
        assert!(
            status.contains("\"ready\": false") && status.contains("has not updated"),
            "{status}"
        );
        db.wait(primary, "hived status --json | grep '\"ready\": true'");
    });
    assert_ne!(sh("systemctl show -p MainPID hived"), pid);
    assert_eq!(sh("container db"), container);
    Some(gap)
}

/// The third host is the leader, so the replicas stay connected.
pub fn broken_link(db: &Database) -> Option<Duration> {
    let roles = db.roles();
    let third = roles.third;
    let boot = db.boot_id(roles.primary);
    let address = db.cluster.sh(third, "docker info -f '{{.Swarm.NodeAddr}}'");
    let rules = format!(
        "nft 'add table inet t; add chain inet t i {{ type filter hook input priority 0; }}; \
         add rule inet t i ip saddr {address} drop'"
    );
    let gap = db.under_load(third, || {
        db.cluster.sh(roles.primary, &rules);
        db.wait(roles.secondary, IS_PRIMARY);
    });
    db.wait_for_reboot(roles.primary, &boot);
    Some(gap)
}

pub fn leaking_neighbor(db: &Database) -> Option<Duration> {
    let Roles { primary, third, .. } = db.roles();
    let container = db.cluster.sh(primary, "container db");
    let leak = r#"
        most=$(awk '/MemAvailable/ {print int($2 / 1024) - 100}' /proc/meminfo)
        docker run -d --network none --name leak $image perl -e \
            'for ($i = 0; ; $i++) { $a[$i] .= "x"; vec($a[$i], 999999, 8) = 1; sleep 1 if $i > $ARGV[0] && $i % 4 == 0 }' $most"#;
    let gap = db.under_load(third, || {
        db.cluster.sh(primary, &format!("{IMAGE}{leak}"));
        db.wait(
            primary,
            "same 137 $(docker inspect -f '{{.State.ExitCode}}' leak)",
        );
    });
    assert_eq!(db.cluster.sh(primary, "container db"), container);
    let labels = format!(r#"service="leak",host="{primary}",cause="memory""#);
    db.wait_for_metric(third, &format!("hive_container_kills{{{labels}}} 1"));
    db.cluster.sh(primary, "docker rm leak");
    Some(gap)
}

pub fn no_false_takeover(db: &Database) -> Option<Duration> {
    let Roles { primary, third, .. } = db.roles();
    let events = "cat /proc/sys/kernel/random/boot_id; hived repository metrics | grep ^hive_container_kills || :
        journalctl -q -b -t hived | grep -E 'EVENT=(takeover|overtaken|aborted|disconnected|withdrawn|recovery)' || :";
    let before = db.cluster.everywhere(events);
    let container = db.cluster.sh(primary, "container db");
    // The holes of a sparse file fill the page cache as a large table does.
    let scan = "truncate -s 3G /srv/big; timeout 45 sh -c 'while :; do cat /srv/big; done' >/dev/null; rm /srv/big";
    db.under_load(third, || {
        (db.cluster).everywhere("systemd-run --slice containers timeout 45 sha256sum /dev/zero");
        db.cluster
            .sh(primary, &format!("inside db sh -c \"{scan}\""));
    });
    assert_eq!(db.cluster.sh(primary, "container db"), container);
    db.under_load(third, || {
        drop(db.cluster.sh(primary, "systemctl restart docker"))
    });
    db.wait_until_healthy();
    // A takeover would have happened by now.
    sleep(Duration::from_secs(20));
    assert_eq!(db.cluster.each(&HOSTS, events), before);
    None
}
