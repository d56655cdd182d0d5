//! One change at a time, from a current checkout.

use std::io::{BufRead as _, BufReader};
use std::process::Child;

use super::desk::{Team, assert_has};
use crate::stage::stdout;

const LOCKS: &str = "docker config ls -q -f name=hive.stage-lock";
/// Replaces the uncommitted edits that another operator applied.
const OVERRIDE: &str = "hive apply --yes --allow-stale-checkout";

pub fn an_outdated_checkout_stops(team: &Team) {
    let before = team.inspect("web", "{{json .Spec}}");
    for command in ["apply --yes", "deploy-services"] {
        assert_has(
            &team.fails(
                "bob",
                &format!("hive {command}"),
                "which alice applied last",
            ),
            &["git pull"],
        );
    }
    assert_eq!(
        (
            team.inspect("web", "{{json .Spec}}"),
            team.stage.sh(0, LOCKS)
        ),
        (before, String::new())
    );
    // The check is repeated if the swarm returns after the command has begun.
    team.stage.set_reachable("p-hive0", false);
    let mut late = team
        .command("bob", "hive all -S setup-hosts")
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(late.stdout.as_mut().unwrap()).lines();
    let is_unlocked = lines.any(|line| line.unwrap().contains("without the stage lock"));
    team.stage.set_reachable("p-hive0", true);
    let output = late.wait_with_output().unwrap();
    assert!(is_unlocked && !output.status.success());
    assert_has(
        &String::from_utf8_lossy(&output.stdout),
        &["which alice applied last"],
    );
    team.fails("bob", "hive build-networks", "which alice applied last");
    team.ok(
        "bob",
        "hive build-networks --allow-stale-checkout; git pull -q; hive apply --yes",
    );
    team.ok("alice", "git commit -q --allow-empty -m later; git push -q");
    team.ok(
        "rita",
        "git clone -q --depth 1 file://$HOME/../origin ~/shallow",
    );
    team.fails(
        "rita",
        "cd ~/shallow; hive build-networks",
        "git fetch --unshallow",
    );
    team.ok(
        "rita",
        "cd ~/shallow; git fetch -q --unshallow; hive build-networks",
    );
    team.ok("bob", "git pull -q");
}

/// Starts an apply that changes `web`, and returns once it has.
fn start_apply(team: &Team, who: &str, round: &str, wrapper: &str) -> Child {
    let script = format!(
        "sed -i 's/ROUND: [a-z0-9]*/ROUND: {round}/' inventory/services.yml; exec {wrapper} {OVERRIDE}"
    );
    team.start_until(who, &script, "service web updated")
}

fn signal(child: &Child, name: &str) {
    stdout(
        std::process::Command::new("kill")
            .args([name, &child.id().to_string()])
            .output()
            .unwrap(),
    );
}

pub fn two_applies_take_turns(team: &Team) {
    let first = start_apply(team, "alice", "alice", "");
    signal(&first, "-STOP");
    team.fails(
        "ci",
        "hive deploy web=3 --lock-timeout 1",
        "locked by alice (`hive apply`)",
    );
    team.fails(
        "bob",
        "hive rollback db --lock-timeout 0",
        "locked by alice (`hive apply`)",
    );
    // Reading and recovery do not wait.
    team.ok("bob", "hive status");
    assert!(
        !team
            .run("bob", "hive rejoin p-hive1 --yes")
            .1
            .contains("locked")
    );
    let mut second = team
        .command(
            "bob",
            &format!("sed -i 's/ROUND: [a-z0-9]*/ROUND: bob/' inventory/services.yml; {OVERRIDE}"),
        )
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(second.stdout.as_mut().unwrap())
        .read_line(&mut line)
        .unwrap();
    assert_has(&line, &["locked by alice", "waiting"]);
    signal(&first, "-CONT");
    assert_has(
        &stdout(first.wait_with_output().unwrap()),
        &["web 1/1 running"],
    );
    assert_has(
        &stdout(second.wait_with_output().unwrap()),
        &["service web updated"],
    );
    assert_has(
        &team.inspect("web", "{{json .PreviousSpec}}"),
        &["ROUND=alice"],
    );
    assert_eq!(team.stage.sh(0, LOCKS), "");
}

