//! The off-site copy through the CLI: losing the repository host, the site directory and the repository.

use std::fs;
use std::process::Command;

use crate::alerts::{received, start_receiver};
use crate::site::Site;
use crate::stage::{assert_fails, available, stdout, write};

const SERVICES: &str = "plugin: hive_services
services:
  app:
    image: box
    command: [sleep, 1d]
    stop_grace_period: 1s
    networks: [host]
    backup_scripts: [{name: rows, ext: txt, backup_command: cat /tmp/rows, restore_command: cat >/tmp/rows}]
";

#[test]
#[ignore = "suite repository"]
fn a_new_installation_restores_an_earlier_one_and_leaves_its_snapshots_alone() {
    if !available(&["sshd", "docker-registry", "restic", "python3"]) {
        return;
    }
    let (site, elsewhere) = (Site::new(), tempfile::tempdir_in("/tmp").unwrap());
    let repository = elsewhere.path().join("restic").display().to_string();
    write(&site.path("inventory/services.yml"), SERVICES);
    write(&site.path("roles/web/tasks/main.yml"), "[]\n");
    write(&site.path(".hive/staging/secrets.key"), "another stage's");
    write(
        &site.path("inventory/group_vars/all.yml"),
        &format!(
            "hive_backup_restic: {{repository: {repository}, password: secret, keep_daily: 1}}
hive_alerts: {{webhook: 'http://p-hive1.test.example:8080/hook', delay_seconds: 3600}}\nhive_backup_max_megabytes: 100\n"
        ),
    );
    let stage = site.start();
    let host = &stage.repository;
    let run = |args| site.command(args).output().unwrap();
    let restic = |args: &str| {
        host.sh(&format!(
            "RESTIC_PASSWORD=secret restic --no-cache -r {repository} {args}"
        ))
    };
    site.hive("set zabbix false");
    site.hive("set tls_logging true");
    site.hive("deploy-services");
    stage
        .manager
        .sh("docker service inspect app | grep udp://127.0.0.1:10053");
    start_receiver(&stage.worker);
    site.hive("alerts test");
    assert_eq!(received(&stage.worker, "/hook").len(), 1);

    host.sh("dexec app sh -c 'echo original >/tmp/rows'");
    site.hive("backup run");
    let (secret, snapshots) = (site.hive("backup secret"), restic("list snapshots"));
    host.sh(&format!(
        "! grep -rqF -e {secret} /var/lib/hive /home /run/hive"
    ));
    host.sh("! gzip -t /home/admin/backup/site.kit");

    let recover = |secret: &str, directory: &str| {
        let mut hive = Command::new(std::env::var_os("HIVE").unwrap());
        hive.args(["backup", "recover", &repository, directory]);
        hive.env("HIVE_RECOVERY_SECRET", secret)
            .current_dir(&elsewhere)
            .output()
            .unwrap()
    };
    assert_fails(
        recover(&format!("hive-recovery-{}", "a".repeat(40)), "new"),
        "wrong password",
    );
    stdout(recover(&secret, "new"));
    assert_fails(recover(&secret, "new"), "already exists");
    let new = elsewhere.path().join("new");
    for file in [
        "inventory/hive.yml",
        "roles/web/tasks/main.yml",
        ".hive/private/ca/cakey.pem",
        ".hive/private/seed-key.pk8",
    ] {
        assert_eq!(
            fs::read(new.join(file)).unwrap(),
            fs::read(site.path(file)).unwrap()
        );
    }
    assert!(!new.join(".hive/staging").exists());

    // The repository host is reinstalled, and the nightly run comes before the restore.
    host.sh("rm -r /var/lib/hive/repository /run/hive/backups.json /home/admin/backup; dexec app sh -c 'echo new, empty >/tmp/rows'");
    site.hive("setup-hosts");
    assert_fails(host.output("hive-backup.sh"), "earlier installation");
    assert_fails(run("backup restore --yes"), "--offsite");
    assert_fails(
        run("backup restore --offsite --snapshot 0000 --yes"),
        "choose one of its 1",
    );
    site.hive("backup restore --offsite --yes");
    assert_eq!(
        host.sh("dexec app cat /tmp/rows; cat /home/admin/backup/*-latest.txt"),
        "original\noriginal"
    );
    assert_fails(run("backup run"), "earlier installation");
    assert_eq!(restic("list snapshots"), snapshots);
    site.hive("backup accept --offsite");
    site.hive("backup run");
    assert_ne!(restic("list snapshots"), snapshots);

    // An image that kept no record carries on after its upgrade, and checks the repository.
    let forget = "rm /var/lib/hive/repository/offsite-v1.json";
    host.sh(&format!("{forget}; hive-backup.sh; {forget}; find {repository}/data -type f -exec truncate -s -1 {{}} +"));
    assert_fails(host.output("hive-backup.sh"), "is damaged");
    fs::remove_dir_all(&repository).unwrap();
    assert_fails(run("backup run"), "has vanished");
    assert!(!fs::exists(&repository).unwrap());
    restic("init");
    assert_fails(run("backup run"), "was replaced");
    site.hive("backup accept --offsite");
    site.hive("backup run");
}
