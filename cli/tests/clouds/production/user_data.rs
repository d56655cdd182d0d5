//! Private keys leave the user data.

use hive_testkit::cloud::Fault;
use serde_json::json;

use crate::fixture::{Site, assert_contains};

tests! {
    #[ignore = "suite cloud-api"] seeds_leave_the_user_data: [aws AWS, gcp GCP, azure AZURE];
    #[ignore = "suite cloud-api"] setup_hosts_removes_stored_seeds: [gcp GCP, azure AZURE];
}

/// Whether each instance has user data.
fn seeded(site: &Site<'_>) -> Vec<bool> {
    let instances = site.cloud.state().instances;
    instances.iter().map(|i| !i.user_data.is_empty()).collect()
}

fn seeds_leave_the_user_data(site: &Site<'_>) {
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
    assert_eq!(seeded(site), [site.vendor.provider == "aws", true, true]);
    site.ok("build-infra -H");
    site.ok("build-infra");
    assert_eq!(
        (seeded(site), site.running()),
        (vec![false, true, true], vec![true; 3])
    );
    site.ok("build-infra -D --yes -l p-hive0");
    site.ok("build-infra");
    assert_eq!(seeded(site), [true; 3]);
}

fn setup_hosts_removes_stored_seeds(site: &Site<'_>) {
    const SETUP: &str = "setup-hosts -l p-hive0";
    site.stage(3, "");
    site.ok("build-infra");
    site.respond("p-hive0", json!({}));
    site.changes_nothing(&format!("{SETUP} -C"), "p-hive0");
    site.cloud.inject(Some(Fault::Rejected));
    assert_contains(
        &site.ok(SETUP),
        "private keys may still be in the instances' user data",
    );
    site.cloud.inject(None);
    assert_eq!(seeded(site), [true; 3]);
    site.ok(SETUP);
    assert_eq!(seeded(site), [false, true, true]);
    site.changes_nothing(SETUP, "p-hive0");
}
