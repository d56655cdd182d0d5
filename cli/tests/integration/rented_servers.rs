//! The layouts in the guide to rented servers, and mistakes in writing them.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use hive_inventory::seed::{Seed, SignedSeed};

use crate::site::{Site, assert_has};

const GUIDE: &str = include_str!("../../../docs/guide/provision/rented-servers.md");
const PUBLIC: &str = "[192.0.2.4, 198.51.100.4, 203.0.113.4]";
const PRIVATE: &str = "[192.168.10.4, 192.168.10.5, 192.168.10.6]";

fn site(stages: &str) -> Site {
    let site = Site::empty();
    site.write(
        "inventory/hive.yml",
        &format!("plugin: hive_inventory\nname: example\n{stages}"),
    );
    site
}

fn kickstart(keys: &str, networks: &str) -> Site {
    site(&format!(
        "stages:\n  private:\n    provider: kickstart\n    separate_repository: false\n    \
         kickstart_config: {{iso_dest: a.iso, networks: [{networks}]}}\n    {keys}\n"
    ))
}

/// Each address of a host, with its interface and gateway.
fn addresses(site: &Site, stage: &str, host: &str) -> String {
    let output = site.hive(&["-s", stage, "seed", host, "--stdout"]);
    let json = output
        .lines()
        .find(|line| line.starts_with('{'))
        .expect(&output);
    let signed: SignedSeed = serde_json::from_str(json).unwrap();
    let describe = |it: hive_inventory::seed::Interface| {
        let vlan = it.vlan.map(|id| format!(".{id}")).unwrap_or_default();
        let via = it
            .gateway
            .map(|it| format!(" via {it}"))
            .unwrap_or_default();
        format!("{}{vlan} {}{via}", it.name.unwrap(), it.addresses.join(" "))
    };
    let interfaces = Seed::from_json(&signed.seed).unwrap().interfaces;
    Vec::from_iter(interfaces.into_iter().map(describe)).join(", ")
}

#[test]
fn each_layout_of_the_guide_passes_and_gives_a_host_its_own_values() {
    let blocks = GUIDE
        .split("```yaml\n")
        .map(|rest| rest.split("```").next().unwrap());
    let layouts = Vec::from_iter(blocks.filter(|block| block.contains("kickstart_config")));
    let expected = [
        (
            "eno1 198.51.100.4/32 via 198.51.100.1",
            "eno1.4000 192.168.10.5/24",
        ),
        (
            "bond0 198.51.100.4/32 via 100.64.0.1",
            "bond1 192.168.10.5/24",
        ),
        (
            "eno1 198.51.100.4/24 via 198.51.100.1",
            "eno1.2417 192.168.10.5/24",
        ),
    ];
    assert_eq!(layouts.len(), expected.len());
    for (layout, (public, private)) in layouts.into_iter().zip(expected) {
        // The guide says to make these changes for servers without a private network.
        let alone = layout.replace(
            "cidr: 192.168.10.0/24",
            &format!("ip_address_list: {PUBLIC}"),
        );
        let alone = alone.split("        # Private network").next().unwrap();
        for (stages, expected) in [
            (layout, format!("{public}, {private}")),
            (alone, public.into()),
        ] {
            let site = site(stages);
            assert_has(
                &site.hive(&["check", "--strict"]),
                &["\n0 errors, 0 warnings"],
            );
            assert_eq!(addresses(&site, "production", "hive1"), expected);
        }
    }
}

#[test]
fn the_gateway_of_a_machine_goes_to_the_network_that_it_belongs_to() {
    let vlan = format!("{{interface: eno1, vlanid: 4000, ips: {PRIVATE}}}");
    for (machine, mask, expected) in [
        (
            "gateway: 198.51.100.1",
            192,
            "eno1 198.51.100.4/26 via 198.51.100.1, eno1.4000 192.168.10.5/24",
        ),
        (
            "gateway: 198.51.100.1, netmask: 255.255.255.224",
            255,
            "eno1 198.51.100.4/27 via 198.51.100.1, eno1.4000 192.168.10.5/24",
        ),
        (
            "gateway: 100.64.0.1",
            255,
            "eno1 198.51.100.4/32 via 100.64.0.1, eno1.4000 192.168.10.5/24",
        ),
        (
            "gateway: 192.168.10.1",
            192,
            "eno1 198.51.100.4/26, eno1.4000 192.168.10.5/24 via 192.168.10.1",
        ),
        (
            "netmask: 255.255.0.0",
            192,
            "eno1 198.51.100.4/26, eno1.4000 192.168.10.5/16",
        ),
    ] {
        let site = kickstart(
            &format!("cidr: 192.168.10.0/24\n    machines: {{p-hive1: {{{machine}}}}}"),
            &format!("{{interface: eno1, ips: {PUBLIC}, netmask: 255.255.255.{mask}}}, {vlan}"),
        );
        assert_eq!(addresses(&site, "private", "p-hive1"), expected);
    }
}

