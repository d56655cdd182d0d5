//! Public addresses, the witness, and options of interfaces.

use hive_site::{SourceFile, Stage, StageName};

const RENTED: &str =
    "ip_address_list: [192.0.2.1, 198.51.100.1, 203.0.113.1], separate_repository: false";

/// The stage, and its warnings or errors.
fn read(provider: &str, keys: &str) -> (Option<Stage>, String) {
    let text = format!(
        "plugin: hive_inventory\nname: a.example\nstages:\n  production: {{provider: {provider}, {RENTED}, {keys}}}\n"
    );
    match hive_site::parse(&[SourceFile {
        path: "inventory/hive.yml".into(),
        text,
    }]) {
        Ok(parsed) => (
            parsed.site.stage(&StageName::Production).cloned(),
            parsed.warnings.iter().map(ToString::to_string).collect(),
        ),
        Err(errors) => (None, errors.to_string()),
    }
}

#[test]
fn only_a_stage_without_cidr_gets_the_new_defaults() {
    for (keys, is_new) in [("", true), ("cidr: 192.0.0.0/4, owns_cidr: true", false)] {
        let (stage, warnings) = read("prepared", keys);
        let options = stage.unwrap().options;
        assert_eq!(
            [
                options.network.wireguard,
                options.firewall.private.is_empty(),
                options.failover.is_some()
            ],
            [is_new; 3]
        );
        assert_eq!(warnings, "");
    }
    let stage = read("prepared", "retired_hosts: [hive0]").0.unwrap();
    assert_eq!(
        Vec::from_iter(stage.subnets.iter().map(|subnet| subnet.cidr.to_string())),
        ["198.51.100.1/32", "203.0.113.1/32"]
    );
    assert!(read("qemu", "").0.is_none());
}

#[test]
fn a_witness_has_no_disk_and_no_other_duty() {
    let stage = read("prepared", "witness: hive0").0.unwrap();
    let witness = stage.witness().unwrap();
    assert!(witness.may_manage && !witness.mirrors && !witness.is_first_hive());
    assert!(stage.node_labels(witness).contains(&"hive.witness"));
    assert_eq!(stage.service_nodes().count(), 2);
}

#[test]
fn risks_are_warnings_and_contradictions_are_errors() {
    for (keys, is_valid, message) in [
        (
            "cidr: 192.0.2.0/24",
            true,
            "unrelated subnets, remove `cidr`",
        ),
        (
            "witness: hive1, retired_hosts: [hive0]",
            true,
            "has no vote",
        ),
        ("witness: hive2", false, "set `repository_host`"),
        ("witness: hive3", false, "not a host"),
        (
            "witness: hive1, number_of_managers: 1",
            false,
            "excludes the witness",
        ),
        (
            "witness: hive1, retired_hosts: [hive1]",
            false,
            "is retired",
        ),
        (
            "machines: {hive0: {gateway: 192.0.2.9}}",
            false,
            "needs a network",
        ),
    ] {
        let (stage, findings) = read("prepared", keys);
        assert!(
            stage.is_some() == is_valid && findings.contains(message),
            "{keys}: {findings}"
        );
    }
    for (keys, message) in [
        ("mtu: 100", "1280"),
        ("bond_mode: active-backup", "needs `bonding_interfaces`"),
        (
            "bonding_interfaces: b, bond_mode: broadcast, lacp_rate: fast",
            "needs `bond_mode: 802.3ad`",
        ),
        ("routes: [{to: 10.0.0.1/8}]", "10.0.0.0/8"),
    ] {
        let (stage, errors) = read(
            "kickstart",
            &format!("kickstart_config: {{iso_dest: a, networks: [{{interface: a, {keys}}}]}}"),
        );
        assert!(
            stage.is_none() && errors.contains(message),
            "{keys}: {errors}"
        );
    }
}
