//! A stage of one node: which volumes are mirrored, and what adding hosts needs.

use crate::site::{Site, assert_has};

const SERVICES: &str = "services:
  db:
    image: db
    domain: db.example.test
    healthcheck: {}
    volumes:
      - {source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 1G}}
      - {source: log, target: /log, type: volume, drbd: {fstype: xfs, size: 1G}}
";

fn site() -> Site {
    let site = Site::sample();
    site.edit("number_of_hosts: 3", "number_of_hosts: 1");
    site.services(SERVICES);
    site
}

#[test]
fn only_the_volumes_that_the_host_has_or_needs_as_local_ones_are_local() {
    let site = site();
    for (seen, expected, advice) in [
        ("damaged", &[][..], "exit 0"),
        (
            r#"{"local": ["data", "hive_proxy_data"]}"#,
            &["hive_proxy_data", "data"],
            "`hive -s private volumes convert data` gives",
        ),
        (
            r#"{"is_unsupported": true, "recorded": ["data"]}"#,
            &["log"],
            "apply --upgrade",
        ),
    ] {
        site.write(".hive/private/single-node.json", seen);
        let output = site.hive(&["check"]);
        assert_has(&output, &["exit 0", advice]);
        let local = output.lines().filter_map(|line| {
            line.strip_prefix("warning: volume `")?
                .split_once("` is not mirrored")
        });
        let mut local = Vec::from_iter(local.map(|(name, _)| name));
        local.sort_by_key(|name| std::cmp::Reverse(*name));
        assert_eq!(local, expected, "{output}");
    }
}

#[test]
fn a_running_host_keeps_the_repository_role_when_others_are_added() {
    let site = site();
    let seed = |host: &str| site.hive(&["seed", host]);
    assert_has(&seed("p-hive0"), &["exit 0"]);
    site.write(
        ".hive/private/swarm.json",
        r#"{"version": 1, "known": {"epoch": 0, "cluster": "c"}}"#,
    );
    site.edit("number_of_hosts: 1", "number_of_hosts: 3");
    for output in [
        site.hive(&["check"]),
        site.hive(&["apply", "--yes"]),
        seed("p-hive1"),
    ] {
        assert_has(
            &output,
            &["exit 1", "add `repository_host: p-hive0` to the stage"],
        );
    }
    site.edit(
        "number_of_hosts: 3",
        "number_of_hosts: 3\n    repository_host: p-hive0",
    );
    assert_has(&seed("p-hive1"), &["exit 0"]);
}
