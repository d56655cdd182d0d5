//! Console, kernel, DRBD, MTU and firewall settings of a hive definition.

use hive_inventory::firewall::PublishedPorts;
use hive_inventory::options::HostOptions;
use hive_site::{SourceFile, StageName};

fn read(top: &str, stage: &str) -> Result<HostOptions, String> {
    let text = format!(
        "plugin: hive_inventory\nname: a.example\n{top}\nstages:\n  private:\n    provider: qemu\n    cidr: 10.0.0.0/24\n    {stage}\n"
    );
    let parsed = hive_site::parse(&[SourceFile {
        path: "inventory/hive.yml".into(),
        text,
    }])
    .map_err(|e| e.to_string())?;
    Ok(parsed.site.stages[&StageName::Private].options.clone())
}

#[test]
fn a_stage_overrides_the_top_level_key_by_key() {
    let top = "image: {console: ttyS1, kernel_arguments: [iommu=pt]}\ndrbd: {resync_min_rate: 50}\nnetwork_mtu: 1400\n\
        firewall: {published_ports: private, allow: [{ports: 1}]}";
    let options = read(
        top,
        "firewall: {allow: [{ports: [53/udp, 80-82], from: 192.0.2.1}]}",
    )
    .unwrap();
    assert_eq!(options.console.as_deref(), Some("ttyS1,115200"));
    assert_eq!(options.kernel_arguments, ["iommu=pt"]);
    assert_eq!(
        (options.resync_min_rate, options.network.mtu),
        (Some(50), Some(1400))
    );
    assert_eq!(options.network.reserved, ["10.0.0.0/24"]);
    let firewall = options.firewall;
    assert_eq!(firewall.published_ports, PublishedPorts::Private);
    assert!(firewall.names(53, "udp") && firewall.names(82, "tcp"));
    assert!(!firewall.names(53, "tcp") && !firewall.names(1, "tcp"));
    assert_eq!(
        read("", "").unwrap().firewall.published_ports,
        PublishedPorts::Public
    );
}

#[test]
fn invalid_values_are_rejected_with_their_line() {
    let long = format!("image: {{kernel_arguments: [{}]}}", "x".repeat(1024));
    for (top, cause) in [
        ("image: {console: 'ttyS1 quiet'}", "not a console"),
        ("image: {kernel_arguments: ['a b']}", "not a single"),
        ("image: {kernel_arguments: [rdinit=/x]}", "reserved"),
        (&long, "exceeds 1024"),
        ("image: {secure_boot: enrol}", "not a Secure Boot mode"),
        ("drbd: {resync_min_rate: 0}", "1 to 1000"),
        ("network_mtu: 9000", "1280 to 1500"),
        ("firewall: {published_ports: no}", "below-10000"),
        ("firewall: {allow: [{ports: 0}]}", "not a port"),
        ("firewall: {allow: [{ports: 65536}]}", "not a port"),
        ("firewall: {allow: [{ports: 9-1}]}", "not a port"),
        (
            "firewall: {allow: [{ports: '80; flush ruleset'}]}",
            "not a port",
        ),
        ("firewall: {allow: [{ports: 80, from: []}]}", "is empty"),
        ("firewall: {allow: [{ports: 80, from: null}]}", "is empty"),
        (
            "firewall: {allow: [{ports: 80, from: 192.0.2.7/2}]}",
            "host bits",
        ),
        (
            "firewall: {allow: [{ports: 80, form: 192.0.2.7}]}",
            "unknown key",
        ),
    ] {
        let error = read(top, "").unwrap_err();
        assert!(
            error.contains(cause) && error.contains("hive.yml:3"),
            "{top}: {error}"
        );
    }
}
