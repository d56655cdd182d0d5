//! Hive and service definitions.

use hive_inventory::mirror::Mirror;
use hive_site::service::model::VolumeKind;
use hive_site::service::{HiveWide, Reading, validate};
use hive_site::{Diagnostics, Stage, StageName};

use super::{HIVE, assert_error, evaluate, parse};

fn services(text: &str) -> Result<Reading, Diagnostics> {
    let site = parse(&[
        ("hive", HIVE),
        ("services", &format!("plugin: hive_services\n{text}")),
    ])?
    .site;
    site.services(
        &evaluate(&site),
        &HiveWide::of_stage(&site.stages[&StageName::Private]),
    )
    .unwrap()
}

/// A service `web` with one more attribute, on line 5.
fn web(attribute: &str) -> Result<Reading, Diagnostics> {
    services(&format!(
        "services:\n  web:\n    image: nginx\n    {attribute}\n"
    ))
}

fn stage(text: &str) -> Result<Stage, Diagnostics> {
    Ok(parse(&[("hive", text)])?.site.stages[&StageName::Private].clone())
}

#[test]
fn labels_keep_strings_and_resolve_numbers() {
    let read = web("labels: {a: Y, b: n, c: yes, d: 010, e: 1.0e3}\n    init: y").unwrap();
    let service = &read.services.services["web"];
    assert_eq!(
        ["a", "b", "c", "d", "e"].map(|key| &service.labels[key]),
        ["Y", "n", "true", "8", "1.0e3"]
    );
    assert_eq!(service.init, Some(true));
}

#[test]
fn anchor_blocks_are_not_definitions() {
    let read = services("x-a: &a {image: nginx}\n.b: &b {user: www}\nservices:\n  x-c: &c {init: true}\n  x-ray: {<<: [*a, *b, *c], x-note: 1, labels: {x-id: z}}\n").unwrap();
    assert_eq!(Vec::from_iter(read.services.services.keys()), ["x-ray"]);
    let service = &read.services.services["x-ray"];
    assert_eq!(
        (
            service.user.as_deref(),
            service.init,
            &*service.labels["x-id"]
        ),
        (Some("www"), Some(true), "z")
    );
    let text =
        format!("x-size: &size {{number_of_hosts: 2}}\n{HIVE}    <<: *size\n    x-note: 1\n");
    assert_eq!(stage(&text).unwrap().hosts().len(), 2);
    assert_error(
        services("services: {}\nnetwork: {a: &a {}}"),
        "services.yml:3",
        "`networks`",
    );
}

#[test]
fn a_small_xfs_volume_is_rounded_up() {
    let read =
        web("volumes: [{source: data, target: /d, type: volume, drbd: {fstype: xfs, size: 52M}}]")
            .unwrap();
    assert!(
        matches!(read.services.volumes["data"].kind, VolumeKind::Drbd { size, .. } if size == 300 << 20)
    );
    assert!(read.warnings[0].message.contains("rounded up to 300 MiB"));
}

#[test]
fn an_automatic_port_is_recorded_for_hive_builder_too() {
    let ports = web("ports: [80]").unwrap().kept.published_ports;
    assert_eq!((ports["web80"], ports["web:80/tcp"]), (61001, 61001));
}

#[test]
fn invalid_attributes_are_rejected_with_their_line() {
    for (attribute, message) in [
        ("hosts: {\"a\\nb\": 192.0.2.1}", "not a valid host name"),
        ("labels: {HIVE_VIP: 192.0.2.256}", "invalid label HIVE_VIP"),
        (
            "labels: {HIVE_VIP: 192.0.2.9, HIVE_DNAT_PORTS: http}",
            "invalid label HIVE_DNAT_PORTS",
        ),
        ("labels: {HIVE_MARK: a b}", "invalid label HIVE_MARK"),
        (
            "labels: {HIVE_FAILOVER: never}",
            "invalid label HIVE_FAILOVER",
        ),
        ("sysctls: {vm.swappiness: 1}", "whole host"),
        ("environment: {'': a}", "non-empty name"),
        ("environment: {A: '[\"{{ hive_stage }}\"]'}", "| to_json"),
        ("mode: replicated-job", "replicated, global"),
        (
            "networks: [{name: hive_default_network, options: {k: v}}]",
            "`options`",
        ),
    ] {
        assert_error(web(attribute), "services.yml:5", message);
    }
    assert_eq!(
        web("labels: {HIVE_VIP: '', HIVE_ROUTER: 192.0.2.1}")
            .unwrap()
            .warnings
            .len(),
        1
    );
    assert_error(
        services("services: {web: {image: nginx.}}"),
        "services.yml:2",
        "image reference",
    );
}

