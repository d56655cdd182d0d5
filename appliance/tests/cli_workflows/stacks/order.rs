//! When services start.

use super::{APPLY, Site};
use crate::team::desk::assert_has;

/// Several services wait for one that `depends_on` does not name.
const DESK: &str = r#"services:
  setup:
    BOX
    command: [touch, /data/ready]
    deploy: {endpoint_mode: dnsrr, restart_policy: {condition: on-failure}}
    volumes: ["data:/data"]
  api:
    BOX
    command: [sh, -c, "until [ -e /data/ready ]; do sleep 1; done; touch /tmp/up; exec sleep 1d"]
    healthcheck: {test: [CMD, test, -e, /tmp/up], interval: 1s, retries: 200}
    volumes: ["data:/data"]
  search:
    BOX
    command: [sh, -c, "touch /data/search; exec sleep 1d"]
    volumes: ["data:/data"]
  migrate:
    BOX
    restart: "no"
    deploy: {endpoint_mode: dnsrr}
    command: [sh, -c, "until [ -e /data/search ]; do sleep 1; done; echo migrate >>/data/order"]
    depends_on: {api: {condition: service_healthy}}
    volumes: ["data:/data"]
  front:
    BOX
    command: [sh, -c, "echo front >>/data/order; exec sleep 1d"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    volumes: ["data:/data"]
  server:
    BOX
    healthcheck: {test: [CMD, test, -e, /data/worker], interval: 1s, retries: 200}
    volumes: ["data:/data"]
  worker:
    BOX
    command: [sh, -c, "touch /data/worker; exec sleep 1d"]
    depends_on: [server]
    volumes: ["data:/data"]
volumes: {data: {}}
"#;

#[test]
#[ignore = "suite stacks"]
fn each_service_starts_as_soon_as_its_own_dependencies_allow() {
    let Some(site) = Site::start() else { return };
    site.file("desk", DESK);
    site.inventory("stacks: {desk: {file: desk}}");
    site.compose("desk", "up -d");
    site.ok(APPLY);
    let seen = site.observe("desk", "front", "cat /data/order | xargs; ls /data | xargs");
    assert_eq!(seen, "migrate front\norder ready search worker");
    assert_has(&site.ok("hive plan"), &["matches the site"]);
    assert_has(
        &site.ok("hive deploy desk_search=volume"),
        &["desk_migrate keeps", "add desk_migrate=volume"],
    );
    assert_has(
        &site.ok("hive deploy desk_search=checked desk_migrate=checked --timeout 1 || true"),
        &["job pre-deploy of desk_migrate"],
    );
}

#[test]
#[ignore = "suite stacks"]
fn a_failure_holds_up_only_its_dependents() {
    let Some(site) = Site::start() else { return };
    let write = |stack: &str, first: &str, condition: &str| {
        let front =
            format!("front: {{BOX, depends_on: {{first: {{condition: service_{condition}}}}}}}");
        site.file(
            stack,
            &format!("services:\n  first: {{BOX, {first}}}\n  {front}\n  free: {{BOX}}\n"),
        );
    };
    write(
        "a",
        "command: [sh, -c, 'echo no schema; exit 3']",
        "completed_successfully",
    );
    write("b", "command: [absent]", "started");
    write("c", "command: [sleep, '8']", "completed_successfully");
    site.inventory("stacks: {a: {file: a}, b: {file: b}, c: {file: c}}\nservices: {own: {image: 'IMAGE:plain', command: sleep 1d}}");
    let output = site.fails(
        "hive apply --yes --timeout 30",
        "a_first exited with status 3",
    );
    assert_has(
        &output,
        &[
            "a_front was not changed, because it waits for the job of a_first",
            "b_front was not changed, because it waits for b_first",
            "c_front 1/1 running",
        ],
    );
    let services = site.services();
    for (name, exists) in [
        ("a_free", true),
        ("b_free", true),
        ("own", true),
        ("a_front", false),
        ("b_front", false),
    ] {
        assert_eq!(services.contains(name), exists, "{name} in {services}");
    }

    write("a", "command: ['true']", "completed_successfully");
    write("b", "", "started");
    site.ok(APPLY);
    assert_has(&site.ok("hive plan"), &["matches the site"]);
}