pub fn a_killed_command_leaves_no_lock(team: &Team) {
    let mut killed = start_apply(team, "alice", "killed", "");
    killed.kill().unwrap();
    killed.wait().unwrap();
    assert_ne!(team.stage.sh(0, LOCKS), "");
    team.ok("alice", "hive apply --yes --lock-timeout 0");
    assert_has(&team.ok("alice", "hive history -n 2"), &["unfinished"]);

    // In another PID namespace it is like a process of another machine, whose lock has to expire.
    let mut killed = start_apply(
        team,
        "alice",
        "remote",
        "unshare -pf --mount-proc --kill-child",
    );
    killed.kill().unwrap();
    killed.wait().unwrap();
    // The killed command has recorded what it applied.
    let lacks = "lacks the uncommitted edits of inventory/services.yml, which alice applied";
    assert_has(
        &team.fails("bob", "git checkout -q inventory; hive apply --yes", lacks),
        &["locked by alice"],
    );
    team.ok("alice", "echo '# more' >>inventory/services.yml; share");
    team.ok("bob", "git pull -q; hive apply --yes");

    // A holder that wakes up after its lock was taken stops.
    let late = start_apply(team, "alice", "late", "");
    signal(&late, "-STOP");
    team.ok("bob", "hive docker config rm hive.stage-lock; sleep 11");
    signal(&late, "-CONT");
    let output = late.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert_has(
        &String::from_utf8_lossy(&output.stdout),
        &["the stage lock expired"],
    );
    team.ok("alice", "git checkout -q inventory; hive apply --yes");
}

pub fn a_lost_lock_stops_the_command(team: &Team) {
    let before = team.inspect("web", "{{json .Spec}}");
    // The lock is removed while the command waits for its confirmation.
    let mut late = team.start_until(
        "alice",
        "sed -i 's/ROUND: [a-z0-9]*/ROUND: asleep/' inventory/services.yml
         mkfifo ~/keyboard; exec script -qec 'hive apply' /dev/null <>~/keyboard",
        "` to continue",
    );
    team.stage.sh(
        0,
        "docker config rm hive.stage-lock; echo apply 1<>alice/keyboard",
    );
    let output = late.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert_has(
        &String::from_utf8_lossy(&output.stdout),
        &["the stage lock expired"],
    );
    assert_eq!(team.inspect("web", "{{json .Spec}}"), before);

    late = start_apply(team, "alice", "broken", "");
    signal(&late, "-STOP");
    team.fails("ci", "hive deploy web=3 --break-lock", "role admin");
    team.fails(
        "bob",
        "hive build-networks --lock-timeout 0",
        "--break-lock",
    );
    team.ok(
        "bob",
        "hive build-networks --lock-timeout 0 --break-lock --allow-stale-checkout",
    );
    signal(&late, "-CONT");
    assert_eq!(late.wait_with_output().unwrap().status.code(), Some(1));
    team.ok("alice", "git checkout -q inventory; hive apply --yes");
}

pub fn a_silent_deployer_loses_the_lock(team: &Team) {
    let asleep = team.start_until("ci", "exec hive deploy web=3", "is updated to");
    signal(&asleep, "-STOP");
    let (status, output) = team.run("alice", "hive operators sync --lock-timeout 90");
    signal(&asleep, "-CONT");
    asleep.wait_with_output().unwrap();
    assert!(status == 0 && output.contains("locked by ci"), "{output}");
    assert_has(
        &team.ok("alice", "hive history -n 2"),
        &["ci  deploy", "unfinished"],
    );
}

/// The suite `jobs` checks that a restore sets this label.
pub fn a_restore_is_respected(team: &Team) {
    let update = "hive docker service update -d --no-resolve-image";
    team.ok(
        "alice",
        &format!("{update} --replicas=0 --label-add hive.jobs-paused web"),
    );
    let before = team.inspect("web", "{{json .Spec}}");
    for (who, command) in [
        ("ci", "deploy web=2"),
        ("alice", "deploy web=2"),
        ("alice", "apply --yes"),
        ("alice", "deploy-services"),
        ("alice", "rollback web"),
        ("alice", "job run web -- /bin/busybox true"),
    ] {
        team.fails(who, &format!("hive {command}"), "stopped for a restore");
    }
    assert_eq!(team.inspect("web", "{{json .Spec}}"), before);
    team.ok(
        "alice",
        &format!("{update} --replicas=1 --label-rm hive.jobs-paused web; hive apply --yes"),
    );
}
