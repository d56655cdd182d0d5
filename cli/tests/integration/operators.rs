//! `operators` in the inventory, without a host.

use crate::site::{Site, assert_has};

const FIRST: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";
const SECOND: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgIC";

fn site(operators: &str) -> Site {
    let site = Site::empty();
    let stage =
        "provider: prepared, cidr: 10.9.0.0/24, number_of_hosts: 3, separate_repository: true";
    site.write(
        "inventory/hive.yml",
        &format!("plugin: hive_inventory\nname: example\nstages:\n  private: {{{stage}, operators: {{{operators}}}}}\n"),
    );
    site.services("services:\n  web: {image: nginx}\n");
    site
}

#[test]
fn a_deployers_unknown_service_and_a_single_key_cause_warnings() {
    let site = site(&format!(
        "alice: {{role: admin, keys: {FIRST}}}, ci: {{role: deployer, keys: {SECOND}, services: [web, wbe, all, shop_web]}}"
    ));
    assert_has(
        &site.hive(&["check"]),
        &[
            "may release `wbe`",
            "did you mean `web`?",
            "may release `all`",
            "0 errors, 2 warnings",
        ],
    );
    assert_has(
        &site.hive(&["operators", "list"]),
        &["exit 0", "only one key, that of alice"],
    );
}

#[test]
fn a_file_with_several_keys_can_be_looked_up() {
    let site = site(r#"alice: {role: admin, keys: "{{ lookup('file', 'keys/alice.pub') }}"}"#);
    site.write("keys/alice.pub", &format!("{FIRST} a\r\n{SECOND} b\r\n"));
    let output = site.hive(&["operators", "list"]);
    assert_has(&output, &["alice  admin  2"]);
    assert!(!output.contains("warning"), "{output}");
}
