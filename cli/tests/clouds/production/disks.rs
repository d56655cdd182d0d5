//! Disk types, growth and uploads.

use hive_testkit::cloud::Fault;
use serde_json::json;

use super::{pick, sizes};
use crate::common;
use crate::fixture::Site;

tests! {
    #[ignore = "suite cloud-api"] disks_are_ssds_of_the_chosen_type: all;
    #[ignore = "suite cloud-api"] disks_grow_in_place: all;
    #[ignore = "suite cloud-api"] rejected_blocks_are_sent_again: [aws AWS];
    #[ignore = "suite cloud-api"] machine_types_get_what_they_need: [gcp GCP];
    #[ignore = "suite cloud-api"] the_disk_controller_follows_the_size: [azure AZURE];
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
