//! `pre_deploy` with `hive apply`, and with `hive deploy` in each role.

use crate::team::desk::{SSH, Team, assert_has};

const SERVICES: &str = "
secrets:
  token: {content: s3cret}
services:
  app: {image: 'IMAGE:1'}
  web:
    image: IMAGE:1
    replicas: 1
    volumes: [SHARED]
    secrets: [token]
    pre_deploy:
      needs: [zdb]
      command:
        - sh
        - -ec
        - >-
          cd /shared; grep -q s3cret /run/secrets/token; test -e ready; cat /tag >>migrations; echo migrating to $(cat /tag);
          while [ -e hold ]; do sleep 1; done; test ! -e broken
  zdb:
    image: IMAGE:4
    command: [sh, -c, 'sleep 5; touch /shared/ready; sleep 1d']
    healthcheck: {test: [CMD, sh, -c, test -e /shared/ready], interval: 1s, retries: 100}
    volumes: [SHARED]
";
const APPLY: &str = "hive apply --yes";

#[track_caller]
fn assert_tag(team: &Team, service: &str, tag: u8) {
    assert_has(&team.image(service), &[&format!("box:{tag}")]);
}

#[test]
#[ignore = "suite jobs"]
fn apply_changes_services_only_after_the_job() {
    let Some(team) = super::start("number_of_managers: 1", SERVICES) else {
        return;
    };
    let edit = |script: &str| {
        team.ok(
            "alice",
            &format!("sed -i '{script}' inventory/services.yml"),
        )
    };
    let output = team.ok("alice", APPLY);
    assert_has(&output, &["runs before service web", "migrating to 1"]);
    assert!(!output.contains("s3cret"), "{output}");
    edit("s/replicas: 1/replicas: 2/");
    team.ok("alice", "hive apply --yes; hive plan");
    assert_eq!(team.lines("migrations", 1), ["1"]);

    let tasks = || team.stage.sh(0, "docker service ps -q app web | sort");
    let before = tasks();
    edit("s/box:1/box:2/");
    team.shared("touch broken");
    let output = team.fails("alice", APPLY, "exited with status 1; web was not changed");
    assert_has(&output, &["migrating to 2"]);
    assert_eq!(
        team.ok("alice", "hive job logs web pre-deploy 2>/dev/null"),
        "migrating to 2"
    );

    team.shared("mv broken hold");
    assert_has(
        &team.interrupt("alice", APPLY, "migrations", 3),
        &["Run the command again"],
    );
    assert_eq!(tasks(), before);
    team.ok(
        "alice",
        "hive apply --yes >log 2>&1 &
        until grep -q 'waiting for an earlier run' log; do kill -0 $!; sleep 0.2; done
        test $(wc -l <../../shared/migrations) = 3; rm ../../shared/hold; wait $!",
    );
    assert_tag(&team, "web", 2);
    assert_tag(&team, "app", 2);
    assert_eq!(team.lines("migrations", 4), ["1", "2", "2", "2"]);

    team.ok("alice", "hive deploy-services -D -y");
    assert_eq!(team.stage.sh(0, "docker service ls -q"), "");
}

#[test]
#[ignore = "suite jobs"]
fn a_release_runs_the_job_with_the_stored_login() {
    let Some(team) = super::start("number_of_managers: 1", SERVICES) else {
        return;
    };
    team.ok("alice", APPLY);
    team.share_with_roles();
    team.shared("touch broken");
    for who in ["ci", "alice"] {
        let output = team.fails(who, "hive deploy web=2", "web was not changed");
        assert_has(&output, &["migrating to 2"]);
    }
    assert_has(
        &team.ok("vera", "hive job ls"),
        &["pre-deploy", "exited with status 1"],
    );
    assert_has(
        &team.ok("vera", "hive job logs web pre-deploy"),
        &["migrating to 2"],
    );
    for who in ["ci", "vera"] {
        team.fails(who, "hive job run web -- sh", "admin");
    }
    let services = team.ok("vera", &format!(r"(printf 'GET /services HTTP/1.0\r\n\r\n'; until grep -qs hive-job reply; do sleep 1; done) |
        {SSH} p-hive0 hived access docker >reply; cat reply"));
    assert!(
        services.contains("hive.job-command") && !services.contains("s3cret"),
        "{services}"
    );

    // A cancelled pipeline releases nothing, even though its job succeeds.
    team.shared("mv broken hold");
    team.interrupt("ci", "hive deploy web=2", "migrations", 4);
    team.shared("rm hold");
    team.job("pre-deploy", |job| job["runs"][0]["outcome"] == "succeeded");
    assert_tag(&team, "web", 1);
    team.ok("ci", "hive deploy web=2; hive deploy web=2");
    assert_tag(&team, "web", 2);
    team.ok("alice", "hive deploy web=3");
    assert_tag(&team, "web", 3);
    assert_eq!(team.lines("migrations", 6), ["1", "2", "2", "2", "2", "3"]);
    assert_has(&team.ok("vera", "hive history"), &["job pre-deploy of web"]);
}
