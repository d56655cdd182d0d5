//! Console, kernel, DRBD, MTU and firewall settings of a hive definition.

use hive_inventory::encryption::DiskEncryption;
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
        PublishedPorts::Below10000
    );
}

#[test]
fn disk_encryption_is_off_unless_the_last_level_sets_it() {
    let mode = |top, stage| read(top, stage).unwrap().disk_encryption;
    let top = "encryption: {disks: true}\nimage: {secure_boot: true}";
    assert_eq!(mode("", ""), None);
    assert_eq!(mode(top, ""), Some(DiskEncryption::Tpm));
    assert_eq!(mode(top, "encryption: {disks: false}"), None);
    assert_eq!(
        mode(top, "encryption: {disks: secure-boot}"),
        Some(DiskEncryption::SecureBoot)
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
        ("encryption: {disks: luks}", "not a mode of disk encryption"),
        (
            "encryption: {network: true}\nimage: {suite: bookworm}",
            "needs Debian 13",
        ),
        ("encryption: {disk: true}", "disks"),
        ("encryption: {disks: secure-boot}", "needs a signed image"),
        (
            "encryption: {disks: true}\nimage: {suite: bookworm}",
            "needs Debian 13",
        ),
        ("drbd: {resync_min_rate: 0}", "1 to 1000"),
        ("failover: 5s", "fast or slow"),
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

#[test]
fn a_console_password_must_be_a_hash_and_is_never_quoted() {
    let hash = format!("$6$salt${}", "a".repeat(86));
    let options = read(&format!("image: {{console_password: '{hash}'}}"), "").unwrap();
    assert_eq!(options.console_password, Some(hash.clone()));
    for value in ["hunter2", &hash.replace("salt", "hunter2:0")] {
        let error = read(&format!("image: {{console_password: '{value}'}}"), "").unwrap_err();
        assert!(
            error.contains("hive.yml:3") && !error.contains("hunter2"),
            "{error}"
        );
    }
}

fn kickstart(top: &str, machines: &str, network: &str) -> Result<hive_site::Stage, String> {
    let text = format!(
        "plugin: hive_inventory\nname: a.example\n{top}\nstages:\n  production:\n    provider: kickstart\n    cidr: 192.168.0.0/24\n    \
         machines: {{{machines}}}\n    kickstart_config: {{iso_dest: a.iso, networks: [{{interface: bond0, bonding_interfaces: 'a,b'{network}}}]}}\n"
    );
    let path = "inventory/hive.yml".into();
    let parsed = hive_site::parse(&[SourceFile { path, text }]).map_err(|e| e.to_string())?;
    Ok(parsed.site.stages[&StageName::Production].clone())
}

#[test]
fn interfaces_are_named_by_mac_per_host() {
    let read =
        |interfaces: &str| kickstart("", &format!("hive1: {{interfaces: {{{interfaces}}}}}"), "");
    let stage = read("b: '52:54:00:00:00:0A'").unwrap();
    assert_eq!(
        stage.options.interface_macs["hive1"]["b"],
        "52:54:00:00:00:0a"
    );
    for (interfaces, cause) in [
        ("bond0: '52:54:00:00:00:01'", "not a network card"),
        ("c: '52:54:00:00:00:01'", "not a network card"),
        ("a: eno1", "not a MAC address"),
        (
            "a: '52:54:00:00:00:01', b: '52:54:00:00:00:01'",
            "two interfaces",
        ),
    ] {
        let error = read(interfaces).unwrap_err();
        assert!(
            error.contains(cause) && error.contains("hive.yml:8"),
            "{error}"
        );
    }
}

#[test]
fn the_generic_kernel_has_default_firmware_unless_the_list_is_empty() {
    let firmware = |image: &str| {
        kickstart(&format!("image: {{{image}}}"), "", "")
            .unwrap()
            .image
            .firmware
    };
    let defaults = firmware("suite: trixie");
    assert!(defaults.contains(&"intel-microcode".into()));
    assert_eq!(firmware("firmware: [firmware-netronome]")[1..], defaults);
    assert!(firmware("firmware: []").is_empty() && firmware("kernel: cloud").is_empty());
}

#[test]
fn a_host_cannot_have_its_subnets_network_address() {
    let read = |mask: &str| {
        let network = format!(", ips: [10.0.0.4, 10.0.0.5, 10.0.0.6, 10.0.0.8], netmask: {mask}");
        kickstart("", "", &network)
    };
    let error = read("255.255.255.248").unwrap_err();
    assert!(
        error.contains("10.0.0.8 is the network") && error.contains("hive.yml:9"),
        "{error}"
    );
    read("255.255.255.255").unwrap();
}

#[test]
fn verify_takes_a_window_or_never() {
    let read = |drbd: &str| {
        let text = format!(
            "plugin: hive_inventory\nname: x\nstages:\n  private: {{provider: qemu, cidr: 10.0.0.0/24, drbd: {{{drbd}}}}}\n"
        );
        let path = "inventory/hive.yml".into();
        let parsed = hive_site::parse(&[SourceFile { path, text }]).map_err(|e| e.to_string())?;
        Ok::<_, String>(parsed.site.stages[&StageName::Private].verify.to_string())
    };
    assert_eq!(read("").unwrap(), "anytime");
    for value in ["never", "22:00-04:00"] {
        assert_eq!(read(&format!("verify: {value}")).unwrap(), value);
    }
    for value in ["false", "22:00", "nightly", "[]"] {
        let error = read(&format!("verify: {value}")).unwrap_err();
        assert!(error.contains("not a time window"), "{value}: {error}");
    }
}

#[test]
fn replace_after_takes_a_duration_or_never() {
    let read = |drbd: &str| {
        let text = format!(
            "plugin: hive_inventory\nname: x\nstages:\n  private: {{provider: qemu, cidr: 10.0.0.0/24, drbd: {{{drbd}}}}}\n"
        );
        let path = "inventory/hive.yml".into();
        let parsed = hive_site::parse(&[SourceFile { path, text }]).map_err(|e| e.to_string())?;
        let delay = parsed.site.stages[&StageName::Private].replace_after;
        Ok::<_, String>(delay.map(|delay| delay.as_secs()))
    };
    assert_eq!(read(""), Ok(Some(1800)));
    assert_eq!(read("replace_after: 1h30m"), Ok(Some(5400)));
    assert_eq!(read("replace_after: never"), Ok(None));
    for value in ["30", "99999999999", "1s", "soon", "[]"] {
        let error = read(&format!("replace_after: {value}")).unwrap_err();
        assert!(error.contains("not a duration"), "{value}: {error}");
    }
}

#[test]
fn failover_is_left_to_the_hosts_unless_it_is_set() {
    use hive_inventory::options::Failover;
    let failover = |top, stage| read(top, stage).unwrap().failover;
    assert_eq!(failover("", ""), None);
    assert_eq!(failover("failover: slow", ""), Some(Failover::Slow));
    let both = failover("failover: slow", "failover: fast");
    assert_eq!(both, Some(Failover::Fast));
}
