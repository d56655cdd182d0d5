//! Creating, growing and removing a volume, and the input that is refused.

use hive_tests::cluster::Cluster;
use hive_tests::image::{Image, Images};
use hive_tests::said;

use super::{HOST, define, pool_notes, start};
use crate::volumes::site::{many, one_more};

fn app(size: &str) -> String {
    format!(
        "services:
  app:
    image: box:1
    command: [sleep, 1d]
    stop_grace_period: 1s
    logging: {{driver: json-file}}
    volumes: [{{source: data, target: /data, type: volume, drbd: {{fstype: ext4, size: {size}}}}}]
"
    )
}

fn is_refused(cluster: &Cluster, definitions: &str, line: &str, message: &str) {
    let records = || {
        cluster.sh(HOST, "docker config inspect -f '{{.Spec.Name}} {{.Version.Index}}' $(docker config ls -qf name=hive.volume.)")
    };
    let before = records();
    define(cluster, definitions);
    let output = cluster.hive(&Vec::from_iter(line.split(' ')));
    let text = said(&output);
    assert!(
        matches!(output.status.code(), Some(1 | 2)) && text.contains(message),
        "{text}"
    );
    assert_eq!(records(), before, "{message}");
}

fn refuses_invalid_input(cluster: &Cluster, valid: &str) {
    let one = |attributes: &str| one_more("t-wrong", "t-wrong", attributes);
    let twice =
        one("fstype: ext4, size: 50M") + &one_more("t-other", "t-wrong", "fstype: ext4, size: 60M");
    for (services, message) in [
        (twice, "has not the same size"),
        (one("fstype: xfs, size: 100G"), "but the pool of"),
        (one("fstype: ext3, size: 50M"), "must be one of xfs, ext4"),
        (one("fstype: xfs, size: 52K"), "too small for a file system"),
        (
            one("fstype: ext4, size: 50M, diskless: [p-hive0]"),
            "would have no replica",
        ),
        (many("t-many", 256), "there is no device id left"),
    ] {
        is_refused(
            cluster,
            &format!("{valid}{services}"),
            "build-volumes",
            message,
        );
    }
    assert!(!cluster.ok(&["get", "drbd_device_map"]).contains("t-many"));
    is_refused(cluster, &app("50M"), "build-volumes", "can't shrink");
    is_refused(
        cluster,
        valid,
        "build-volumes -D --yes -l data",
        "is used by",
    );
}

#[test]
#[ignore = "suite single"]
fn a_volume_is_created_grown_and_removed() {
    let cluster = &start();
    let sh = |script: &str| cluster.sh(HOST, script);
    let (tag, version) = ("box:1", "1");
    cluster.give(&Images::new(&[Image { tag, version }]), &[HOST]);
    define(cluster, &app("60M"));
    cluster.ok(&["build-volumes"]);
    cluster.ok(&["deploy-services", "-l", "app"]);
    let task = sh("inside app touch /data/kept; container app");
    // Without a peer, DRBD's default is 4.
    sh("for queue in /sys/block/drbd*/queue; do test $(cat $queue/max_hw_sectors_kb) -gt 4; done");

    define(cluster, &app("160M"));
    cluster.ok(&["build-volumes"]);
    sh(
        "test $(inside app df -m /data | awk 'END {print $2}') -gt 120; inside app test -e /data/kept",
    );
    assert_eq!(sh("container app"), task);
    cluster.ok(&["volumes"]);

    refuses_invalid_input(cluster, &app("160M"));
    sh(
        "docker service rm app; unused() { [ -z \"$(docker ps -aqf volume=data)\" ]; }; within 60 unused",
    );
    cluster.ok(&["build-volumes", "-D", "--yes", "-l", "data"]);
    sh("test ! -e /dev/drbdvg/data");
    pool_notes::a_pool_with_leaked_blocks_activates(cluster);
}
