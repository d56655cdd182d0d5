//! Adoption of released stages, and the checks that prevent losing or duplicating hosts.

use std::fs;

use serde_json::{Value, json};

use super::{TWO_SUBNETS, pick};
use crate::common::DESTROY;
use crate::fixture::{Site, assert_contains};

tests! {
    a_released_stage_is_adopted: all;
    the_last_replica_is_not_deleted: [gcp GCP];
    #[ignore = "suite cloud-api"] another_account_is_refused: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] a_stage_without_a_record_is_not_created_twice: all;
    #[ignore = "suite cloud-api"] copies_of_hosts_are_untouched: all;
    #[ignore = "suite cloud-api"] additions_of_the_operator_are_kept: [azure AZURE];
}

/// The fixtures in tests/testkit/cloud/released are the writes of `build-infra` at commit 9cf4251.
fn a_released_stage_is_adopted(site: &Site<'_>) {
    site.cloud
        .call::<()>(json!(["replay", site.vendor.provider]));
    site.stage(3, TWO_SUBNETS);
    site.ok("seed p-hive0 --stdout");
    site.write(".hive/private/hosts/p-hive0/public_address", "203.0.113.1");
    site.record_swarm("first");
    let before = site.cloud.state();
    assert_eq!(before.instances.len(), 3);
    let note = pick(
        site,
        [
            "create firewall rule 3-4/icmp",
            "hard disks",
            "No changes.",
            "anti-affinity",
        ],
    );
    assert_contains(&site.ok("build-infra"), note);
    let after = site.cloud.state();
    assert_eq!(
        after.writes.len(),
        usize::from(site.vendor.provider == "aws")
    );
    assert_eq!(
        (after.resources, after.instances),
        (before.resources, before.instances)
    );
    assert!(site.path(".hive/private/swarm.json").exists());
    site.ok(DESTROY);
    assert_eq!(site.counts(), [].into());
}

fn the_last_replica_is_not_deleted(site: &Site<'_>) {
    const DELETE: &str = "build-infra -D --yes -l p-hive0";
    let respond = |host, disk, peer: &str, peer_disk| {
        let peer = json!({peer: {"connection": "Connected", "primary": false, "disk": peer_disk, "out_of_sync": 0}});
        let volume = json!({
            "turn": 1, "birthmark": "", "size": 1, "minor": 1, "file_system": "xfs", "part": "copy", "settled": true,
            "resource": {"primary": false, "disk": disk, "suspended": false, "quorum": true, "peers": peer},
        });
        site.respond(
            host,
            json!({"volumes": {"version": 1, "volumes": {"db": volume}}}),
        );
    };
    site.stage(3, "");
    site.ok("build-infra");
    site.record_swarm("first");
    site.fails(DELETE, "no host reports its volumes");
    respond("p-hive0", "UpToDate", "p-hive1", "Inconsistent");
    respond("p-hive1", "Inconsistent", "p-hive0", "UpToDate");
    site.fails(DELETE, "p-hive0 may have the last current replica of: db");
    respond("p-hive0", "UpToDate", "p-hive1", "UpToDate");
    respond("p-hive1", "UpToDate", "p-hive0", "UpToDate");
    site.fails(&format!("{DELETE},p-hive1"), "--discard-replicas");
    site.ok(DELETE);
    site.fails("build-infra -D --yes -l p-hive1", "last current replica");
    site.ok("build-infra -D --yes -l p-hive1 --discard-replicas");
    assert_eq!(site.running(), [true]);
}

