//! The leader is lost at a scheduled time, with one run unrecorded and another on its host.

use std::collections::BTreeSet;

use hive_testkit::wait;
use jiff::{SignedDuration, Timestamp};

use super::IMAGE;
use crate::stage::stdout;

const SERVICES: &str = "
services:
  away:
    image: IMAGE:1
    volumes: [SHARED]
    placement: {constraints: [node.labels.doomed != true]}
    jobs:
      tick: {schedule: '* * * * *', command: [sh, -c, 'cd /shared; echo $HIVE_JOB_RUN >>tick; until [ -e go ]; do sleep 1; done; exit 3']}
  near:
    image: IMAGE:1
    replicas: 0
    volumes: [SHARED]
    placement: {constraints: [node.labels.near == true]}
    jobs:
      long: {schedule: '* * * * *', command: [sh, -c, 'cd /shared; echo $HIVE_JOB_RUN >>long; test -e go || sleep 1h']}
";

#[test]
#[ignore = "suite jobs"]
fn no_run_starts_twice_when_the_leader_is_lost() {
    let Some(team) = super::start("separate_repository: false", SERVICES) else {
        return;
    };
    let stage = &team.stage;
    stage.wait_until(0, "test $(docker node ls | grep -c Reachable) = 2");
    let name = stage.sh(0, "docker node ls | grep Leader | grep -o 'p-hive.'");
    let leader: usize = name["p-hive".len()..].parse().unwrap();
    let other = (leader + 1) % 3;
    stage.sh(
        0,
        &format!("docker node update --label-add doomed=true --label-add near=true {name}"),
    );
    team.ok("alice", "hive apply --yes");
    stage.sh(0, &format!(
        "docker service create -d --no-resolve-image --name control --mode replicated-job --restart-condition none \
         --constraint node.labels.doomed!=true --mount type=bind,src=$PWD/shared,dst=/shared \
         {IMAGE}:1 sh -c 'echo >>/shared/control; exit 1'"
    ));
    let script = "hive job run away -- sh -c 'echo before | tee /shared/attached; until [ -e /shared/end ]; do sleep 1; done; echo after'";
    let first: Timestamp = team.lines("tick", 1)[0].parse().unwrap();
    team.lines("long", 1);
    stage.sh(leader, "systemctl stop hived");
    team.shared("touch go");
    stage.wait_until(other, "docker service ps hive-job-away_tick | grep Failed");
    let attached = team.command("alice", script).spawn().unwrap();
    team.lines("attached", 1);
    assert_eq!(team.lines("control", 1).len(), 1);

    let due = first + SignedDuration::from_mins(1);
    wait("the scheduled time", || {
        (Timestamp::now() >= due).then_some(())
    });
    stage.set_reachable(&name, false);
    stage.sh(leader, "systemctl start hived");
    assert!(team.lines("tick", 2)[1].parse::<Timestamp>().unwrap() >= due);
    // The same election repeats a failed `replicated-job`, which is why runners do not use that mode.
    team.lines("control", 2);
    team.shared("touch end");
    let output = stdout(attached.wait_with_output().unwrap());
    assert!(
        output.ends_with("\nbefore\nafter") && output.matches("\nbefore").count() == 1,
        "{output}"
    );

    stage.wait_until(
        other,
        &format!("docker node update --label-add near=true p-hive{other}"),
    );
    team.job("long", |job| {
        job["runs"]
            .as_array()
            .unwrap()
            .iter()
            .any(|run| run["outcome"] == "lost")
    });
    team.ok("alice", "hive job run near long");
    stage.set_reachable(&name, true);
    stage.wait_until(leader, "sleep 1; test -z \"$(docker ps -qf name=long)\"");
    let tick = team.job("tick", |job| job["runs"][1].is_object());
    assert!(
        tick["runs"]
            .as_array()
            .unwrap()
            .iter()
            .all(|run| run["status"] == 3),
        "{tick}"
    );
    for runs in [team.lines("tick", 2), team.lines("long", 2)] {
        assert_eq!(BTreeSet::from_iter(&runs).len(), runs.len(), "{runs:?}");
    }
}
