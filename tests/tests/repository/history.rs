//! Backups with a past, on DRBD and LVM: a volume that is no longer saved, a crash, cloned files and a pause.

use std::fs::{self, File};

use hive_tests::image::{Image, Images};
use hive_tests::{Host, Site, has, said, skipped};

use crate::eventually;
use crate::large_volumes::{backup, send, set_variables};
use crate::total_loss::serve_restic;

const SERVICES: &str = "plugin: hive_services
services:
  app:
    image: box:1
    command: [sleep, 1d]
    stop_grace_period: 1s
    volumes: [{source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 300M}}]
    backup_scripts: [{name: rows, ext: txt, backup_command: cat /data/rows, restore_command: 'cat >/data/rows'}]
";
const VOLUME: &str = "/var/lib/hive/volumes/data";
const RUN: &str = "run -l volume:data";

fn in_volume(host: &Host<'_>, script: &str) -> String {
    host.sh(&format!("cd {VOLUME}/data && {script}"))
}

fn volume_files(site: &Site) -> Vec<String> {
    let list = site.ok(&["backup", "list", "-l", "volume:data"]);
    let rows = list.lines().filter(|line| line.starts_with("volume:data "));
    rows.map(|row| row.split_whitespace().nth(2).unwrap().to_owned())
        .collect()
}

fn a_rebuild_takes_the_dump_of_an_ignored_volume(site: &Site, host: &Host<'_>) {
    let storage = tempfile::tempdir().unwrap();
    let (_server, port) = serve_restic(storage.path());
    // A VM reaches this machine's loopback address as 10.0.2.2.
    let offsite = format!(
        "hive_backup_restic: {{repository: 'rest:http://10.0.2.2:{port}/', password: p}}\n"
    );
    set_variables(site, &offsite);
    in_volume(host, "echo old >rows");
    host.sh("hive-backup.sh -l app,volume:data");
    set_variables(site, &format!("{offsite}hive_backup_ignore: [data]\n"));
    in_volume(host, "echo new >rows");
    host.sh("hive-backup.sh -l app");
    in_volume(host, "echo lost >rows");
    assert!(backup(site, "restore --offsite --yes").contains("no longer backed up"));
    assert_eq!(in_volume(host, "cat rows"), "new");
    let list = backup(site, "list --offsite");
    let first = list
        .split_whitespace()
        .find(|word| word.starts_with("backup-rows-"));
    backup(
        site,
        &format!("restore --offsite --file {} --yes", first.unwrap()),
    );
    assert_eq!(in_volume(host, "cat rows"), "old");
    set_variables(site, "{}");
}

fn a_backup_after_a_crash_has_the_new_content(site: &Site, host: &Host<'_>) {
    in_volume(host, "echo AAAA >f; sync");
    backup(site, RUN);
    // The mount is recorded, so an ordinary backup can skip unchanged files.
    host.sh(r#"grep "boot_id.:.[0-9a-f-]*/[0-9]" $(ls /home/admin/backup/backup-volume*.json | tail -1)"#);
    host.sh(&format!(
        "printf BBBB | dd of={VOLUME}/data/f conv=notrunc,fdatasync; xfs_io -x -c shutdown {VOLUME}"
    ));
    eventually(host, "dexec app grep BBBB /data/f");
    backup(site, RUN);
    in_volume(host, "rm f");
    backup(site, "restore -l volume:data --yes");
    assert_eq!(in_volume(host, "cat f"), "BBBB");
}

fn cloned_files_are_never_lost(site: &Site, host: &Host<'_>) {
    let small = volume_files(site).pop().unwrap();
    in_volume(
        host,
        "yes | head -c 70M >a; for n in 1 2 3 4; do cp --reflink=always a c$n; done",
    );
    let state = || in_volume(host, "ls -l; cksum *");
    let (cloned, task) = (state(), host.sh("docker ps -q"));
    backup(site, RUN);
    let restore = ["backup", "restore", "-l", "volume:data", "--yes"];
    let refusal = site.refused(&restore);
    println!("{refusal}");
    assert!(refusal.contains("nothing was restored") && refusal.contains("raise its `size`"));
    assert_eq!((state(), host.sh("docker ps -q")), (cloned.clone(), task));
    backup(site, &format!("restore --file {small} --yes"));
    in_volume(host, "! ls c1");
    backup(site, "restore --undo -l volume:data --yes");
    assert_eq!(state(), cloned);

    // It fails before it releases the volume.
    host.sh("mount --bind /usr/bin/false /usr/bin/stat");
    assert!(
        site.refused(&["backup", "restore", "--file", &small, "--yes"])
            .contains("is unfinished")
    );
    host.sh("umount /usr/bin/stat");
    backup(site, "restore --abort --yes");
    eventually(host, "dexec app true");
    assert!(backup(site, RUN).contains("an aborted restore left"));
    assert!(said(&site.hive(&["status"])).contains("hive backup accept -l volume:data"));
    backup(site, "accept -l volume:data");
}

fn a_pause_expires_nothing(site: &Site, host: &Host<'_>) {
    let before = volume_files(site);
    host.sh(r#"systemctl stop hive-backup.timer; timedatectl set-ntp false; date -s "+5 days""#);
    backup(site, RUN);
    let after = volume_files(site);
    assert!(
        after.starts_with(&before) && after.len() == before.len() + 1,
        "{after:?}"
    );
    let date = |file: &String| file["backup-volume@data-".len()..][..8].to_owned();
    assert_ne!(date(&after[before.len()]), date(&after[before.len() - 1]));
}

#[test]
fn restores_return_the_newest_data_or_change_nothing() {
    if !has("rclone") {
        return skipped("rclone is not installed");
    }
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
    a_rebuild_takes_the_dump_of_an_ignored_volume(&site, &host);
    a_backup_after_a_crash_has_the_new_content(&site, &host);
    cloned_files_are_never_lost(&site, &host);
    a_pause_expires_nothing(&site, &host);
}
