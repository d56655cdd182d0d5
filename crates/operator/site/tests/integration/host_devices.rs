//! The variables for additional networks and volume groups.

#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

use hive_inventory::options::HostOptions;
use hive_site::{SourceFile, StageName};

fn options(all: &str, second_host: &str) -> Result<HostOptions, String> {
    let definition = "plugin: hive_inventory\nname: example\nstages:\n  private: {provider: prepared, cidr: 192.0.2.0/24, number_of_hosts: 2, separate_repository: false}\n";
    let files = [
        ("hive", definition),
        ("group_vars/all", all),
        ("host_vars/p-hive1.example", second_host),
    ]
    .map(|(name, text)| SourceFile {
        path: format!("inventory/{name}.yml"),
        text: text.into(),
    });
    let parsed = hive_site::parse(&files).map_err(|error| error.to_string())?;
    Ok(parsed
        .site
        .stage(&StageName::Private)
        .unwrap()
        .options
        .clone())
}

#[test]
fn each_host_gets_its_own_addresses() {
    let options = options(
        "hive_internal_net_if: eth1\nhive_internal_net_addr: 192.0.2.0\nhive_internal_net_cidr: '25'",
        "hive_auxiliary_networks:\n- {name: a, device_index: 2, ip: 198.51.100.7, cidr_width: 24}\n- {interface: '52:54:00:00:00:0A', ip: '2001:db8::7', cidr_width: 64}",
    ).unwrap();
    let addresses = |host: &str| format!("{:?}", options.host_networks[host].addresses);
    assert_eq!(addresses("p-hive0"), r#"{"eth1": [192.0.2.4/25]}"#);
    assert_eq!(
        addresses("p-hive1"),
        r#"{"52:54:00:00:00:0a": [2001:db8::7/64], "eth1": [192.0.2.5/25], "eth2": [198.51.100.7/24]}"#
    );
    assert!(options.network.reserved.contains(&"198.51.100.0/24".into()));
}

#[test]
fn the_default_group_is_first_and_diskless_hosts_have_none() {
    let all = "hive_mirrored_disk_devices:\n- {vgname: fast, poolname: ssd, device_order: [/dev/sdc]}\n- {device_order: [/dev/sdb]}";
    let groups = options(all, "hive_no_mirrored_device: true")
        .unwrap()
        .volume_groups;
    let pools = groups["p-hive0"]
        .iter()
        .map(|group| format!("{}/{}", group.name, group.pool));
    assert_eq!(Vec::from_iter(pools), ["drbdvg/drbdpool", "fast/ssd"]);
    assert_eq!(groups.len(), 1);
    let error = options(all, &all.replace("ssd", "other")).unwrap_err();
    assert!(error.contains("same `poolname`"), "{error}");
}

#[test]
fn invalid_values_are_reported_with_their_line() {
    for (line, expected) in [
        ("hive_internal_net_if: 'eth1 *'", "can't be `eth1 *`"),
        (
            "hive_internal_net_addr: 10.0.0.0",
            "does not contain 192.0.2.4",
        ),
        ("hive_internal_net_cidr: 33", "can't be 33"),
        ("hive_auxiliary_networks: eth2", "must be a mapping"),
        (
            "hive_auxiliary_networks: [{device_index: 2, ip: 10.0.0.1}]",
            "lacks `cidr_width`",
        ),
        (
            "hive_auxiliary_networks: [{device_index: 2, ip: 10.0.0.1, cidr_width: 8}]",
            "both have",
        ),
        (
            "hive_mirrored_disk_devices: [{device_order: []}]",
            "is empty",
        ),
        (
            "hive_mirrored_disk_devices: [{device_order: [sdb]}]",
            "can't be `sdb`",
        ),
        (
            "hive_mirrored_disk_devices: [{device_order: [/dev/a], vgname: -f}]",
            "can't be `-f`",
        ),
        (
            "hive_mirrored_disk_devices: [{device_order: [/dev/a]}, {device_order: [/dev/b]}]",
            "twice",
        ),
    ] {
        let error = options(line, "").unwrap_err();
        assert!(
            error.contains(expected) && error.contains("all.yml:1"),
            "{error}"
        );
    }
}
