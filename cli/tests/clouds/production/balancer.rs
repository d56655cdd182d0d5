//! The load balancer.

use hive_testkit::cloud::Fault;
use serde_json::{Value, json};

use super::{TWO_SUBNETS, assert_balances, pick, publish};
use crate::common::{self, DESTROY};
use crate::fixture::{Site, assert_contains};

tests! {
    #[ignore = "suite cloud-api"] the_load_balancer_follows_ports_and_hosts: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] the_load_balancer_converges_after_a_failure_at_each_call: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] the_load_balancer_survives_transient_failures: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] the_load_balancer_leaves_foreign_resources: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] a_load_balancer_of_release_0_2_is_updated_in_place: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] forwarding_rules_hold_five_ports_and_are_not_replaced: [gcp GCP];
    #[ignore = "suite cloud-api"] a_changed_idle_timeout_is_kept: [azure AZURE];
}

fn a_load_balancer_of_release_0_2_is_updated_in_place(site: &Site<'_>) {
    publish(site, "'80:80', '81:81'", "");
    site.stage(3, &format!("{TWO_SUBNETS}\nload_balancer: true"));
    site.ok("build-infra");
    site.cloud.call::<()>(json!(["use_balancer_of_0_2"]));
    if site.vendor.provider == "gcp" {
        site.changes_nothing("build-infra", "No changes.");
    }
    assert!(!site.ok("build-infra").contains("delete"));
    assert_balances(site, &["80/tcp", "81/tcp"], 3);
    // The fourth host is in the zone of the first, and in the other subnet.
    site.edit("number_of_hosts: 3", "number_of_hosts: 4");
    site.ok("build-infra");
    assert_balances(site, &["80/tcp", "81/tcp"], 4);
    site.changes_nothing("build-infra", "No changes.");
    site.ok(DESTROY);
    assert_eq!(site.counts(), [].into());
}

fn forwarding_rules_hold_five_ports_and_are_not_replaced(site: &Site<'_>) {
    let rules = || {
        site.ok("build-infra");
        site.cloud.call::<Vec<String>>(json!(["forwarding_rules"]))
    };
    site.stage(
        1,
        "load_balancer: true\nfirewall: {allow: [{ports: [801-806]}]}",
    );
    assert_contains(&site.ok("doctor cloud"), "FORWARDING_RULES: 2 needed");
    assert_eq!(rules(), ["801,802,803,804,805", "806"]);
    site.edit("801-806", "443, 802");
    assert_eq!(rules(), ["443", "801,802,803,804,805"]);
    assert!(!site.rules().join("\n").contains("801"));
    site.changes_nothing("build-infra", "No changes.");
}

fn a_changed_idle_timeout_is_kept(site: &Site<'_>) {
    add_load_balancer(site);
    site.ok("build-infra");
    site.cloud.call::<()>(json!(["set_idle_timeout", 10]));
    publish(site, "'80:80', '443:443'", "");
    site.ok("build-infra");
    let minutes: Vec<u32> = site.cloud.call(json!(["idle_timeouts"]));
    assert_eq!(minutes, [10, 30]);
}

fn the_load_balancer_follows_ports_and_hosts(site: &Site<'_>) {
    site.cloud.set_page_size(1);
    site.stage(1, "subnets: [{cidr: 192.168.0.0/25}]");
    site.ok("build-infra");
    publish(site, "'80:80', '53:53/udp', '10000:100'", "");
    site.stage(1, "subnets: [{cidr: 192.168.0.0/25}]\nload_balancer: true");
    site.changes_nothing("build-infra -C", "until `hive upgrade`");
    let output = site.ok("build-infra");
    let address = assert_balances(site, &["53/udp", "80/tcp"], 1);
    assert_contains(&output, &format!("The load balancer is at {address}\n"));
    assert_eq!(
        site.rules().join("\n").contains("2373-2373/tcp"),
        site.vendor.provider != "azure"
    );

    publish(site, "'53:53/udp', '53:53'", "");
    site.stage(
        3,
        &format!("{TWO_SUBNETS}\nload_balancer: true\nfirewall: {{allow: [{{ports: [443]}}]}}"),
    );
    site.ok("build-infra -l p-hive0");
    site.ok("build-infra");
    let ports = ["443/tcp", "53/tcp", "53/udp"];
    assert_eq!(assert_balances(site, &ports, 3), address);
    site.ok("build-infra -D --yes -l p-hive1");
    site.ok("build-infra");
    assert_balances(site, &ports, 3);
    site.changes_nothing("build-infra", "No changes.");
    site.edit("number_of_hosts: 3", "number_of_hosts: 1");
    site.ok("build-infra");
    assert_balances(site, &ports, 1);

    site.edit("[443]", "[8000-8100]");
    site.fails("build-infra", "is limited to 50");
    site.edit("load_balancer: true", "");
    site.ok("build-infra");
    assert_eq!(site.cloud.call::<Value>(json!(["balancer"])), Value::Null);
    site.changes_nothing("build-infra", "No changes.");
    site.ok(DESTROY);
    assert_eq!(site.counts(), [].into());
}

/// On Azure, with an availability set too.
fn add_load_balancer(site: &Site<'_>) {
    publish(site, "'80:80'", "");
    let more = pick(site, ["", "", "not_support_az: true", ""]);
    site.stage(1, &format!("load_balancer: true\n{more}"));
}

fn the_load_balancer_converges_after_a_failure_at_each_call(site: &Site<'_>) {
    add_load_balancer(site);
    common::cycle(site, &[Fault::Rejected, Fault::Interrupted], |args| {
        site.rerun(args);
        if args != DESTROY {
            assert_balances(site, &["80/tcp"], 1);
        }
    });
}

fn the_load_balancer_survives_transient_failures(site: &Site<'_>) {
    add_load_balancer(site);
    common::transient_failures_are_retried(site);
}

fn the_load_balancer_leaves_foreign_resources(site: &Site<'_>) {
    add_load_balancer(site);
    common::other_stages_and_reserved_addresses_are_kept(site);
    assert_balances(site, &["80/tcp"], 1);
    site.cloud.reset();
    add_load_balancer(site);
    site.bake(1);
    common::foreign_resources_are_untouched(site);
}
