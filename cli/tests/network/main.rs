//! The hosts' firewall and `hive doctor network`, with the real ruleset in network namespaces.

#![allow(clippy::unwrap_used, reason = "tests")]

mod doctor;
mod firewall;

use hive_builder::site_layer::options;
use hive_site::{SourceFile, StageName};
use hive_testkit::{Namespace, Switch};

/// A stage with hosts at 192.0.2.4 and 192.0.2.5.
fn definition(firewall: &str) -> String {
    format!(
        "plugin: hive_inventory\nname: a.example\nfirewall: {firewall}\nstages:\n  private: {{provider: prepared, cidr: 192.0.2.0/24, number_of_hosts: 2, separate_repository: false}}\n"
    )
}

fn machine(switch: &Switch, port: &str, address: &str) -> Namespace {
    let machine = Namespace::start(&["-m", "-n", "-p"], &["sleep", "infinity"]);
    switch.connect(port, &machine);
    sh(
        &machine,
        &format!(
            "ip link set lo up; ip link set eth0 up; ip address add {address} dev eth0; ip route add default dev eth0"
        ),
    );
    machine
}

/// Loads the image's rules, and those of a `firewall` setting.
fn load_firewall(host: &Namespace, setting: &str) {
    let peers = "add element inet hive peers4 { 192.0.2.4, 192.0.2.5 }\n";
    load_rules(host, definition(setting), peers);
}

/// Loads the image's rules, those of a seed, and those of a definition.
fn load_rules(host: &Namespace, text: String, of_seed: &str) {
    let file = SourceFile {
        path: "inventory/hive.yml".into(),
        text,
    };
    let site = hive_site::parse(&[file]).unwrap().site;
    let files = options::render(
        &site.stages[&StageName::Private].options,
        Default::default(),
    )
    .into_iter();
    let rules: String = files
        .filter(|file| file.path.ends_with(".nft"))
        .map(|file| String::from_utf8(file.content).unwrap())
        .collect();
    let (base, _) = include_str!("../../../images/node/tree/etc/hive/firewall.nft")
        .rsplit_once("\ninclude")
        .unwrap();
    sh(
        host,
        &format!("nft -f - <<'END'\n{base}\n{of_seed}{rules}END"),
    );
}

fn sh(machine: &Namespace, script: &str) -> String {
    let output = machine.within(&["bash", "-ec", script]);
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}
