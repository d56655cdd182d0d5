//! Upgrades, key rotations and host replacements while a service writes to a mirrored volume.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod keys;
mod recovery;
mod sets;
mod team;

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use hive_tests::acknowledged::Listener;
use hive_tests::cluster::{Cluster, HOSTS};
use hive_tests::image::{Image, Images};
use hive_tests::released::{released_cli, run};
use hive_tests::swarm::patience;
use hive_tests::waiting::other;
use hive_tests::{Site, hive_program, said};

const SERVICES: &str = "plugin: hive_services
services:
  writer:
    image: records:1
    command: record-writer write /records/file
    stop_grace_period: 1s
    volumes:
    - {source: records, target: /records, type: volume, drbd: {fstype: ext4, size: 64M}}
";

/// Waits for a new record, checks all acknowledged ones, and returns the writer's host.
fn verify(cluster: &Cluster, listener: &Listener) -> String {
    verify_by(cluster, listener, HOSTS[0])
}

/// The same through a given manager.
fn verify_by(cluster: &Cluster, listener: &Listener, manager: &str) -> String {
    let since = Instant::now();
    let (host, last, list) = cluster.eventually("the writer", 300, || {
        let last = listener
            .look(|heard| heard.first_after(since).and(heard.last()).cloned())
            .ok_or("no new record")?;
        let host = cluster.try_sh(manager, "nodes_of writer")?;
        let host = HOSTS.into_iter().find(|known| *known == host).ok_or(host)?;
        Ok((
            host,
            last.number,
            cluster.try_sh(host, "inside writer record-writer list /records/file 1")?,
        ))
    });
    listener.look(|heard| {
        let lost = heard
            .missing_in(&list, 1)
            .into_iter()
            .find(|record| record.number <= last);
        assert_eq!(lost, None);
        assert_eq!(heard.contradictions(), []);
    });
    println!("all {last} acknowledged records are on {host}");
    host.to_owned()
}

#[test]
#[ignore = "suite rollout"]
fn released_hosts_upgrade_without_losing_a_record() {
    let (old, new, site) = (released_cli(), hive_program(), Site::new());
    let (root, timeout) = (site.path(""), patience().as_secs().to_string());
    run(&old, &root, &["init", "released"]);
    fs::remove_dir_all(site.path("inventory")).unwrap();
    fs::rename(site.path("released/inventory"), site.path("inventory")).unwrap();
    fs::write(site.path("inventory/services.yml"), SERVICES).unwrap();
    run(&old, &root, &["bake"]);
    // The new image is baked before the hosts run, since a bake would starve their Raft.
    fs::rename(site.images(), site.path("old-images")).unwrap();
    run(&new, &root, &["check"]);
    run(&new, &root, &["lock", "--update"]);
    let version = site.json(&["bake"])["image_version"]
        .as_str()
        .unwrap()
        .to_owned();
    fs::rename(site.images(), site.path("new-images")).unwrap();
    fs::rename(site.path("old-images"), site.images()).unwrap();
    run(&old, &root, &["run", "--no-wait"]);
    fs::remove_dir_all(site.images()).unwrap();
    fs::rename(site.path("new-images"), site.images()).unwrap();
    run(&old, &root, &["setup-hosts", "--timeout", &timeout]);

    let cluster = Cluster::of(site);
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
        run(&old, &root, &[phase]);
    }
    verify(&cluster, &listener);
    let nodes = || {
        cluster.eventually("the nodes", 300, || {
            cluster.try_sh(HOSTS[0], "docker node ls -q")
        })
    };
    let (before, since) = (nodes(), Instant::now());

    println!("== an upgrade that is killed after the first drain");
    let upgrade = ["upgrade", "--yes", "--boot-timeout", &timeout];
    let mut first = Command::new(&new)
        .args(upgrade)
        .current_dir(&root)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(first.stderr.as_mut().unwrap())
        .lines()
        .map_while(Result::ok);
    let has_drained = lines
        .inspect(|line| println!("{line}"))
        .any(|line| line.ends_with("set to drain"));
    first.kill().unwrap();
    first.wait().unwrap();
    assert!(has_drained);
    run(&new, &root, &upgrade);

    assert_eq!(nodes(), before);
    cluster.whole();
    verify(&cluster, &listener);
    println!(
        "longest time without a record: {:.1?}",
        listener.look(|heard| heard.silence(since))
    );
    let status = said(&cluster.hive(&["status"]));
    assert_eq!(
        status
            .lines()
            .filter(|line| line.contains("root-b") && line.contains(&version))
            .count(),
        3,
        "{status}"
    );

    println!("== the remaining commands of the changelog");
    run(&new, &root, &["apply", "--yes"]);
    let writer = verify(&cluster, &listener);

    println!("== an ordinary reboot of {writer}");
    let (since, witness) = (Instant::now(), other(&writer));
    drop(cluster.try_sh(&writer, "systemctl reboot"));
    cluster.sh(
        witness,
        &format!("drained() {{ docker node ls | grep -q '{writer} .*Drain'; }}; within 60 drained"),
    );
    cluster.whole_by(witness);
    assert_ne!(verify(&cluster, &listener), writer);
    println!(
        "longest time without a record: {:.1?}",
        listener.look(|heard| heard.silence(since))
    );
}
