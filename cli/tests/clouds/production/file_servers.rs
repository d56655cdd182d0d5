//! The settings of EFS and Filestore.

use serde_json::json;

use super::{NFS_VOLUME, publish};
use crate::common::DESTROY;
use crate::fixture::{Site, assert_contains};

tests! {
    #[ignore = "suite cloud-api"] filestore_settings_fit_the_tier: [gcp GCP];
    #[ignore = "suite cloud-api"] efs_backups_follow_the_variable: [aws AWS];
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

fn efs_backups_follow_the_variable(site: &Site<'_>) {
    let has_backups = || site.cloud.call::<bool>(json!(["has_backups"]));
    let set = |text: &str| site.write("inventory/group_vars/all.yml", text);
    publish(site, "", NFS_VOLUME);
    site.ok("build-infra");
    assert!(!has_backups());
    for wanted in [true, false, true] {
        set(&format!("hive_aws_efs_backup: {wanted}"));
        site.changes_nothing("build-infra -C", "update NFS server");
        site.ok("build-infra");
        assert_eq!(has_backups(), wanted);
        site.changes_nothing("build-infra", "No changes.");
    }
    set("{}");
    site.changes_nothing("build-infra", "No changes.");
    site.ok(DESTROY);
    set("hive_aws_efs_backup: true");
    assert!(!site.ok("build-infra").contains("update") && has_backups());
}