#[test]
fn image_references_follow_the_grammar() {
    for good in [
        "a",
        "a__b/c--d.e:_V1",
        "Host.test:5000/a",
        "[::1]:5000/a",
        &format!("a:1@sha256:{}", "0".repeat(64)),
    ] {
        assert_eq!(validate::image_reference(good), Ok(()), "{good}");
    }
    for bad in [
        "",
        "a:",
        "A",
        "ａ",
        "a..b",
        "a___b",
        "/a",
        "a//b",
        "a:-1",
        "a:1:2",
        "a@sha256:00",
        "http://h.test/a",
    ] {
        assert!(validate::image_reference(bad).is_err(), "{bad}");
    }
}

#[test]
fn docker_networks_must_not_overlap_the_hosts() {
    assert_error(
        stage(&format!("{HIVE}    internal_cidr: 192.0.0.0/22")),
        "hive.yml:7",
        "overlaps",
    );
    for cidr in ["10.0.0.0", "172.17.5.0", "172.18.0.0"] {
        let text = HIVE.replace("192.0.2.0", cidr);
        assert!(
            parse(&[("hive", &text)]).unwrap().warnings[0]
                .to_string()
                .contains("`internal_cidr`")
        );
        assert_eq!(
            parse(&[("hive", &format!("{text}    internal_cidr: 172.31.0.0/22"))])
                .unwrap()
                .warnings,
            []
        );
    }
}

#[test]
fn interfaces_are_checked_as_at_first_boot() {
    let with = |network: &str| {
        stage(&format!(
            "{}    number_of_hosts: 2\n    kickstart_config: {{iso_src: a, iso_dest: b, networks: [{{{network}}}]}}",
            HIVE.replace("prepared", "kickstart")
        ))
    };
    let bonded = with("interface: bond0, bonding_interfaces: ['e1,e2', e3]").unwrap();
    assert_eq!(
        bonded.kickstart.unwrap().networks[0].bonding_interfaces,
        ["e1", "e2", "e3"]
    );
    for (network, message) in [
        ("interface: \"e\\n1\"", "`interface`"),
        (
            "interface: b, bonding_interfaces: [e 1]",
            "`bonding_interfaces`",
        ),
        (
            "interface: e, ips: [192.0.2.4, 192.0.2.4]",
            "assigned twice",
        ),
        ("interface: e, netmask: 255.0.255.0", "`netmask`"),
        ("interface: e, nameservers: [dns.test]", "`nameservers`"),
    ] {
        assert_error(with(network), "hive.yml:8", message);
    }
}

#[test]
fn ntp_servers_and_mirrors_take_options() {
    let ntp = |server: &str| {
        parse(&[
            ("hive", HIVE),
            ("group_vars/all", &format!("hive_ntp_servers: [{server:?}]")),
        ])
    };
    let server = "ntp.test prefer minpoll 4";
    assert_eq!(
        ntp(server).unwrap().site.stages[&StageName::Private]
            .settings
            .ntp_servers,
        [server]
    );
    assert_error(
        ntp("ntp.test prefer\nallow"),
        "all.yml:1",
        "hive_ntp_servers",
    );
    let image = stage(&format!(
        "{HIVE}mirror: {{url: 'http://m.test', updates: no, check_valid_until: no}}"
    ))
    .unwrap()
    .image;
    assert_eq!(
        Mirror::parse(&image.mirror.unwrap()),
        Mirror {
            url: "http://m.test",
            updates: false,
            check_valid_until: false
        }
    );
}

#[test]
fn compose_and_crontab_forms_get_their_replacement() {
    for (attribute, hint) in [
        ("shm_size: 1g", "target: /dev/shm"),
        ("ports: ['127.0.0.1:80:80']", "has an address"),
        ("ports: ['[::1]:80:80']", "has an address"),
        ("volumes: ['./a:/a']", "`configs` with `file`"),
        (
            "volumes: [{source: ./a, target: /a}]",
            "`configs` with `file`",
        ),
        ("jobs: {a: {schedule: @daily}}", "`@` in quotes"),
        ("jobs: {a: {schedule: */5 * * * *}}", "`&` in quotes"),
    ] {
        assert_error(web(attribute), "services.yml:5:", hint);
    }
}

#[test]
fn commands_that_cannot_run_as_intended_get_a_warning() {
    for (attribute, count) in [
        ("command: a && b", 1),
        ("pre_deploy: a && b", 1),
        ("pre_deploy: [a b, c d]", 1),
        ("pre_deploy: [a b]\n    entrypoint: [sh, -c]", 0),
        ("jobs: {a: {schedule: '@daily', command: [a b]}}", 1),
        (
            "backup_scripts: [{name: a, directory: /a}]\n    replicas: 0",
            1,
        ),
    ] {
        assert_eq!(web(attribute).unwrap().warnings.len(), count, "{attribute}");
    }
}
