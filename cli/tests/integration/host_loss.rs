//! `hive check` works out what the loss of a host would do, and finds settings that defeat each other.

use crate::site::{Site, assert_has};

const SERVERS: &str = "provider: prepared, ip_address_list: [192.0.2.4, 198.51.100.4, 203.0.113.4]";
const THREE: &str =
    "provider: prepared, cidr: 10.9.0.0/24, number_of_hosts: 3, separate_repository: false";
const DATA: &str =
    "volumes: [{source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 1G}}]";
const ADDRESS: &str = "labels: {HIVE_VIP: 10.9.0.99}";

/// Asserts the number of warnings, and that each of `expected` is in one. `DATA` is a mirrored volume.
#[track_caller]
fn check(stage: &str, services: &str, expected: &[&str]) -> String {
    let site = Site::empty();
    let definition =
        format!("plugin: hive_inventory\nname: example\nstages:\n  private: {{{stage}}}\n");
    site.write("inventory/hive.yml", &definition);
    let services = services
        .replace("DATA", DATA)
        .replace("{IMAGE", "{image: app");
    let services = format!("plugin: hive_services\nservices: {{{services}}}\n");
    site.write("inventory/services.yml", &services);
    let output = site.hive(&["check"]);
    assert_has(&output, expected);
    assert_has(
        &output,
        &[&format!("\n0 errors, {} warning", expected.len())],
    );
    output
}

#[test]
fn one_manager_is_reported_if_a_service_is_meant_to_move() {
    let (db, one) = ("db: {IMAGE, DATA}", "the swarm has only one manager");
    let separate = &format!("{SERVERS}, separate_repository: true");
    let output = check(
        separate,
        db,
        &["only one manager, p-hive0 or p-hive1; if that host fails"],
    );
    assert_has(
        &output,
        &[
            "inventory/hive.yml:4:",
            "p-hive2 is outside the swarm; set `separate_repository: false`",
        ],
    );
    check(&format!("{SERVERS}, separate_repository: false"), db, &[]);
    check(separate, "web: {IMAGE}", &[]);
    check(
        separate,
        "db: {IMAGE, DATA, labels: {HIVE_FAILOVER: 'false'}}",
        &[],
    );
    for count in 1..3 {
        let stage = format!("{THREE}, number_of_managers: {count}");
        let output = check(&stage, &format!("web: {{IMAGE, {ADDRESS}}}"), &[one]);
        assert_has(&output, &["remove `number_of_managers`"]);
    }
    let two = THREE.replace("hosts: 3", "hosts: 2");
    assert_has(&check(&two, db, &[one]), &["`witness`"]);
    check(
        &format!("{THREE}, witness: p-hive2, repository_host: p-hive0"),
        db,
        &[],
    );
    check(
        &THREE.replace("hosts: 3", "hosts: 1"),
        &format!("web: {{IMAGE, {ADDRESS}}}"),
        &[],
    );
}

#[test]
fn constraints_are_evaluated_for_each_host() {
    let (nowhere, stuck) = (
        "service `db` can run on no host",
        "service `db` cannot run elsewhere",
    );
    for (constraints, expected) in [
        ("node.hostname != p-hive0", None),
        ("node.role == manager, node.platform.os == linux", None),
        (
            "node.labels.zone == a, engine.labels.a == b, node.id != c",
            None,
        ),
        ("node.ip == 10.9.0.4/31", None),
        (
            "node.hostname == p-hive1",
            Some("if p-hive1 fails, service `db` cannot"),
        ),
        ("node.labels.repository == true", Some("if p-hive2 fails")),
        ("node.hostname != p-hive0, node.ip != 10.9.0.5", Some(stuck)),
        ("node.id == abc", Some(stuck)),
        ("node.role == worker", Some(nowhere)),
        ("node.platform.os == windows", Some(nowhere)),
        ("node.labels.hives != true", Some(nowhere)),
    ] {
        for movable in ["DATA", ADDRESS] {
            let service =
                format!("db: {{IMAGE, {movable}, placement: {{constraints: [{constraints}]}}}}");
            check(THREE, &service, expected.as_slice());
        }
    }
    // With a mirrored volume, this is an error of the volume's placement.
    let contradiction = "[node.hostname == p-hive1, node.ip != 10.9.0.5]";
    let service = format!("db: {{IMAGE, placement: {{constraints: {contradiction}}}}}");
    check(THREE, &service, &[nowhere]);
    let witness = format!("{THREE}, witness: p-hive2, repository_host: p-hive0");
    let pinned = "db: {IMAGE, placement: {constraints: [node.hostname == p-hive2]}}";
    check(THREE, pinned, &[]);
    check(&witness, pinned, &[nowhere]);
}

