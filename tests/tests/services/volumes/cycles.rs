//! W10: volumes come, are used, and go, again and again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use hive_inventory::volumes::VolumeReport;
use hive_tests::checklist::{How, Item};
use hive_tests::cluster::HOSTS;
use hive_tests::said;

use super::site;
use super::stage::Stage;
use super::watch::Watch;

pub const BOXES: &[Item<Stage>] = &[Item {
    id: "W10",
    name: "repeated create, use and remove cause no disconnect, resync or leftovers",
    how: How::Run(cycles),
}];

/// The service, and what names of its volumes begin with.
const NAME: &str = "t-cycled";
/// Volumes that come and go together. Ten keep emulated hosts so busy that connections break, and a copy is filled.
const AT_ONCE: usize = 5;
/// A resource has no connection yet when it comes up, and none any more when it goes down; on a quick computer.
const MOMENT: u64 = 5;

fn cycles(stage: &Stage) {
    site::add(&stage.cluster, &site::many(NAME, AT_ONCE));
    let mut birthmarks = BTreeSet::new();
    let rounds = stage.rounds(50, 5).div_ceil(AT_ONCE as u64);
    for round in 1..=rounds {
        let since = Instant::now();
        for birthmark in cycle(stage, round) {
            let new = birthmarks.insert(birthmark);
            assert!(new, "a volume of an earlier round is back");
        }
        println!(
            "round {round} of {AT_ONCE} volumes: {:.0} s",
            since.elapsed().as_secs_f64()
        );
    }
    println!("{} volumes came and went", birthmarks.len());
    site::add(&stage.cluster, "");
    stage.intact();
    stage.verified();
}

/// A volume of a round.
struct Made {
    name: String,
    minor: u64,
    /// Tells it from others of its name.
    birthmark: String,
    copies: Vec<&'static str>,
    /// Of DRBD's meta data.
    kibibytes: u64,
}

/// Returns the volumes' birthmarks.
fn cycle(stage: &Stage, round: u64) -> Vec<String> {
    let cluster = &stage.cluster;
    let watch = Watch::new(stage);
    cluster.ok(&["build-volumes"]);
    stage.intact();
    let made = made(stage);
    let names: Vec<&str> = made.iter().map(|made| made.name.as_str()).collect();
    cluster.ok(&["deploy-services", "-l", NAME]);
    let host = stage
        .cluster
        .eventually("its service to run", 240, || stage.host_of(HOSTS[0], NAME));
    // A new volume has nothing of an earlier one of its name. Each `docker exec` costs an emulated host seconds.
    let script = format!(
        r#"inside {NAME} sh -ec '
            for folder in /data*; do
                [ -z "$(ls -A $folder)" ] || {{ echo "$folder is not empty" >&2; exit 1; }}
                echo {round} >$folder/round
            done
            sync
            ls -d /data* | wc -l'"#
    );
    let filled = cluster.sh(&host, &script);
    assert_eq!(filled, AT_ONCE.to_string(), "volumes in the container");
    // What an earlier volume left in the pool is on no copy of a later one.
    stage.same_by_drbd(names[round as usize % AT_ONCE]);
    cluster.ok(&["deploy-services", "-D", "--yes", "-l", NAME]);
    let list = names.join(",");
    let remove = ["build-volumes", "-D", "--yes", "-l", &list];
    // Its container is gone a moment later.
    stage
        .cluster
        .eventually("the volumes to be removed", 120, || {
            let output = cluster.hive(&remove);
            match output.status.success() {
                true => Ok(()),
                false => Err(said(&output)),
            }
        });
    let gone: Vec<(&str, u64)> = made.iter().map(|m| (m.name.as_str(), m.minor)).collect();
    stage.left_nothing(&gone);
    stage.all_on_speaking_terms();
    let resyncs = watch.resyncs(stage);
    for made in &made {
        judge(stage, &watch, &resyncs.of(made.minor), made);
    }
    made.into_iter().map(|made| made.birthmark).collect()
}

/// Looks at the volumes of a round, all at once: each question costs an emulated host a second.
fn made(stage: &Stage) -> Vec<Made> {
    let what = "what hosts tell of the volumes";
    let reports = stage.cluster.eventually(what, 120, || stage.all_reports());
    let names: Vec<String> = (0..AT_ONCE).map(|n| format!("{NAME}{n}")).collect();
    let any = |name: &str| {
        let mut told = reports.values();
        told.find_map(|told| told.get(name))
            .unwrap_or_else(|| panic!("no host tells of {name}"))
    };
    // All of each logical volume that is not its device.
    let size = |name: &String| {
        let minor = any(name).minor;
        format!(
            "[ ! -e /dev/drbdvg/{name} ] || echo {name} $((($(blockdev --getsize64 /dev/drbdvg/{name}) - $(cat /sys/block/drbd{minor}/size) * 512) / 1024))\n"
        )
    };
    let script: String = names.iter().map(size).collect();
    let sizes = stage.cluster.everywhere(&script);
    let lines = sizes.iter().flat_map(|text| text.lines());
    let sizes: BTreeMap<&str, &str> = lines.filter_map(|line| line.split_once(' ')).collect();
    let made = names.iter().map(|name| {
        let copy = |told: &BTreeMap<String, VolumeReport>| {
            told.get(name).is_some_and(|report| report.part == "copy")
        };
        let copies = reports.iter().filter(|(_, told)| copy(told));
        Made {
            name: name.clone(),
            minor: any(name).minor.into(),
            birthmark: any(name).birthmark.clone(),
            copies: copies.map(|(host, _)| *host).collect(),
            kibibytes: sizes[name.as_str()].parse().unwrap(),
        }
    });
    made.collect()
}

/// What hosts saw from before the volume's birth until after its end.
fn judge(stage: &Stage, watch: &Watch, resyncs: &[u64], made: &Made) {
    let Made {
        name,
        minor,
        kibibytes,
        ..
    } = made;
    let seen = watch.seen(name, *minor);
    println!("{name}: {kibibytes} KiB of meta data; resyncs of {resyncs:?} KiB; {seen:?}");
    for host in &made.copies {
        let seen = seen.get(host);
        let seen = seen.unwrap_or_else(|| panic!("no look of {host} had {name}"));
        assert!(
            seen.whole,
            "{host} never saw all copies of {name} up to date"
        );
        let moment = stage.cluster.patient(MOMENT);
        assert!(seen.alone <= moment, "{host} stood alone: {seen:?}");
        assert!(
            seen.out_of_sync <= *kibibytes,
            "on {host} more of {name} differs than DRBD's own meta data: {seen:?}"
        );
    }
    assert!(
        resyncs.iter().all(|resync| resync <= kibibytes),
        "{name}, which is new everywhere, was filled: {resyncs:?} KiB"
    );
}
