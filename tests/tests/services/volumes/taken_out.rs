//! W24: a host is taken out of the inventory, lets go of its volumes, and comes back with its old copies.

use std::fs;
use std::path::PathBuf;

use hive_tests::checklist::{How, Item};
use hive_tests::cluster::HOSTS;
use hive_tests::said;

use super::replaced::carries;
use super::site::RECORDS;
use super::stage::Stage;

pub const BOXES: &[Item<Stage>] = &[Item {
    id: "W24",
    name: "a host can be removed only while it uses no volume, and resyncs when added back",
    how: How::Run(taken_out),
}];

/// An inventory without the last host, until this is dropped.
struct OneLess {
    path: PathBuf,
    before: String,
}

impl OneLess {
    fn of(stage: &Stage) -> Self {
        let path = stage.cluster.path("inventory/hive.yml");
        let before = fs::read_to_string(&path).unwrap();
        let after = before.replace("number_of_hosts: 3", "number_of_hosts: 2");
        assert_ne!(after, before);
        fs::write(&path, after).unwrap();
        Self { path, before }
    }
}

impl Drop for OneLess {
    fn drop(&mut self) {
        fs::write(&self.path, &self.before).unwrap();
    }
}

fn taken_out(stage: &Stage) {
    let (cluster, host) = (&stage.cluster, HOSTS[2]);
    let keeps_it = stage.copies(RECORDS).contains(&host);
    if keeps_it {
        carries(stage, host);
    }
    let inventory = OneLess::of(stage);
    if keeps_it {
        let refused = cluster.hive(&["build-volumes"]);
        let told = said(&refused);
        let in_use = told.contains(&format!("in use on {host}"));
        assert!(!refused.status.success() && in_use, "{told}");
    }
    let availability = |to: &str| {
        let command = format!("docker node update --availability {to} {host} >/dev/null");
        cluster.sh(HOSTS[0], &command);
    };
    availability("drain");
    cluster.eventually("the host to be left out", 240, || {
        let output = cluster.hive(&["build-volumes"]);
        match output.status.success() {
            true => Ok(()),
            false => Err(said(&output)),
        }
    });
    cluster.eventually("the host to let go", 240, || let_go(stage, host));
    stage.goes_on();
    stage.verified();

    drop(inventory);
    delete_former_replicas(stage, host);
    availability("active");
    cluster.ok(&["build-volumes"]);
    stage.intact();
    if stage.copies(RECORDS).contains(&host) {
        carries(stage, host);
    }
    stage.same_below_drbd();
}

fn let_go(stage: &Stage, host: &str) -> Result<(), String> {
    let report = stage
        .status(host)?
        .volumes
        .ok_or("it tells of no volumes")?;
    let mut volumes = report.volumes.iter();
    match volumes.find(|(_, told)| told.part != "none" || told.resource.is_some()) {
        Some((name, told)) => Err(format!("{name}: {told:?}")),
        None => Ok(()),
    }
}

/// DRBD 8.4 replicas that were taken out are kept as snapshots.
fn delete_former_replicas(stage: &Stage, host: &str) {
    let cluster = &stage.cluster;
    let list = cluster.ok(&["volumes", "snapshot", "list"]);
    for line in list.lines().filter(|line| line.contains("former replica")) {
        let words: Vec<&str> = line.split_whitespace().collect();
        assert_eq!(words[2], host, "{list}");
        cluster.ok(&["volumes", "snapshot", "delete", words[0], words[1], "--yes"]);
    }
}
