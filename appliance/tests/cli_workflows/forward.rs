//! `hive forward`.

use crate::team::desk::assert_has;

/// One server listens only on the container's loopback interface, and one responds once its input has ended.
const SERVICES: &str = r#"services:
  web:
    image: 'IMAGE:1'
    networks: [inner]
    endpoint_mode: dnsrr
    stop_grace_period: 1s
    command: [sh, -c, 'busybox cat /proc/sys/kernel/random/uuid >/dev/index.html; busybox httpd -p 127.0.0.1:8000 -h /dev; exec busybox nc -ll -p 9000 -e busybox sha256sum']
networks:
  inner: {}
"#;

/// `forward ARGUMENTS` starts the command and sets `address`.
const FUNCTIONS: &str = r#"trap 'kill $(jobs -p) $pids 2>/dev/null || :' EXIT
    forward() {
        rm -f log; hive forward "$@" >log 2>&1 & pids="$pids $!"
        until grep -qs Forwarding log; do kill -0 $!; sleep 0.2; done
        address=$(grep -o '127[^ ]*' log)
    }
    page() { hive exec web -- busybox cat /dev/index.html; }
"#;

#[test]
#[ignore = "suite forward"]
fn a_private_port_is_reachable_wherever_its_task_runs() {
    let Some(team) = crate::jobs::start("number_of_managers: 3", SERVICES) else {
        return;
    };
    team.ok("alice", "hive apply --yes");
    team.share_with_roles();
    let run = |script: &str| team.ok("alice", &format!("{FUNCTIONS}{script}"));

    // More connections than an ssh server allows sessions, and a second command whose port is taken.
    run(r#"forward web 8000; [ $address = 127.0.0.1:8000 ]
        seq 15 | xargs -P 15 -I _ curl -fsS $address >pages; [ "$(uniq -c pages | xargs)" = "15 $(page)" ]
        forward web.1 8000; [ $address != 127.0.0.1:8000 ]; curl -fsS $address
        hive forward web 8000 -p 8000 2>&1 | grep 'choose another'"#);

    run(
        r#"forward web 9000 --local-port 9100; head -c 20M /dev/urandom >data
        [ "$(busybox nc 127.0.0.1 9100 <data)" = "$(sha256sum <data)" ]"#,
    );

    let log = run(
        "forward web 8001; curl -fsS $address && exit 1; until grep port.8001: log; do sleep 0.2; done; kill -0 $!",
    );
    assert_has(&log, &["web: nothing accepts connections on port 8001"]);

    // The task moves.
    run(r#"forward web 8000; before=$(curl -fsS $address)
        hive docker node update --availability drain $(hive docker service ps web -f desired-state=running --format '{{.Node}}')
        until after=$(curl -fsS $address) && [ $after != $before ]; do sleep 1; done; [ $after = $(page) ]"#);

    for (arguments, message) in [("wbe 8000", "it has web"), ("web 0", "PORT")] {
        let output = run(&format!("hive forward {arguments} || echo status $?"));
        assert_has(&output, &[message, "status 2"]);
    }
    team.fails("vera", "hive forward web 8000", "admin");
}
