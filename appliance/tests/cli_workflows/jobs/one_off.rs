//! `hive job run`.

use crate::team::desk::assert_has;

const SERVICES: &str = "
secrets:
  token: {content: s3cret}
services:
  web:
    image: IMAGE:1
    command: [sh, -c, 'echo stored >/web1/file; sleep 1d']
    environment: {MODE: live}
    secrets: [token]
    reservations: {cpus: CPUS}
    volumes: [SHARED, {source: data, target: !unsafe '/{{.Service.Name}}{{.Task.Slot}}', type: volume, driver: local}]
    ports: [{target_port: 80, published_port: 8081, mode: host}]
    healthcheck: {test: [CMD, sh, -c, 'grep -q 1d /proc/1/cmdline'], interval: 1s, retries: 1}
";

#[test]
#[ignore = "suite jobs"]
fn a_command_runs_with_the_resources_of_its_service() {
    // The service's reservation does not fit on its host twice.
    let cpus = std::thread::available_parallelism().unwrap().to_string();
    let services = SERVICES.replace("CPUS", &cpus);
    let Some(team) = super::start("number_of_managers: 1", &services) else {
        return;
    };
    team.ok("alice", "hive apply --yes");
    let (status, output) = team.run("alice", r#"hive job run web -- sh -c \
        'cat /web1/file /run/secrets/token; echo " $MODE $0"; echo problem >&2; sleep 3; ip -o link | grep -c eth0; exit 7' \
        '$(a) "b" {{c}}' 2>errors"#);
    let errors = team.ok("alice", "cat errors");
    assert_eq!(
        (status, output.as_str()),
        (7, "stored\ns3cret live $(a) \"b\" {{c}}\n1\n"),
        "{errors}"
    );
    assert_eq!(errors.matches("problem").count(), 1, "{errors}");

    // The job continues only after its first line has arrived.
    team.ok("alice", "hive job run web --timeout 100 -- sh -c 'echo 0; until [ -e /shared/seen ]; do sleep 1; done; seq 5000' |
        { read first; touch ../../shared/seen; cat >rest; }; seq 5000 | cmp - rest");

    team.fails("alice", "hive job run web -- /absent", "/absent");
    team.fails("alice", "hive job run 'w b' -- sh", "no service `w b`");
    team.fails("alice", "hive job run web sh", "has no job `sh`");
    assert_has(&team.ok("alice", "hive job ls"), &["no deployed service"]);
    assert_eq!(
        team.run("alice", "hive job run web --timeout 3 -- sh -c 'sleep 1h'")
            .0,
        124
    );
    team.interrupt(
        "alice",
        "hive job run web -- sh -c 'echo >/shared/started; sleep 1h'",
        "started",
        1,
    );
    assert_eq!(
        team.stage.sh(0, "docker service ls --format '{{.Name}}'"),
        "web"
    );

    // The leader enforces the timeout for a client that was killed.
    team.ok(
        "alice",
        "hive job run web --timeout 20 -- sh -c 'echo >/shared/orphan; sleep 1h' >/dev/null 2>&1 &
        until [ -e ../../shared/orphan ]; do kill -0 $!; sleep 0.2; done; kill -KILL $!",
    );
    for host in 0..2 {
        team.stage
            .wait_until(host, "sleep 1; test -z \"$(docker ps -qf name=hive-run)\"");
    }
}
