//! The stage's own tags.

use std::collections::BTreeMap;

use hive_testkit::cloud::Fault;
use serde_json::json;

use super::{NFS_VOLUME, pick, publish};
use crate::common::DESTROY;
use crate::fixture::{Site, assert_contains};

tests! {
    #[ignore = "suite cloud-api"] new_and_existing_resources_get_the_tags: all;
    #[ignore = "suite cloud-api"] only_own_resources_get_the_tags: all;
}

fn new_and_existing_resources_get_the_tags(site: &Site<'_>) {
    let assert_tagged = |key: &str, value: &str| {
        let all: BTreeMap<String, BTreeMap<String, String>> = site.cloud.call(json!(["tags"]));
        assert!(!all.is_empty());
        for (resource, tags) in all {
            assert_eq!(tags.get(key).map(String::as_str), Some(value), "{resource}");
        }
    };
    let [balancer, volume] =
        ["load_balancer: true", NFS_VOLUME].map(|key| pick(site, [key, key, key, ""]));
    publish(site, "'80:80'", volume);
    site.stage(1, &format!("tags: {{cost-center: 42}}\n{balancer}"));
    site.ok("build-infra");
    assert_tagged("cost-center", "42");
    site.changes_nothing("build-infra", "No changes.");

    let resources = site.cloud.state().resources;
    for (fault, team) in [
        (Fault::Rejected, "a"),
        (Fault::Interrupted, "b"),
        (Fault::Unanswered, "c"),
    ] {
        site.stage(1, &format!("tags: {{team: {team}}}\n{balancer}"));
        site.changes_nothing("build-infra -C", "tag instance p-hive0\n");
        site.cloud.inject(Some(fault));
        site.rerun("build-infra");
        site.cloud.inject(None);
        assert_tagged("team", team);
        site.changes_nothing("build-infra", "No changes.");
    }
    assert_tagged("cost-center", "42");
    assert_eq!(site.cloud.state().resources, resources);
    site.ok(DESTROY);
    assert_eq!(site.counts(), [].into());
}

/// The emulators refuse a write to a resource of the operator.
fn only_own_resources_get_the_tags(site: &Site<'_>) {
    let network: String = site.cloud.call(json!(["add_network"]));
    let reserved = format!("hive_published_ip: {}", site.cloud.reserve_address());
    site.write("inventory/group_vars/all.yml", reserved);
    site.stage(1, &format!("existing_network: {network}"));
    site.ok("build-infra");
    site.stage(
        1,
        &format!("existing_network: {network}\ntags: {{team: a}}"),
    );
    let output = site.ok("build-infra");
    assert_contains(&output, "tag boot disk p-hive0");
    assert!(!output.contains("tag reserved address"), "{output}");
}
