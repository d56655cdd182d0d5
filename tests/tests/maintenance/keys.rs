//! Keys are rotated on three hosts while a service writes to a mirrored volume.

use std::fs;
use std::path::Path;
use std::time::Instant;

use hive_tests::acknowledged::Listener;
use hive_tests::cluster::{Cluster, HOSTS};
use hive_tests::image::{Image, Images};
use hive_tests::{Site, hive_program};

use crate::{SERVICES, run, verify};

const TASK: &str = "docker ps -q -f name=writer";
const SECRET: &str = "drbdsetup show | grep shared-secret | sha256sum";

#[test]
#[ignore = "suite keys"]
fn keys_are_rotated_without_losing_a_record() {
    let site = Site::baked();
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    let cluster = Cluster::start(site);
    let hive = |arguments: &[&str]| run(hive_program(), &cluster.path(""), arguments);
    let image = Image {
        tag: "records:1",
        version: "records",
    };
    cluster.load(&Images::with_program(
        &[image],
        Path::new(env!("CARGO_BIN_EXE_record-writer")),
    ));
    let listener = Listener::to(&cluster, "writer");
    for phase in ["build-volumes", "build-networks", "deploy-services"] {
        hive(&[phase]);
    }
    let writer = verify(&cluster, &listener);
    let (task, secret) = (cluster.sh(&writer, TASK), cluster.sh(&writer, SECRET));

    for keys in [&["ca"][..], &["drbd", "seed", "admin", HOSTS[2]]] {
        let since = Instant::now();
        hive(&[&["keys", "rotate"], keys].concat());
        let took = since.elapsed();
        verify(&cluster, &listener);
        assert_eq!(cluster.sh(&writer, TASK), task, "the writer was restarted");
        let silence = listener.look(|heard| heard.silence(since));
        println!("{keys:?} took {took:.1?}; longest time without a record: {silence:.1?}");
        let authority = fs::read_to_string(cluster.path(".hive/private/ca/cacert.pem")).unwrap();
        assert_eq!(
            cluster.everywhere("cat /etc/hive/tls/authority.pem"),
            [authority.trim(); 3]
        );
    }
    assert_ne!(cluster.sh(&writer, SECRET), secret);
    hive(&["images", "ls"]);
    cluster.sh(HOSTS[2], "same 60700 $(ps -o uid= -C rsyslogd)");

    println!("== a host boots its old image with the new keys");
    let host = HOSTS[1..].iter().find(|host| **host != writer).unwrap();
    cluster.sh(host, "sync");
    hive(&["fault", "power-cut", host]);
    cluster.power_on(host);
    cluster.joined();
    let key = fs::read_to_string(cluster.path(".hive/private/seed-key.pub")).unwrap();
    assert_eq!(cluster.sh(host, "cat /etc/hive/seed-key.pub"), key.trim());
    cluster.sh(host, "same 1 $(wc -l </etc/ssh/authorized_keys.d/admin)");
    cluster.sh(&writer, "connected() { grep -q 'cs:Connected.*UpToDate/UpToDate' /proc/drbd; }; within 120 connected");
    verify(&cluster, &listener);
}
