//! Where hosts and their disks are.

use std::fs;

use hive_testkit::cloud::Fault;
use serde_json::json;

use super::{publish, sizes};
use crate::common::{self, DESTROY};
use crate::fixture::{Site, assert_contains};

const OPENSTACK_ZONES: &str = "subnets: [{cidr: 192.168.0.0/25, available_zone: nova}, {cidr: 192.168.0.128/25, available_zone: annex}]";

tests! {
    a_new_stage_is_spread_over_zones: [aws AWS];
    #[ignore = "suite cloud-api"] spreading_converges_after_a_failure_at_each_call: [aws AWS];
    #[ignore = "suite cloud-api"] a_stage_in_one_zone_stays_there: [aws AWS];
    #[ignore = "suite cloud-api"] zones_and_prefixes_are_checked_first: [aws AWS];
    #[ignore = "suite cloud-api"] an_unreachable_zone_blocks_only_its_hosts: [gcp GCP];
    #[ignore = "suite cloud-api"] volumes_are_created_in_the_zone_of_their_host: [openstack OPENSTACK];
    #[ignore = "suite cloud-api"] only_volumes_without_data_are_cleaned_up: [openstack OPENSTACK];
    #[ignore = "suite cloud-api"] volumes_in_one_zone_or_left_behind_are_reported: [openstack OPENSTACK];
}

/// `ADDRESS ZONE` of each instance.
fn placement(site: &Site<'_>) -> Vec<String> {
    site.cloud.call(json!(["placement"]))
}

fn a_new_stage_is_spread_over_zones(site: &Site<'_>) {
    const RECORD: &str = ".hive/private/subnets.json";
    // Zone e lacks the instance type.
    site.stage(3, "az_suffix_list: [d, e, b]");
    let expected = [
        "192.168.0.5 us-east-1d",
        "192.168.0.69 us-east-1b",
        "192.168.0.133 us-east-1a",
    ];
    site.changes_nothing("build-infra -C", "Using 192.168.0.64/26 in zone us-east-1b");
    site.changes_nothing("doctor cloud", "in zone us-east-1d");
    site.fails("apply", "create subnet hive.example-default-2");
    assert!(!site.path(RECORD).exists());
    site.ok("build-infra -l p-hive0");
    site.ok("build-infra");
    assert_eq!(placement(site), expected);
    assert_contains(
        &site.ok("seed p-hive2 --stdout"),
        &site.cloud.state().instances[2].user_data,
    );
    let variables = site.ok("inventory --evaluated --host p-hive1.hive.example");
    assert!(
        variables.contains("192.168.0.69") && variables.contains("us-east-1b"),
        "{variables}"
    );
    assert!(!site.ok("build-infra").contains("zone"));

    site.write(RECORD, "{");
    site.fails(
        "seed p-hive0",
        "delete the file and run `hive build-infra --relocate`",
    );
    fs::remove_file(site.path(RECORD)).unwrap();
    site.fails("build-infra", "subnets.json is missing");
    site.changes_nothing("build-infra --relocate", "No changes.");
    site.changes_nothing("build-infra", "No changes.");
    site.ok(DESTROY);
    assert!(site.counts().is_empty() && !site.path(RECORD).exists());
}

fn spreading_converges_after_a_failure_at_each_call(site: &Site<'_>) {
    site.stage(3, "");
    site.cloud.inject(Some(Fault::Interrupted));
    site.rerun("build-infra");
    assert_eq!(
        placement(site),
        [
            "192.168.0.5 us-east-1a",
            "192.168.0.69 us-east-1b",
            "192.168.0.133 us-east-1c"
        ]
    );
}