#[test]
fn a_service_is_held_by_those_that_it_follows() {
    let pinned = "placement: {constraints: [node.hostname == p-hive0]}";
    check(
        THREE,
        &format!(
            "db: {{IMAGE, DATA}}, dump: {{IMAGE, DATA, {pinned}, labels: {{HIVE_FAILOVER: 'false'}}}}"
        ),
        &["`db` cannot run elsewhere, because of service dump, whose volume it shares"],
    );
    let follows = |mark| format!("placement: {{constraints: [node.labels.{mark} == true]}}");
    let (a, b) = (follows("a"), follows("b"));
    check(
        THREE,
        &format!(
            "z: {{IMAGE, {pinned}, labels: {{HIVE_MARK: a}}}}, y: {{IMAGE, {a}, labels: {{HIVE_MARK: b}}}}, x: {{IMAGE, {b}, {ADDRESS}}}"
        ),
        &[
            "if p-hive0 fails, service `x` cannot run elsewhere, because of service y, whose mark it follows",
        ],
    );
    let diskless = DATA.replace("size: 1G", "size: 1G, diskless: [p-hive0.example]");
    check(
        THREE,
        &format!(
            "db: {{IMAGE, {diskless}, placement: {{constraints: [node.hostname != p-hive1]}}}}"
        ),
        &["and the hosts that can store data"],
    );
}

#[test]
fn replicas_and_updates_need_a_free_host() {
    let limit = "placement: {max_replicas_per_node: 1}";
    let first = "update_config: {order: start-first}";
    for (attributes, expected) in [
        (format!("replicas: 3, {limit}"), None),
        (format!("replicas: 2, {limit}, {first}"), None),
        (
            format!("replicas: 4, {limit}"),
            Some("only 3 of the 4 replicas"),
        ),
        (
            format!("replicas: 3, {limit}, {first}"),
            Some("cannot start a task on p-hive0, p-hive1, p-hive2 before"),
        ),
        (
            "replicas: 4, ports: [{published_port: 80, target_port: 80, mode: host}]".into(),
            Some("port 80 has `mode: host`"),
        ),
    ] {
        let stage = format!("{THREE}, firewall: {{allow: [{{ports: [80]}}]}}");
        check(
            &stage,
            &format!("web: {{IMAGE, {attributes}}}"),
            expected.as_slice(),
        );
    }
}

#[test]
fn a_firewall_must_let_clients_and_the_ca_reach_a_domain() {
    let (ca, clients) = ("Let's Encrypt cannot issue", "blocks port 443");
    let servers = format!("{SERVERS}, separate_repository: false");
    for (stage, firewall, expected) in [
        (&*servers, "published_ports: private", &[ca, clients][..]),
        (
            &servers,
            "published_ports: private, allow: [{ports: [443]}]",
            &[ca],
        ),
        (
            &servers,
            "allow: [{ports: [80, 443], from: [198.51.100.0/24]}]",
            &[ca],
        ),
        (
            &servers,
            "published_ports: private, allow: [{ports: [80, 443/udp]}]",
            &[clients],
        ),
        (
            &servers,
            "published_ports: private, allow: [{ports: [80-443]}]",
            &[],
        ),
        (&servers, "published_ports: below-10000", &[]),
        (THREE, "published_ports: private", &[ca]),
    ] {
        let web = "web: {IMAGE, healthcheck: {}, domain: www.example.com}";
        check(&format!("{stage}, firewall: {{{firewall}}}"), web, expected);
    }
    check(
        &format!("{servers}, firewall: {{published_ports: private}}"),
        "web: {IMAGE}",
        &[],
    );
}
