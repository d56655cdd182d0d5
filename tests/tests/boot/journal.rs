//! What hive's own polling leaves in the journal.

use hive_tests::Site;

#[test]
fn an_idle_host_with_an_overlay_network_logs_no_docker_error() {
    let site = Site::alone();
    site.ok(&["run"]);
    site.ok(&["setup-hosts"]);
    let host = site.host("p-hive0");
    host.sh(r#"set -e; tar -ch /usr/bin/sleep $(ldd /usr/bin/sleep | grep -o "/[^ ]*") | docker import - sleep
        docker network create --driver overlay net
        timeout 300 docker service create -q --no-resolve-image --network net sleep sleep infinity"#);
    let read = "journalctl --quiet --cursor-file /run/cursor --unit docker";
    assert!(host.sh(read).contains("level=info"));
    let idle = host.sh(&format!("sleep 70; {read}"));
    assert!(!idle.contains("level=error"), "{idle}");
}