#[test]
fn a_network_with_which_a_host_cannot_work_is_reported() {
    let (cidr, list) = (
        "cidr: 192.168.10.0/24",
        &format!("ip_address_list: {PUBLIC}"),
    );
    let public = |keys: &str| format!("{{interface: eno1, ips: {PUBLIC}, {keys}}}");
    let private = |keys: &str| format!("{{interface: bond0, ips: {PRIVATE}, {keys}}}");
    let single = &public("netmask: 255.255.255.255");
    let gateways = |second: &str| {
        format!(
            "\n    machines: {{p-hive0: {{gateway: 192.0.2.1}}, p-hive1: {{{second}}}, p-hive2: {{gateway: 203.0.113.1}}}}"
        )
    };
    for (keys, networks, expected) in [
        (
            list.to_owned() + &gateways(""),
            single.clone(),
            "error: p-hive1 has no gateway, and so no route to p-hive0",
        ),
        (
            list.clone(),
            single.clone(),
            "error: p-hive2 has no gateway",
        ),
        (
            list.to_owned() + &gateways("gateway: 198.51.100.4"),
            single.clone(),
            "warning: `gateway` is one of the hosts' own",
        ),
        (
            cidr.to_owned() + &gateways(""),
            format!("{single}, {}", private("")),
            "warning: p-hive1 has no gateway, although",
        ),
        (
            cidr.into(),
            private("netmask: 255.255.255.255"),
            "no route to p-hive1",
        ),
        (
            cidr.into(),
            format!(
                "{{interface: a, mtu: 9000}}, {}",
                private("bonding_interfaces: [a, b]")
            ),
            "also a part of the bond `bond0`",
        ),
        (
            cidr.into(),
            format!(
                "{{interface: bond1, bonding_interfaces: a}}, {}",
                private("bonding_interfaces: a")
            ),
            "used more than once",
        ),
        (
            cidr.into(),
            "{interface: a, ips: [192.168.10.11, 192.168.10.12, 192.168.10.13]}".into(),
            "no network assigns p-hive1",
        ),
        (
            cidr.into(),
            format!("{}, {}", private(""), public("")),
            "it has no `netmask`",
        ),
        (
            cidr.into(),
            format!(
                "{}, {}",
                private("gateway: 192.0.2.1"),
                public("netmask: 255.255.255.0")
            ),
            "is in the subnet of `eno1`",
        ),
        (
            list.clone(),
            public("netmask: 255.255.255.0, gateway: [192.0.2.1]"),
            "`gateway` has 1 values for 3 hosts",
        ),
    ] {
        let output = kickstart(&keys, &networks).hive(&["check"]);
        assert_has(&output, &[expected, "--> inventory/hive.yml:"]);
    }
    // A plan stops too, and a site without a way out needs no gateway.
    assert_has(
        &kickstart(list, single).hive(&["plan"]),
        &["has no gateway"],
    );
    assert_has(
        &kickstart(cidr, &private("")).hive(&["check"]),
        &["\n0 errors, 0 warnings"],
    );
}

#[test]
fn the_advice_for_a_mistake_leads_to_a_valid_site() {
    let list = format!("ip_address_list: {PUBLIC}");
    let network =
        format!("{{interface: a, ips: {PUBLIC}, netmask: 255.255.255.255, gateway: 100.64.0.1}}");
    for (keys, (from, to), expected) in [
        (
            "image: {arch: arm64}",
            ("", ""),
            "did you mean `architecture`?",
        ),
        ("drbd: {verify: 22:00-24:00}", ("", ""), "\n0 errors"),
        ("drbd: {verify: '2:00 - 5:00'}", ("", ""), "\n0 errors"),
        (
            "drbd: {verify: 22:00-25:00}",
            ("", ""),
            "`25:00` is not a time",
        ),
        (
            "drbd: {verify: '0:00-24:00'}",
            ("", ""),
            "the whole day is `anytime`",
        ),
        (
            "",
            ("255.255.255.255", "32"),
            "write a mask such as 255.255.255.0; /32 is 255.255.255.255",
        ),
        (
            "",
            ("[192.0.2.4", "[192.0.2.4/26"),
            "write `192.0.2.4`, and `netmask: 255.255.255.192`",
        ),
        ("", ("100.64.0.1", "'fe80::1'"), "takes only IPv4"),
        ("", ("gateway", "gw"), "did you mean `gateway`?"),
    ] {
        let site = kickstart(
            &format!("{list}\n    {keys}"),
            &network.replacen(from, to, 1),
        );
        assert_has(&site.hive(&["check"]), &[expected]);
    }
    assert_has(
        &kickstart("", &network).hive(&["check"]),
        &["lacks `cidr`", "`ip_address_list`"],
    );

    let site = kickstart(&list, &network);
    site.write(
        "inventory/services.yml",
        "plugin: hive_services\nservices: {web: {image: a, domain: a.example.com}}\n",
    );
    site.write(
        "inventory/group_vars/all.yml",
        "hive_https: {address: 192.0.2.100}\n",
    );
    assert_has(
        &site.hive(&["check"]),
        &[
            "`address` of `hive_https`",
            "--> inventory/group_vars/all.yml:1",
        ],
    );
}
