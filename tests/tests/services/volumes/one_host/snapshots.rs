//! Snapshots of a service that writes numbered records to two volumes in turn.

use hive_tests::image::{Image, Images};
use hive_tests::said;

use super::{HOST, define, start};

const SERVICES: &str = "services:
  app:
    image: box:1
    command: [sh, -c, 'while sleep 0.5; do n=$((n + 1)); echo $n >>/db/records; echo $n >>/log/records; done']
    stop_grace_period: 1s
    logging: {driver: json-file}
    volumes:
      - {source: db, target: /db, type: volume, drbd: {fstype: xfs, size: 300M}}
      - {source: log, target: /log, type: volume, drbd: {fstype: xfs, size: 300M}}
";
const DB: &str = "/var/lib/hive/volumes/db/data";
#[test]
#[ignore = "suite snapshots"]
fn a_set_is_snapshotted_restored_and_deleted_together() {
    let cluster = &start();
    let sh = |script: &str| cluster.sh(HOST, script);
    let snapshot = |arguments: &str, status, message: &str| {
        let line = format!("volumes snapshot {arguments}");
        // On a busy emulated host, LVM may outlast the freeze.
        let mut attempts = (0..3).map(|_| cluster.hive(&Vec::from_iter(line.split(' '))));
        let output = attempts.find(|output| !said(output).contains("was thawed"));
        let output = output.expect("every freeze timed out");
        let text = said(&output);
        println!("hive {line}\n{text}");
        assert!(output.status.code() == Some(status) && text.contains(message));
    };
    let volumes_with = |name: &str| {
        sh(&format!(
            "lvs -o lv_name | sed -n 's/+snap.{name}//p' | xargs"
        ))
    };
    let records = || sh(&format!("wc -l <{DB}/records")).parse::<u32>().unwrap();
    // Runs a command in place of the second snapshot's lvcreate.
    let interrupt = |command: &str| {
        sh(&format!(
            r#"printf '#!/bin/bash\n[[ "$0 $*" != *lvcreate*log+snap* ]] || {{ {command}; exit 5; }}\nexec -a "$0" /run/lvm.real "$@"\n' >/var/tmp/lvm
           chmod +x /var/tmp/lvm; touch /run/lvm.real
           mount --bind --make-private /usr/sbin/lvm /run/lvm.real; mount --bind /var/tmp/lvm /usr/sbin/lvm"#
        ))
    };
    let resume = "umount -l /usr/sbin/lvm /run/lvm.real";
    define(cluster, SERVICES);
    cluster.ok(&["build-volumes"]);
    let (tag, version) = ("box:1", "1");
    cluster.give(&Images::new(&[Image { tag, version }]), &[HOST]);

    cluster.ok(&["deploy-services"]);

    let before = records();
    snapshot("create db good", 0, "volume log: snapshot good");
    let after = records();
    snapshot("create log good", 0, "was taken with that of db");
    snapshot("create db good", 1, "already exists");
    snapshot("restore log good -y", 1, "in use");

    interrupt("true");
    snapshot("create db failed", 1, "at one instant");
    sh(resume);
    assert_eq!(volumes_with("failed"), "");
    interrupt("systemctl kill --kill-whom=main -s KILL hived");
    snapshot("create db killed", 1, "");
    sh(&format!(
        "{resume}; timeout 30 touch {DB}/later; docker service scale -d app=0
        unused() {{ ! grep -q Primary /proc/drbd; }}; within 120 unused"
    ));
    snapshot("restore db killed -y", 1, "was interrupted");

    // The second run is what finishes an interrupted restore.
    snapshot("restore log good -y", 0, "volume db returns");
    snapshot("restore db good -y", 0, "volume log returns");
    let counts = sh(
        "docker run --rm --network none -v db:/db -v log:/log box:1 \
        sh -ec 'test ! -e /db/later; wc -l </db/records; wc -l </log/records'",
    );
    let counts = Vec::from_iter(counts.lines().map(|count| count.parse::<u32>().unwrap()));
    assert!((before..=after).contains(&counts[0]), "{counts:?}");
    assert!(
        (counts[1]..=counts[1] + 1).contains(&counts[0]),
        "{counts:?}"
    );

    assert_eq!(volumes_with("good"), "db log");
    snapshot("delete db good -y", 0, "volume log");
    assert_eq!(volumes_with("good"), "");
    snapshot("delete log good -y", 0, "has no snapshot");
}
