//! The labels of placement sets on real engines. Local volumes stand in for the mirrored ones of the same names.

use std::collections::BTreeSet;

use hive_volumes::lease::Lease;

use super::Observer;
use crate::Site;
use crate::engines::{runtime, wait};

fn deploy(site: &Site, name: &str, volumes: &[&str]) {
    let options = volumes.iter().map(|volume| {
        format!("--mount src={volume},dst=/{volume} --constraint node.labels.hive.volume.{volume}==true ")
    });
    let options: String = options.collect();
    site.docker(0, &format!(
        "service create -d --name {name} --network host --restart-delay 1s --stop-grace-period 1s {options}\
         --no-resolve-image tiny /bin/busybox sleep 100000"
    ));
}

/// Waits until `services` all run on one host other than `excluded`, and returns it.
fn common_host(site: &Site, manager: usize, services: &str, excluded: Option<usize>) -> usize {
    let find = || {
        let format = "{{.Node}}:{{.CurrentState}}";
        let command = format!("service ps -f desired-state=running --format {format} {services}");
        let tasks = site.docker(manager, &command);
        let runs_all = |host: &usize| {
            tasks.matches(&format!("f{}:Running", host + 1)).count() == services.split(' ').count()
        };
        (0..3).filter(|host| Some(*host) != excluded).find(runs_all)
    };
    let machines = &site.machines.each_ref();
    wait("the services share a host", machines, || find().is_some());
    find().unwrap()
}

#[test]
#[ignore = "suite sets"]
fn sharing_services_stay_together_and_avoid_a_stale_replica() {
    let Some(site) = Site::start() else { return };
    let (runtime, machines) = (runtime(), &site.machines.each_ref());
    let manager = site.leader();
    let pair = [(manager + 1) % 3, (manager + 2) % 3];
    let swarm = Observer(&runtime, machines[manager].docker());
    for id in 1..=3 {
        swarm.create_volume(&site, id, pair);
    }

    // Swarm would prefer the emptier host for each of them.
    deploy(&site, "a", &["data1", "data2"]);
    let primary = common_host(&site, manager, "a", None);
    deploy(&site, "b", &["data2"]);
    assert_eq!(common_host(&site, manager, "a b", None), primary);
    site.docker(manager, "service update --quiet --force b");
    assert_eq!(common_host(&site, manager, "a b", None), primary);
    let standby = pair[0] + pair[1] - primary;
    assert_eq!(swarm.label(standby, "data1").as_deref(), Some("standby"));

    let set_current = |hosts: &[usize]| {
        let records = runtime.block_on(hive_records::list(&swarm.1)).unwrap();
        let record = &records.volumes["data3"];
        let current = BTreeSet::from_iter(hosts.iter().map(|host| format!("f{}", host + 1)));
        let state = record.state.changed(|next| {
            next.lease = Lease {
                current,
                ..Lease::default()
            }
        });
        let written = hive_records::change(&swarm.1, record, &state);
        runtime.block_on(written).unwrap();
    };
    let wait_for_label = |value| {
        wait("the label follows the record", machines, || {
            swarm.label(standby, "data3").as_deref() == Some(value)
        })
    };
    set_current(&[primary]);
    wait_for_label("stale");
    deploy(&site, "c", &["data3"]);
    assert_eq!(common_host(&site, manager, "c", None), primary);
    set_current(&pair);
    wait_for_label("true");

    machines[primary].plug(&site.switch, false);
    assert_eq!(common_host(&site, manager, "a b c", Some(primary)), standby);
    machines[primary].plug(&site.switch, true);
    wait("the returned host is the standby", machines, || {
        swarm.label(primary, "data1").as_deref() == Some("standby")
            && swarm.label(primary, "data3").as_deref() == Some("true")
    });
    assert_eq!(common_host(&site, manager, "a b c", None), standby);
}