fn another_account_is_refused(site: &Site<'_>) {
    site.ok("build-infra");
    site.record_swarm("first");
    let config = site.read(".hive/private/ssh_config");
    site.edit(
        "cidr:",
        &format!(
            "existing_network: {}\n    cidr:",
            pick(site, ["vpc-1", "a", "a/b", ""])
        ),
    );
    site.fails("build-infra", "but the credentials and settings select");
    site.stage(1, "");
    match site.vendor.provider {
        "aws" => site.cloud.call(json!(["switch_account", "999999999999"])),
        "gcp" => {
            let key = fs::read_to_string(&site.cloud.environment["GOOGLE_APPLICATION_CREDENTIALS"]);
            site.write(
                "gcp_credential.json",
                key.unwrap().replace("\"test-project\"", "\"other\""),
            );
        }
        _ => site.write(
            "inventory/group_vars/all.yml",
            "hive_azure_resource_group: other",
        ),
    }
    for args in [
        "build-infra",
        "build-infra -H",
        DESTROY,
        "publish --prune",
        "doctor cloud",
    ] {
        site.fails(args, "but the credentials and settings select");
    }
    assert_eq!(site.read(".hive/private/ssh_config"), config);
    assert!(site.path(".hive/private/swarm.json").exists());
    if site.vendor.provider != "gcp" {
        site.ok("build-infra --relocate");
        site.changes_nothing("build-infra", "No changes.");
    }
}

/// An empty account stands for the wrong one.
fn a_stage_without_a_record_is_not_created_twice(site: &Site<'_>) {
    site.ok("build-infra");
    site.record_swarm("first");
    site.write(".hive/private/cloud.json", "{");
    site.fails("build-infra", "delete the file");
    fs::remove_file(site.path(".hive/private/cloud.json")).unwrap();
    site.cloud.reset();
    site.fails("build-infra", "has hosts, but nothing of it is in");
    site.fails(DESTROY, "hive build-infra --relocate");
    assert!(site.path(".hive/private/swarm.json").exists());
    site.ok("build-infra --relocate");
    assert!(!site.path(".hive/private/swarm.json").exists());
    site.ok(DESTROY);
    assert!(!site.path(".hive/private/cloud.json").exists());
}

fn copies_of_hosts_are_untouched(site: &Site<'_>) {
    site.cloud
        .call::<()>(json!(["replay", site.vendor.provider]));
    site.stage(3, TWO_SUBNETS);
    site.ok("seed p-hive0 --stdout");
    // First a host of the last release, then its replacement.
    let mut copies = Vec::new();
    for _ in 0..2 {
        let original = site.cloud.state().instances.remove(0).id;
        copies.push(
            site.cloud
                .call::<String>(json!(["copy_instance", original])),
        );
        site.ok("build-infra -H -l p-hive0");
        site.ok("build-infra -D --yes -l p-hive0");
        let resources = site.cloud.state().resources;
        assert!(
            !resources.contains_key(&original)
                && copies.iter().all(|id| resources.contains_key(id))
        );
        site.ok("build-infra");
    }
    if pick(site, [true, true, false, false]) {
        let host = site.cloud.state().instances.remove(0).id;
        assert!(site.cloud.call::<bool>(json!(["is_protected", host])));
        site.changes_nothing("build-infra", "but is a copy; hive leaves it unchanged");
        site.fails(DESTROY, "contains what the inventory does not describe");
    }
    copies.iter().for_each(|id| site.cloud.lose_instance(id));
    site.ok(DESTROY);
    assert_eq!(site.counts(), [].into());
}

fn additions_of_the_operator_are_kept(site: &Site<'_>) {
    site.ok("build-infra");
    site.cloud.call::<()>(json!(["customize_interfaces"]));
    let reserved = format!("hive_published_ip: {}", site.cloud.reserve_address());
    site.write("inventory/group_vars/all.yml", reserved);
    assert_contains(&site.ok("build-infra"), "update network interface");
    site.ok("build-infra -D --yes -l p-hive0");
    site.ok("build-infra");
    assert_eq!(site.cloud.call::<u32>(json!(["customized_interfaces"])), 1);
    let subnet = "Network/virtualNetworks/vpc-hive.example-private/subnets/bastion";
    site.cloud
        .call::<Value>(json!(["add_foreign", "hive.example-private", subnet]));
    site.fails(DESTROY, "does not describe: subnet bastion");
}
