//! W7, W11 and W25: all hosts are rebooted, one after the other, as one does for an upgrade, again and again; and lose
//! their power again and again.

use std::time::{Duration, Instant};

use hive_tests::checklist::{How, Item, skip, time_for};
use hive_tests::cluster::HOSTS;

use super::site::{RECORDS, WRITER};
use super::stage::Stage;
use crate::failure::Failure;

pub const ONCE: &[Item<Stage>] = &[Item {
    id: "W7",
    name: "a rolling reboot of all hosts",
    how: How::Run(|stage| {
        stage.intact();
        rolling(stage);
        stage.same_below_drbd();
    }),
}];

pub const AGAIN: &[Item<Stage>] = &[
    Item {
        id: "W11",
        name: "replicas match after repeated rolling reboots under load",
        how: How::Run(|stage| again(stage, REBOOTS, reboots)),
    },
    Item {
        id: "W25",
        name: "replicas match after repeated power failures under load",
        how: How::Run(|stage| again(stage, CUT, cut)),
    },
];

/// What reboots of all hosts take at most, by the hosts' clocks, before they were seen.
const REBOOTS: Duration = Duration::from_secs(400);
/// The same for a power cut.
const CUT: Duration = Duration::from_secs(160);

/// Begins and ends with all copies up to date.
fn rolling(stage: &Stage) {
    let cluster = &stage.cluster;
    stage.writing();
    for host in HOSTS {
        let boot = "cat /proc/sys/kernel/random/boot_id";
        let before = cluster.sh(host, boot);
        let since = Instant::now();
        // The connection may end with the host.
        drop(cluster.try_sh(host, "systemctl reboot"));
        stage
            .cluster
            .eventually(&format!("{host} to be back"), 600, || {
                let now = cluster.try_sh(host, boot)?;
                (now != before)
                    .then_some(())
                    .ok_or("it has not gone down".into())
            });
        let up = since.elapsed().as_secs();
        cluster.joined();
        cluster.whole();
        let whole = since.elapsed().as_secs();
        stage.intact();
        let writer = stage.writing();
        println!(
            "{host} rebooted: it was up after {up} s, the swarm whole after {whole} s, its copies after {} s; the writer is on {writer}, and the longest time without a record was {:.2} s",
            since.elapsed().as_secs(),
            stage.listener.look(|h| h.silence(since)).as_secs_f64()
        );
    }
    stage.verified();
}

/// Does it as often as there is time for.
fn again(stage: &Stage, mut takes: Duration, deed: fn(&Stage, u64)) {
    let rounds = stage.rounds(20, 2);
    stage.intact();
    for round in 1..=rounds {
        if !time_for(takes) {
            let why = format!(
                "round {round} of {rounds} takes {} s, and HIVE_UNTIL is nearer",
                takes.as_secs()
            );
            if round == 1 {
                skip(why);
            }
            hive_testkit::skip(why);
            return;
        }
        let since = Instant::now();
        deed(stage, round);
        // The next one may be slower.
        takes = since.elapsed().mul_f64(1.1);
    }
}

fn reboots(stage: &Stage, round: u64) {
    rolling(stage);
    stage.same_by_drbd(RECORDS);
    println!("rolling reboot {round}: no byte differs");
}

fn cut(stage: &Stage, round: u64) {
    let writer = stage.writing();
    // In turn the one that writes, and one that is written to.
    let other = || stage.copies(RECORDS).into_iter().find(|h| *h != writer);
    let host = match round % 2 {
        1 => writer.clone(),
        _ => other().unwrap().to_owned(),
    };
    power_cut(stage, &host, host == writer);
    stage.same_by_drbd(RECORDS);
    println!("power cut {round}, of {host}: no byte differs");
}

fn power_cut(stage: &Stage, host: &str, writes: bool) {
    let writers = stage.listener.look(|h| h.writers());
    let failed = Failure::PowerCut.strike(&stage.cluster, host, &[WRITER]);
    if writes {
        let first = stage.resumed(&writers).heard;
        println!(
            "power cut of {host}: {:.2} s to the first new acknowledged record",
            first.saturating_duration_since(failed).as_secs_f64()
        );
    }
    Failure::PowerCut.mend(&stage.cluster, host);
    stage.intact();
    stage.writing();
    let silence = stage.listener.look(|h| h.silence(failed));
    println!(
        "power cut of {host}: the longest time without a record was {:.2} s",
        silence.as_secs_f64()
    );
    stage.verified();
}
