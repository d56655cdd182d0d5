//! What production sites need from a cloud: safety checks, a load balancer, existing networks and growing disks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;

use hive_testkit::cloud::{AWS, AZURE, AZURE_REFERENCE, Fault, GCP, OPENSTACK};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::common::{self, DESTROY};
use crate::fixture::{Site, assert_contains, with};

const SERVICES: &str = "inventory/services.yml";
const TWO_SUBNETS: &str = "subnets: [{cidr: 192.168.0.0/25}, {cidr: 192.168.0.128/25}]";
const NFS_VOLUME: &str = "volumes: [{source: data, target: /data, type: volume, nfs: {size: 1G}}]";

/// Runs each function as a test for each of its clouds. An attribute applies to all of them.
macro_rules! tests {
    ($($(#[$attribute:meta])? $name:ident: $clouds:tt;)*) => {$(
        mod $name {
            tests!(@each $name [$(#[$attribute])?] $clouds);
        }
    )*};
    (@each $name:ident $attribute:tt all) => {
        tests!(@each $name $attribute [aws AWS, gcp GCP, azure AZURE, openstack OPENSTACK]);
    };
    (@each $name:ident $attribute:tt [$($cloud:ident $vendor:ident),*]) => {$(
        tests!(@one $name $attribute $cloud $vendor);
    )*};
    (@one $name:ident [$(#[$attribute:meta])?] $cloud:ident $vendor:ident) => {
        #[test]
        $(#[$attribute])?
        fn $cloud() {
            if super::$vendor.provider == "aws" && !cfg!(feature = "aws") {
                return hive_testkit::skip("the AWS tests need the `aws` feature");
            }
            super::with(&super::$vendor, super::$name);
        }
    };
}

tests! {
    a_released_stage_is_adopted: all;
    the_last_replica_is_not_deleted: [gcp GCP];
    #[ignore = "suite cloud-api"] another_account_is_refused: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] a_stage_without_a_record_is_not_created_twice: all;
    #[ignore = "suite cloud-api"] copies_of_hosts_are_untouched: all;
    #[ignore = "suite cloud-api"] disks_are_ssds_of_the_chosen_type: all;
    #[ignore = "suite cloud-api"] disks_grow_in_place: all;
    #[ignore = "suite cloud-api"] seeds_leave_the_user_data: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] the_load_balancer_follows_ports_and_hosts: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] the_load_balancer_converges_after_a_failure_at_each_call: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] the_load_balancer_survives_transient_failures: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] the_load_balancer_leaves_foreign_resources: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] new_resources_get_the_tags: all;
    #[ignore = "suite cloud-api"] an_existing_network_is_used_and_never_changed: all;
    #[ignore = "suite cloud-api"] doctor_changes_nothing: all;
    #[ignore = "suite cloud-api"] the_guide_lists_exactly_the_needed_permissions: [aws AWS, gcp GCP, azure AZURE, reference AZURE_REFERENCE];
    #[ignore = "suite cloud-api"] zones_and_prefixes_are_checked_first: [aws AWS];
    #[ignore = "suite cloud-api"] rejected_blocks_are_sent_again: [aws AWS];
    #[ignore = "suite cloud-api"] machine_types_get_what_they_need: [gcp GCP];
    #[ignore = "suite cloud-api"] an_unreachable_zone_blocks_only_its_hosts: [gcp GCP];
    #[ignore = "suite cloud-api"] filestore_settings_fit_the_tier: [gcp GCP];
    #[ignore = "suite cloud-api"] additions_of_the_operator_are_kept: [azure AZURE];
    #[ignore = "suite cloud-api"] the_disk_controller_follows_the_size: [azure AZURE];
    #[ignore = "suite cloud-api"] volumes_in_one_zone_or_left_behind_are_reported: [openstack OPENSTACK];
}

/// The value for the site's cloud, from those for AWS, Google Cloud, Azure and OpenStack.
fn pick<T>(site: &Site<'_>, [aws, gcp, azure, openstack]: [T; 4]) -> T {
    match site.vendor.provider {
        "aws" => aws,
        "gcp" => gcp,
        "azure" => azure,
        _ => openstack,
    }
}

fn publish(site: &Site<'_>, ports: &str, more: &str) {
    let web = format!("web: {{image: web, ports: [{ports}], {more}}}");
    site.write(
        SERVICES,
        format!("plugin: hive_services\nservices:\n  {web}\n"),
    );
}

fn sizes(site: &Site<'_>) -> Vec<u64> {
    let instances = site.cloud.state().instances;
    instances[0].disks.iter().map(|disk| disk.gib).collect()
}

#[derive(Debug, PartialEq, Deserialize)]
struct Balancer {
    address: String,
    ports: BTreeSet<String>,
    targets: BTreeSet<Ipv4Addr>,
}

/// Checks the ports, and that the targets are the first `nodes` hosts by address. Returns the address.
#[track_caller]
fn assert_balances(site: &Site<'_>, ports: &[&str], nodes: usize) -> String {
    let balancer: Balancer = site.cloud.call(json!(["balancer"]));
    assert_eq!(Vec::from_iter(&balancer.ports), ports);
    let instances = site.cloud.state().instances;
    let addresses = instances[..nodes].iter().map(|i| i.private_ip);
    assert_eq!(balancer.targets, addresses.collect());
    balancer.address
}

/// The fixtures in tests/testkit/cloud/released are the writes of `build-infra` at commit 037e4cf, not 9cf4251.
/// Between the two, the providers changed only in credentials, TLS and the substitution of t2 types.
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

fn disks_are_ssds_of_the_chosen_type(site: &Site<'_>) {
    let types = || site.cloud.call::<Vec<String>>(json!(["disk_types"]));
    site.ok("build-infra");
    let default = pick(site, ["gp3", "pd-balanced", "Premium_LRS", "volume"]);
    assert_eq!(types(), [default; 2]);
    let chosen = pick(site, ["io2", "pd-ssd", "StandardSSD_ZRS", "fast"]);
    site.stage(1, &format!("disk_type: {chosen}"));
    site.changes_nothing(
        "build-infra",
        &format!("mirror disk p-hive0 has type {default} instead of {chosen}"),
    );
    site.ok("build-infra -D --yes -l p-hive0");
    if site.vendor.provider != "openstack" {
        site.edit(chosen, "floppy");
        site.fails("build-infra", "`disk_type`");
        site.edit("floppy", chosen);
    }
    site.ok("build-infra");
    assert_eq!(types(), [chosen; 2]);
}

fn disks_grow_in_place(site: &Site<'_>) {
    site.ok("build-infra");
    let resources = site.cloud.state().resources;
    for (fault, gib) in [
        (Fault::Rejected, 30),
        (Fault::Interrupted, 40),
        (Fault::Unanswered, 50),
    ] {
        site.stage(1, &format!("disk_size: {gib}"));
        site.edit(
            "mirrored_disk_size: 10",
            &format!("mirrored_disk_size: {}", gib + 1),
        );
        site.changes_nothing("build-infra -C", "grow mirror disk p-hive0");
        site.cloud.inject(Some(fault));
        site.rerun("build-infra");
        site.cloud.inject(None);
        assert_eq!(sizes(site)[1], gib + 1);
        if site.vendor.provider == "azure" {
            site.changes_nothing(
                "build-infra",
                "to enlarge it, run `hive build-infra -H -l p-hive0`",
            );
            site.ok("build-infra -H -l p-hive0");
            site.ok("build-infra");
        }
        assert_eq!(
            (sizes(site), site.running()),
            (vec![gib, gib + 1], vec![true])
        );
        assert!(!site.ok("build-infra -C").contains("disk"));
    }
    assert_eq!(site.cloud.state().resources, resources);
}

fn seeds_leave_the_user_data(site: &Site<'_>) {
    let seeded = || {
        Vec::from_iter(
            site.cloud
                .state()
                .instances
                .iter()
                .map(|i| !i.user_data.is_empty()),
        )
    };
    site.stage(3, "");
    site.ok("build-infra");
    site.respond("p-hive0", json!({}));
    site.respond(
        "p-hive1",
        json!({"notices": ["cannot store the seed on sda (full)"]}),
    );
    site.changes_nothing("build-infra -C", "No changes.");
    site.ok("build-infra");
    // EC2 changes user data only while an instance is stopped.
    assert_eq!(seeded(), [site.vendor.provider == "aws", true, true]);
    site.ok("build-infra -H");
    site.ok("build-infra");
    assert_eq!(
        (seeded(), site.running()),
        (vec![false, true, true], vec![true; 3])
    );
    site.ok("build-infra -D --yes -l p-hive0");
    site.ok("build-infra");
    assert_eq!(seeded(), [true; 3]);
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

fn new_resources_get_the_tags(site: &Site<'_>) {
    publish(site, "'80:80'", "");
    let balancer = pick(site, [true, true, true, false]).then_some("load_balancer: true");
    site.stage(
        1,
        &format!(
            "tags: {{cost-center: 42}}\n{}",
            balancer.unwrap_or_default()
        ),
    );
    site.ok("build-infra");
    let all: BTreeMap<String, BTreeMap<String, String>> = site.cloud.call(json!(["tags"]));
    assert!(!all.is_empty());
    for (resource, tags) in all {
        assert_eq!(
            tags.get("cost-center").map(String::as_str),
            Some("42"),
            "{resource}"
        );
    }
    assert!(!site.ok("build-infra").contains("lacks the tags"));
    site.edit("42", "43");
    site.changes_nothing(
        "build-infra",
        "instance p-hive0 lacks the tags cost-center=43",
    );
    site.ok(DESTROY);
    assert_eq!(site.counts(), [].into());
}

/// Returns the stage's keys for private hosts behind a load balancer in the operator's network.
fn add_network(site: &Site<'_>) -> String {
    let network: String = site.cloud.call(json!(["add_network"]));
    let balancer = match site.vendor.provider {
        "aws" => {
            let subnet: String = site.cloud.call(json!(["get_public_subnet"]));
            format!("load_balancer: true\nload_balancer_subnets: [{subnet}]")
        }
        "openstack" => String::new(),
        _ => "load_balancer: true".into(),
    };
    format!(
        "existing_network: {network}\npublic_addresses: false\njump_host: me@gate.example:2222\n{balancer}"
    )
}

fn an_existing_network_is_used_and_never_changed(site: &Site<'_>) {
    let keys = add_network(site);
    let foreign = site.cloud.state().resources;
    site.stage(
        1,
        &format!(
            "existing_network: {}",
            pick(site, ["vpc-1", "a", "a/b", "a"])
        ),
    );
    site.fails("build-infra", "does not exist");
    site.stage(1, &keys);
    site.edit("192.168.0.0/24", "192.168.4.0/24");
    site.fails(
        "build-infra",
        "contains 192.168.4.0/24; it has: 192.168.0.0/23",
    );

    site.stage(1, &keys);
    publish(
        site,
        "'80:80'",
        pick(site, [NFS_VOLUME, NFS_VOLUME, NFS_VOLUME, ""]),
    );
    site.cloud.inject(Some(Fault::Interrupted));
    site.rerun("build-infra");
    site.changes_nothing("build-infra", "No changes.");
    assert_eq!(site.cloud.state().instances[0].public_ip, None);
    if keys.contains("load_balancer") {
        assert_balances(site, &["80/tcp"], 1);
    }
    // `hive seed` rewrites the configuration without the cloud.
    site.ok("seed p-hive0");
    let mut ssh = Command::new("ssh");
    let ssh = ssh
        .args(["-G", "p-hive0", "-F"])
        .arg(site.path(".hive/private/ssh_config"));
    let settings = String::from_utf8(ssh.output().unwrap().stdout).unwrap();
    assert_contains(&settings, "\nhostname 192.168.0.4\n");
    assert_contains(
        &settings,
        "\nproxycommand ssh -o BatchMode=yes -W %h:%p ssh://me@gate.example:2222\n",
    );
    site.rerun(DESTROY);
    assert_eq!(site.cloud.state().resources, foreign);

    site.cloud.inject(None);
    fs::remove_file(site.path(SERVICES)).unwrap();
    site.stage(1, keys.lines().next().unwrap());
    site.ok("build-infra");
    assert!(site.cloud.state().instances[0].public_ip.is_some());
    assert!(
        !site
            .read(".hive/private/ssh_config")
            .contains("ProxyCommand")
    );
    site.ok(DESTROY);
    assert_eq!(site.cloud.state().resources, foreign);
}

fn doctor_changes_nothing(site: &Site<'_>) {
    const DOCTOR: &str = "doctor cloud";
    site.stage(3, "");
    site.changes_nothing(DOCTOR, "6 needed, 0 of 1000 in use");
    site.changes_nothing("doctor cloud --json", "\"name\": \"permissions\"");
    assert!(!site.ok(DOCTOR).contains("not checked") && site.counts().is_empty());
    site.cloud.call::<()>(json!(["set_limit", 5]));
    site.fails(DOCTOR, "6 needed, 0 of 5 in use; request a higher quota");
    site.cloud.call::<()>(json!(["set_limit", 1000]));
    let denied = [
        "ec2:AllocateAddress",
        "compute.disks.create",
        "Microsoft.Compute/disks/write",
        "",
    ];
    let denied = pick(site, denied);
    if !denied.is_empty() {
        site.cloud.call::<()>(json!(["deny", [denied]]));
        site.fails(
            DOCTOR,
            &format!("error    permissions: missing: {denied}\n"),
        );
        site.cloud.call::<()>(json!(["deny", []]));
    }
    let (instance_type, reason) = site.vendor.unsuitable[0];
    site.edit(site.vendor.instance_types[0], instance_type);
    site.fails(DOCTOR, reason);

    site.stage(1, "");
    site.ok("build-infra");
    site.fails(
        DOCTOR,
        "p-hive0 does not respond; its console log ends with:\n           Booting\n",
    );
    site.fails("setup-hosts --timeout 1", "hive-init: no seed was found");
    site.respond("p-hive0", json!({}));
    site.changes_nothing(DOCTOR, "ok       hosts: all respond");
}

/// The emulators refuse any request that the guide does not allow. This is the other direction.
fn the_guide_lists_exactly_the_needed_permissions(site: &Site<'_>) {
    let more = pick(site, ["", "", "not_support_az: true", ""]);
    publish(site, "'80:80'", NFS_VOLUME);
    site.stage(
        1,
        &format!("subnets: [{{cidr: 192.168.0.0/25}}]\nload_balancer: true\n{more}"),
    );
    site.ok("doctor cloud");
    site.ok("build-infra");
    site.fails("doctor cloud", "console log");
    site.stage(
        3,
        &format!("{TWO_SUBNETS}\nload_balancer: true\ndisk_size: 30\n{more}"),
    );
    publish(site, "'81:80'", NFS_VOLUME);
    site.edit(site.vendor.instance_types[0], site.vendor.instance_types[1]);
    site.record_swarm("first");
    site.ok("build-infra -H");
    site.ok("build-infra");
    site.edit("number_of_hosts: 3", "number_of_hosts: 1");
    site.ok("build-infra");
    site.ok(DESTROY);
    site.stage(1, &add_network(site));
    site.ok("build-infra");

    // What a cloud checks besides the method's own permission, and what only `build-volumes` or a rare state needs.
    let aws = "ec2:CreateNetworkInterface ec2:CreateTags ec2:DeleteNetworkInterface ec2:DescribeAccountAttributes \
        ec2:DescribeNetworkInterfaces elasticfilesystem:TagResource elasticloadbalancing:AddTags iam:CreateServiceLinkedRole";
    let gcp = "compute.addresses.use compute.disks.create compute.disks.setLabels compute.images.setLabels \
        compute.images.useReadOnly compute.instanceGroups.use compute.instances.resume compute.instances.setLabels \
        compute.instances.setTags compute.instances.use compute.networks.updatePolicy compute.regionBackendServices.use \
        compute.regionHealthChecks.useReadOnly compute.subnetworks.use compute.subnetworks.useExternalIp storage.objects.get";
    let azure = "Microsoft.Compute/locations/capsOperations/read Microsoft.Compute/locations/diskOperations/read \
        Microsoft.Compute/locations/operations/read Microsoft.Network/loadBalancers/backendAddressPools/join/action \
        Microsoft.Network/locations/operations/read Microsoft.Network/networkInterfaces/join/action \
        Microsoft.Network/networkSecurityGroups/join/action Microsoft.Network/publicIPAddresses/join/action \
        Microsoft.Network/virtualNetworks/subnets/join/action \
        Microsoft.Network/virtualNetworks/subnets/joinViaServiceEndpoint/action \
        Microsoft.Storage/storageAccounts/fileServices/shares/delete \
        Microsoft.Storage/storageAccounts/fileServices/shares/read Microsoft.Storage/storageAccounts/fileServices/shares/write";
    let unused: Vec<String> = site.cloud.call(json!(["unused_permissions"]));
    assert_eq!(
        unused,
        Vec::from_iter(pick(site, [aws, gcp, azure, ""]).split_whitespace())
    );
}

fn zones_and_prefixes_are_checked_first(site: &Site<'_>) {
    for (subnet, expected) in [
        ("{cidr: 192.168.0.0/29}", "prefix length from 16 to 28"),
        (
            "{cidr: 192.168.0.0/24, available_zone: us-east-1z}",
            "to one of: us-east-1a, us-east-1b",
        ),
        (
            "{cidr: 192.168.0.0/24, available_zone: us-east-1e}",
            "t3.medium is not available in zone us-east-1e",
        ),
    ] {
        site.stage(1, &format!("subnets: [{subnet}]"));
        site.fails("build-infra", expected);
    }
    site.stage(3, "");
    let advice =
        "subnets: [{cidr: 192.168.0.0/26}, {cidr: 192.168.0.64/26}, {cidr: 192.168.0.128/26}]";
    site.changes_nothing(
        "build-infra -C",
        &format!("in one zone and fail with it; to spread a new stage, set `{advice}`"),
    );
    site.stage(3, advice);
    assert!(!site.ok("build-infra").contains("zone"));
    site.stage(3, &format!("{advice}\naz_suffix_list: [a, c, b]"));
    site.changes_nothing(
        "build-infra",
        "is in zone us-east-1b, but replicas are placed as if it were in us-east-1c",
    );
}

fn rejected_blocks_are_sent_again(site: &Site<'_>) {
    site.cloud.call::<()>(json!(["reject_blocks", 9]));
    site.ok("build-infra");
    common::assert_boots_from(site, &site.bake(1));
    assert_eq!(site.counts()["snapshot"], 1);
}

fn machine_types_get_what_they_need(site: &Site<'_>) {
    site.edit("mirrored_disk_size: 10", "mirrored_disk_size: 9");
    site.fails("build-infra", "has at least 10 GiB");
    site.stage(1, "");
    site.edit("n2-standard-2", "g2-standard-4");
    site.ok("build-infra");
    site.edit("g2-standard-4", "n4-standard-2");
    site.changes_nothing(
        "build-infra",
        "instead of n4-standard-2; to replace the host",
    );
    site.ok("build-infra -H");
    site.fails("build-infra", "does not support the host's disks");
    site.ok("build-infra -D --yes -l p-hive0");
    site.ok("build-infra");
    assert_eq!(
        site.cloud.call::<Vec<String>>(json!(["disk_types"])),
        ["hyperdisk-balanced"; 2]
    );
}

fn an_unreachable_zone_blocks_only_its_hosts(site: &Site<'_>) {
    publish(site, "'80:80'", "");
    site.stage(3, "load_balancer: true");
    site.ok("build-infra");
    site.ok("build-infra -H -l p-hive1");
    let config = site.read(".hive/private/ssh_config");
    site.cloud.call::<()>(json!([
        "set_unreachable",
        ["europe-west1-b", "us-central1-a"]
    ]));
    site.fails("build-infra", "cannot list the zone of host p-hive0");
    site.ok("build-infra -l p-hive1");
    assert_eq!(
        (site.running(), site.read(".hive/private/ssh_config")),
        (vec![true; 3], config)
    );
    site.cloud
        .call::<()>(json!(["set_unreachable", ["europe-west1-b"]]));
    site.changes_nothing("build-infra", "No changes.");
}

fn filestore_settings_fit_the_tier(site: &Site<'_>) {
    publish(site, "", NFS_VOLUME);
    site.stage(1, "filestore_cidr: 192.168.0.0/24");
    site.fails("build-infra", "overlaps");
    site.stage(1, "filestore_cidr: 10.9.0.0/24\nfilestore_tier: REGIONAL");
    assert_contains(
        &site.run(&mut site.command("build-infra")).unwrap_err(),
        "request a higher quota",
    );
    for tier in ["BASIC_HDD", "ENTERPRISE"] {
        site.stage(
            1,
            &format!("filestore_cidr: 10.9.0.0/24\nfilestore_tier: {tier}"),
        );
        site.ok("build-infra");
        assert_eq!(site.counts()["nfs"], 1);
        site.ok(DESTROY);
        assert_eq!(site.counts(), [].into());
    }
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

fn the_disk_controller_follows_the_size(site: &Site<'_>) {
    site.ok("build-infra");
    for sizes in [
        ["Standard_D2s_v5", "Standard_D2s_v6"],
        ["Standard_D2s_v6", "Standard_D2s_v5"],
    ] {
        site.edit(sizes[0], sizes[1]);
        site.ok("build-infra -H");
        site.ok("build-infra");
        assert_eq!(site.cloud.state().instances[0].instance_type, sizes[1]);
    }
}

fn volumes_in_one_zone_or_left_behind_are_reported(site: &Site<'_>) {
    let subnets = "subnets: [{cidr: 192.168.0.0/25, available_zone: nova}, {cidr: 192.168.0.128/25, available_zone: annex}]";
    site.stage(3, subnets);
    assert_contains(
        &site.ok("build-infra"),
        "all their replicas are in the storage zone nova",
    );
    site.cloud.call::<()>(json!(["snapshot_volumes"]));
    let error = site.run(&mut site.command("build-infra -D --yes -l p-hive0"));
    assert_contains(&error.unwrap_err(), "volumes with its keys and data remain");
    site.ok("build-infra -D --yes -l p-hive0");
}