fn a_stage_in_one_zone_stays_there(site: &Site<'_>) {
    const WARNING: &str = "all swarm nodes are in one zone";
    site.stage(
        3,
        "ip_address_list: [192.168.0.4, 192.168.0.5, 192.168.0.6]",
    );
    assert_contains(&site.ok("build-infra"), WARNING);
    let before = placement(site);
    assert_eq!(
        before,
        [4, 5, 6].map(|byte| format!("192.168.0.{byte} us-east-1a"))
    );
    // As the last release leaves it: these addresses, and no record of the account.
    site.stage(3, "");
    fs::remove_file(site.path(".hive/private/cloud.json")).unwrap();
    for args in ["build-infra", "build-infra --relocate", "build-infra"] {
        site.changes_nothing(args, WARNING);
    }
    assert_eq!(placement(site), before);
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
    let subnets =
        "subnets: [{cidr: 192.168.0.0/26}, {cidr: 192.168.0.64/26}, {cidr: 192.168.0.128/26}]";
    site.stage(3, subnets);
    assert!(!site.ok("build-infra").contains("zone"));
    site.stage(3, &format!("{subnets}\naz_suffix_list: [a, c, b]"));
    site.changes_nothing(
        "build-infra",
        "is in zone us-east-1b, but replicas are placed as if it were in us-east-1c",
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

fn volumes_are_created_in_the_zone_of_their_host(site: &Site<'_>) {
    let zones = || site.cloud.call::<Vec<String>>(json!(["volume_zones"]));
    site.cloud.call::<()>(json!(["add_storage_zone"]));
    site.stage(3, OPENSTACK_ZONES);
    for fault in [
        None,
        Some(Fault::Rejected),
        Some(Fault::Interrupted),
        Some(Fault::Unanswered),
    ] {
        site.cloud.inject(fault);
        site.rerun("build-infra");
        assert_eq!(zones(), ["annex", "annex", "nova", "nova", "nova", "nova"]);
        site.cloud.inject(None);
        assert!(!site.ok("build-infra").contains("storage zone"));
        site.changes_nothing("build-infra", "No changes.");
        common::assert_boots_from(site, &site.bake(1));
        site.ok(DESTROY);
        assert_eq!(site.counts(), [].into());
    }
}

fn only_volumes_without_data_are_cleaned_up(site: &Site<'_>) {
    site.cloud.call::<()>(json!(["add_storage_zone"]));
    site.stage(1, OPENSTACK_ZONES);
    let fail_launch = || {
        site.cloud
            .call::<()>(json!(["deny", ["POST /compute/v2.1/servers"]]));
        site.run(&mut site.command("build-infra")).unwrap_err();
        site.cloud.call::<()>(json!(["deny", []]));
        assert_eq!(site.counts()["disk"], 2);
    };
    fail_launch();
    site.changes_nothing("build-infra -D -C", "delete unused disk p-hive0");
    site.ok(DESTROY);
    assert_eq!(site.counts(), [].into());

    fail_launch();
    site.edit("mirrored_disk_size: 10", "mirrored_disk_size: 11");
    site.ok("build-infra");
    assert_eq!((sizes(site), site.counts()["disk"]), (vec![25, 11], 2));

    site.cloud.call::<()>(json!(["snapshot_volumes"]));
    site.cloud
        .lose_instance(&site.cloud.state().instances[0].id);
    site.ok("build-infra");
    assert_eq!(site.counts()["disk"], 4);
    site.ok(DESTROY);
    assert_eq!(site.counts(), [("disk".into(), 2)].into());
}

fn volumes_in_one_zone_or_left_behind_are_reported(site: &Site<'_>) {
    site.stage(3, OPENSTACK_ZONES);
    assert_contains(
        &site.ok("build-infra"),
        "all their replicas are in the storage zone nova",
    );
    site.cloud.call::<()>(json!(["snapshot_volumes"]));
    let error = site.run(&mut site.command("build-infra -D --yes -l p-hive0"));
    assert_contains(&error.unwrap_err(), "volumes with its keys and data remain");
    site.ok("build-infra -D --yes -l p-hive0");
}
