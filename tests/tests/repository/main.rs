//! Logs, backups and metrics on one baked host that is both swarm node and repository, before and after a reboot.

#![allow(clippy::unwrap_used)]

mod growth;
mod history;
mod import;
mod large_volumes;
mod total_loss;
mod updates;

use std::fs::{self, File};
use std::time::{Duration, Instant};

use hive_qemu::Patience;
use hive_tests::image::{Image, Images};
use hive_tests::{Host, Site, said};

const SERVICES: &str = "plugin: hive_services
services:
  app:
    image: box:1
    command: [sh, -c, 'echo ERROR at start; exec sleep 1d']
    stop_grace_period: 1s
    ports: [{published_port: 53, target_port: 53, mode: host}]
    volumes: [{source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 300M}}]
    monitor_error: [^ERROR]
    backup_scripts: [{name: files, directory: /data, batch_scripts: ['test ! -e /tmp/fail']}]
";
const TIMEOUT: Duration = Duration::from_secs(240);

fn eventually(host: &Host<'_>, script: &str) {
    let timeout = Patience::measured().unwrap().scale(TIMEOUT);
    let start = Instant::now();
    while let Err(error) = host.try_sh(script) {
        assert!(
            start.elapsed() < timeout,
            "{error}\n{}",
            host.sh("journalctl -n 40 -u hive-logs -u hive-agent")
        );
        std::thread::sleep(Duration::from_secs(5));
    }
}

fn check_units(site: &Site, host: &Host<'_>, starts: usize) {
    eventually(
        host,
        &format!("test $(wc -l </var/log/service-error.log) -ge {starts}"),
    );
    assert!(
        site.ok(&["logs", "--history", "app"])
            .contains("ERROR at start")
    );
    let units = host.sh("systemctl is-active hive-agent hive-logs hive-backup.timer hive-zabbix-agent; systemctl --failed --no-legend");
    assert_eq!(units, ["active"; 4].join("\n"));
    eventually(
        host,
        "curl -fsS 192.168.77.4:10054/metrics | grep \"^hive_drbd_healthy.* 1$\"",
    );
    host.sh("nft get element inet hive metrics_clients { 192.168.77.200 } && nft get element inet hive log_ports { 10514 }");
    host.sh("grep ^nameserver /etc/resolv.conf | grep -v 127.0.0.53");
}

#[test]
fn the_units_work_before_and_after_a_reboot() {
    let site = Site::alone();
    let host = site.host("p-hive0");
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    host.run();
    let setup = said(&site.hive(&["setup-hosts"]));
    assert!(setup.contains("has 1536 MB of memory"), "{setup}");
    host.sh(r#"echo {\"zabbix_agent\":true} | hived repository request"#);
    let images = Images::new(&[Image {
        tag: "box:1",
        version: "1",
    }]);
    let load = site
        .command(&["ssh", "--", "docker", "load"])
        .stdin(File::open(images.archive()).unwrap())
        .status();
    assert!(load.unwrap().success());
    site.ok(&["set", "tls_logging", "true"]);
    site.ok(&["build-volumes"]);
    site.ok(&["deploy-services"]);
    host.sh("docker service inspect app | grep udp://127.0.0.1");
    check_units(&site, &host, 1);

    let copy = "echo kept >a && dcp a app:/data && dcp app:/data/a b && dexec app touch /tmp/fail && stat -c %U b";
    assert_eq!(site.ok(&["ssh", "--", copy]), "admin\n");
    let run = site.refused(&["backup", "run"]);
    assert!(run.contains("failed backups: files\n"), "{run}");
    assert!(!host.sh("lvs").contains("backup"));
    let fetched = site.ok(&["backup", "fetch", "-l", "app,volume:data", "-o", "fetched"]);
    assert_eq!(
        fetched
            .lines()
            .filter(|path| site.path(path).is_file())
            .count(),
        2
    );
    assert_eq!(site.hive(&["backup", "restore"]).status.code(), Some(2));
    let restore_volume = ["backup", "restore", "-l", "volume:data", "--yes"];
    let files = || host.sh("dexec app ls -A /data");
    host.sh("dexec app mv /data/a /data/moved");
    site.ok(&restore_volume);
    assert_eq!(files(), "a");
    site.ok(&[&restore_volume[..], &["--undo"]].concat());
    assert_eq!(files(), "moved");
    // A restore that fails before it releases the volume.
    host.sh("mount --bind /usr/bin/false /usr/bin/stat");
    assert!(site.refused(&restore_volume).contains("is unfinished"));
    host.sh("umount /usr/bin/stat");
    let mount = host.try_sh("docker run --rm --network none -v data:/data box:1 true");
    assert!(mount.unwrap_err().contains("is being restored"));
    assert!(said(&site.hive(&["status"])).contains("restore of volume:data"));
    site.ok(&restore_volume);
    assert_eq!(files(), "a");
    host.sh("dexec app touch /data/.hive-restoring; docker service scale -d app=0");
    eventually(&host, r#"hived status --json | grep "users.: 0""#);
    site.ok(&[&restore_volume[..], &["--abort"]].concat());
    site.ok(&["backup", "accept", "-l", "volume:data"]);
    println!("restored the volume; rebooting");

    host.stop();
    host.run();
    host.sh("docker service scale -d app=1");
    check_units(&site, &host, 2);
    eventually(&host, "dexec app true");
    assert_eq!(host.sh("dexec app grep -r kept /data"), "/data/a:kept");
    assert!(said(&site.hive(&["status"])).contains("backup files failed"));
    // Skip the unit's wait for services after a boot.
    host.sh(r#"printf "[Service]\nExecStartPre=\n" | systemctl edit --stdin hive-backup && systemctl start hive-backup"#);
    let list = site.ok(&["backup", "list"]);
    assert!(
        list.matches("backup-volume@data-").count() == 2 && !list.contains("failed"),
        "{list}"
    );
}
