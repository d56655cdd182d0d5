//! `hive top`, its metrics, the dashboard's feed and the capacity warning.

use serde_json::Value;

use crate::team::desk::assert_has;

/// Without systemd there is no `containers.slice`, so `hived` gets plain files for the real containers.
const CGROUPS: &str = "mkdir -p /run/cgroup/containers.slice; cd /run/cgroup/containers.slice
    echo max | tee memory.high memory.max; echo active_anon 1048576 >memory.stat
    for id in $(docker ps -q --no-trunc); do
        mkdir docker-$id.scope; cp memory.stat docker-$id.scope; echo usage_usec 1 >docker-$id.scope/cpu.stat
    done
    unshare -m sh -ec 'mount --bind /run/cgroup /sys/fs/cgroup; systemctl restart hived'";

#[test]
#[ignore = "suite usage"]
fn a_viewer_sees_the_usage_of_all_hosts() {
    let services = "services:\n  web: {image: 'IMAGE:1', replicas: 2}\n";
    let Some(team) = crate::jobs::start("number_of_managers: 1", services) else {
        return;
    };
    let stage = &team.stage;
    team.ok("alice", "hive apply --yes");
    team.share_with_roles();
    for host in 0..3 {
        stage.sh(host, CGROUPS);
    }
    (0..3).for_each(|host| stage.wait_until(host, "sleep 1; hived usage"));
    let top: Value = serde_json::from_str(&team.ok("vera", "hive top --json 2>/dev/null")).unwrap();
    assert_eq!(top["usage"]["services"]["web"]["memory"], 2 << 20, "{top}");
    assert_has(
        &team.ok("vera", "hive top"),
        &["p-hive2", "p-hive0, p-hive1"],
    );
    assert_has(
        &stage.sh(2, "hived repository metrics"),
        &[
            r#"hive_service_memory_bytes{service="web",host="p-hive1"} 1048576"#,
            r#"hive_host_cpus{host="p-hive2"}"#,
        ],
    );
    let event = team.ok(
        "vera",
        "hive ui >url 2>&1 & trap 'kill $!' EXIT
        until grep -qs http: url; do kill -0 $!; sleep 0.2; done
        curl -sN -m 100 $(grep -om1 'http:[^ ]*' url)api/events | grep -m1 memory_spare",
    );
    assert_has(&event, &["2097152"]);

    assert!(!team.ok("vera", "hive status").contains("hive top"));
    stage.sh(1, "echo 1048577 >/run/cgroup/containers.slice/memory.high");
    stage.wait_until(1, "sleep 1; hived usage | grep 'spare\":1,'");
    let status = team.ok("vera", "hive status");
    assert!(
        status.contains("if p-hive0 fails") && !status.contains("if p-hive1 fails"),
        "{status}"
    );

    stage.set_reachable("p-hive2", false);
    team.without_subcommand(1, "usage", || {
        let output = team.fails("alice", "hive top", "p-hive1 and its tasks are left out");
        assert_has(&output, &["p-hive2 and its tasks are left out", "web"]);
        assert!(!team.run("alice", "hive status").1.contains("hive top"));
    });
}
