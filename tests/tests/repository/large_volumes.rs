//! Incremental backups on DRBD and LVM: a set under a writer, a volume beyond the budget, and the schedule.

use std::fs::{self, File};
use std::process::Command;

use hive_tests::image::{Image, Images};
use hive_tests::{Host, Site, has, said, skipped};

use crate::eventually;
use crate::total_loss::serve_restic;

/// It alternates numbered records between its volumes, but only if they start empty, so a restore stays as it is.
const SERVICES: &str = "plugin: hive_services
services:
  db:
    image: box:1
    command: [sh, -c, '[ ! -e /data/records ] || exec sleep 1d; while :; do for v in data log; do echo $((n += 1)) >>/$v/records; usleep 50000; done; done']
    stop_grace_period: 1s
    volumes:
      - {source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 300M}}
      - {source: log, target: /log, type: volume, drbd: {fstype: ext4, size: 300M}}
";
const VOLUMES: &str = "/var/lib/hive/volumes";
/// Written by 7ab83a65 for a volume `data` with one file: `backup` is its backup directory, and `offsite` its restic
/// repository, with the password `p`.
const RELEASED: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/repository/7ab83a65.tar.gz"
);
const LIST_SNAPSHOTS: &str = "lvs | grep hive+backup";

pub fn set_variables(site: &Site, variables: &str) {
    fs::create_dir_all(site.path("inventory/group_vars")).unwrap();
    fs::write(site.path("inventory/group_vars/all.yml"), variables).unwrap();
    site.ok(&["deploy-services"]);
}

pub fn send(site: &Site, file: File, command: &str) {
    let status = site.command(&["ssh", "--", command]).stdin(file).status();
    assert!(status.unwrap().success(), "{command}");
}

#[track_caller]
pub fn backup(site: &Site, args: &str) -> String {
    let output = site.hive(&Vec::from_iter(
        ["backup"].into_iter().chain(args.split(' ')),
    ));
    println!("$ hive backup {args}\n{}", said(&output));
    assert!(output.status.success());
    said(&output)
}

/// Sends `signal` to all processes of the agent's unit while both volumes are frozen, and waits for the writer.
fn signal_during_freeze(host: &Host<'_>, signal: &str) {
    host.sh(&format!(
        r##"printf "#!/bin/sh\ntouch /run/frozen; exec sleep 1d\n" >/var/tmp/lvcreate; chmod +x /var/tmp/lvcreate
        rm -f /run/frozen; mount -t tmpfs none /usr/local/sbin; cp /var/tmp/lvcreate /usr/local/sbin
        systemd-run --collect hived repository backup -l volume:data
        timeout 300 sh -c "until [ -e /run/frozen ]; do sleep 0.2; done" || exit
        grep batch.slice/hive-backup-run /proc/$(pgrep -f "^[a-z/]*hived repository backup")/cgroup || exit
        size() {{ cat {VOLUMES}/*/data/records | wc -c; }}
        before=$(size); sleep 1; [ $(size) = $before ] || exit
        systemctl kill --signal {signal} hive-agent; umount --lazy /usr/local/sbin
        sleep 12; [ $(size) -gt $((before + 20)) ]"##
    ));
    host.sh("systemctl restart hive-agent; flock /run/hive/backup.lock true");
    eventually(host, "hived repository check-peers $(hostname -f)");
}

#[test]
fn a_set_beyond_the_budget_is_saved_off_site_and_restored_as_a_prefix() {
    if !has("rclone") {
        return skipped("rclone is not installed");
    }
    let elsewhere = tempfile::tempdir().unwrap();
    let tar = Command::new("tar")
        .args(["-xf", RELEASED])
        .current_dir(&elsewhere)
        .status();
    assert!(tar.unwrap().success());
    let mut snapshots = fs::read_dir(elsewhere.path().join("offsite/snapshots")).unwrap();
    let released = snapshots.next().unwrap().unwrap().file_name();
    let (_storage, port) = serve_restic(&elsewhere.path().join("offsite"));

    let site = Site::alone();
    let host = site.host("p-hive0");
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    host.run();
    site.ok(&["setup-hosts"]);
    let images = Images::new(&[Image {
        tag: "box:1",
        version: "1",
    }]);
    send(&site, File::open(images.archive()).unwrap(), "docker load");
    site.ok(&["build-volumes"]);
    let budget = "hive_backup_max_megabytes: 30\n";
    set_variables(&site, budget);
    let add = |file: &str, megabytes: u32| {
        host.sh(&format!(
            "head -c {megabytes}M /dev/urandom >{VOLUMES}/data/data/{file}"
        ))
    };
    add("large", 40);
    signal_during_freeze(&host, "KILL");
    signal_during_freeze(&host, "STOP");
    eventually(&host, r#"hived status | grep "may not fit""#);
    println!("{}", said(&site.hive(&["status"])));

    // A VM reaches this machine's loopback address as 10.0.2.2.
    let offsite = format!(
        "{budget}hive_backup_restic: {{repository: 'rest:http://10.0.2.2:{port}/', password: p, keep_daily: 1}}\n"
    );
    set_variables(&site, &offsite);
    let task = host.sh("docker ps -q");
    for (file, added) in [("new1", 42), ("new2", 2), ("new3", 2)] {
        add(file, 1);
        let run = backup(&site, "run -l volume:data");
        assert!(
            run.contains(&format!("data: added {added} MiB off site"))
                && !run.contains("warning: backup")
        );
    }
    assert_eq!(host.sh("docker ps -q"), task);
    host.sh(&format!("! {LIST_SNAPSHOTS}"));
    backup(&site, "list");
    let checksums = format!("cd {VOLUMES}/data/data; md5sum large new*");
    let saved = host.sh(&checksums);
    host.sh(&format!(
        "rm -r {VOLUMES}/data/data/large /home/admin/backup/*"
    ));
    backup(&site, "restore --offsite -l volume:data --yes");
    assert_eq!(host.sh(&checksums), saved);
    let records = host.sh(&format!("sort -n {VOLUMES}/*/data/records"));
    let records = Vec::from_iter(records.lines().map(|line| line.parse::<usize>().unwrap()));
    assert!(records.len() > 100 && records.iter().copied().eq(1..=records.len()));
    println!("restored a prefix of {} records", records.len());

    let take_released_file = || {
        let script = format!("cd {VOLUMES}/data/data; cat released && rm released && ! ls large");
        assert_eq!(host.sh(&script), "written by 0.3.0");
    };
    backup(
        &site,
        &format!(
            "restore --offsite --snapshot {} -l volume:data --yes",
            released.display()
        ),
    );
    take_released_file();
    send(
        &site,
        File::open(RELEASED).unwrap(),
        "sudo rm -r backup && tar -xz backup",
    );
    backup(&site, "restore -l volume:data --yes");
    take_released_file();

    add("new", 1);
    set_variables(
        &site,
        "hive_backup_schedule: '* * * * *'\nhive_backup_keep: {last: 1}\n",
    );
    eventually(&host, "! ls /home/admin/backup/backup-volume@data-*.sha256");
    host.sh("! systemctl is-active hive-backup.timer");
    set_variables(&site, "{}");
    eventually(&host, "systemctl is-active hive-backup.timer");
}
