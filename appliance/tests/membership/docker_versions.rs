//! A swarm moves to the Docker of Debian testing and back, one node at a time, under a writer on each node.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use hive_inventory::seed::Member;
use rustix::process::Signal;

use super::overlay::Overlay;
use super::three_managers;

/// Where `cargo xtask e2e docker` unpacks it.
const TESTING: &str = "/opt/hive-test-engine-testing";
const STORE: &str = "exec busybox nc -ll -p 9 -e busybox sh -c 'read record; echo $record >>/data/stored; echo $record'";
const WRITE: &str = "while :; do
    number=$((number + 1))
    echo $HOSTNAME-$number | busybox timeout 2 busybox nc store 9 >>/data/acknowledged; busybox sleep 0.3
done";

#[test]
#[ignore = "suite docker"]
fn no_acknowledged_write_is_lost_in_an_upgrade_and_its_rollback() {
    if !Path::new(TESTING).exists() {
        return hive_testkit::skip(format_args!("{TESTING} does not exist"));
    }
    let Some(mut stage) = Overlay::new(Member::Manager) else {
        return;
    };
    let data = stage.path("data");
    fs::create_dir(&data).unwrap();
    stage.start();
    let mount = format!("--mount=type=bind,source={},target=/data", data.display());
    stage.service("store", &mount, STORE);
    stage.service("writer", &format!("--mode=global {mount}"), WRITE);
    let records = |name| {
        let text = fs::read_to_string(data.join(name)).unwrap_or_default();
        BTreeSet::from_iter(text.lines().map(str::to_owned))
    };
    let version =
        |stage: &Overlay, index| stage.docker(index, "version --format={{.Server.Version}}");
    let (original, nodes) = (version(&stage, 0), stage.manage("node ls --quiet"));

    for (engine, is_rollback) in [(TESTING, false), ("", true)] {
        for index in 0..3 {
            let node = stage.docker(index, "info --format={{.Swarm.NodeID}}");
            stage.manage(&format!("node update --availability=drain {node}"));
            stage.wait("the drain", || stage.docker(index, "ps --quiet").is_empty());
            stage.machines[index].signal_dockerd(Signal::TERM);
            stage.wait("dockerd to stop", || version(&stage, index).is_empty());
            stage.machines[index].off();
            stage.machines[index].engine = engine.into();
            stage.power_on(index);
            stage.wait("three managers", || {
                three_managers(&stage.machines.each_ref())
            });
            let running = version(&stage, index);
            assert_eq!(running[..2] == original[..2], is_rollback, "{running}");
            stage.manage(&format!("node update --availability=active {node}"));
            stage.wait_until_connected();
            let before = records("acknowledged");
            stage.wait("a write from each node", || {
                let all = records("acknowledged");
                let writers = all.difference(&before).map(|it| it.split('-').next());
                BTreeSet::from_iter(writers).len() >= 3
            });
            println!("e{} runs {running}; {} writes", index + 1, before.len());
        }
    }
    assert_eq!(stage.manage("node ls --quiet"), nodes);
    assert!(records("acknowledged").is_subset(&records("stored")));
    assert!((0..3).all(|index| {
        !stage
            .read(index, "hived.log")
            .contains("restarting dockerd")
    }));
}
