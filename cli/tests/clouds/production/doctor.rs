//! `hive doctor cloud`, and the guides' permission lists.

use serde_json::json;

use super::{NFS_VOLUME, TWO_SUBNETS, add_network, pick, publish};
use crate::common::DESTROY;
use crate::fixture::Site;

tests! {
    #[ignore = "suite cloud-api"] doctor_changes_nothing: all;
    #[ignore = "suite cloud-api"] the_guide_lists_exactly_the_needed_permissions: [aws AWS, gcp GCP, azure AZURE, reference AZURE_REFERENCE];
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
        &format!("{TWO_SUBNETS}\nload_balancer: true\ndisk_size: 30\ntags: {{a: b}}\n{more}"),
    );
    publish(site, "'81:80'", NFS_VOLUME);
    site.edit(site.vendor.instance_types[0], site.vendor.instance_types[1]);
    site.write("inventory/group_vars/all.yml", "hive_aws_efs_backup: true");
    site.edit(
        "number_of_hosts: 3",
        "repository_host: p-hive0\n    number_of_hosts: 3",
    );
    site.record_swarm("first");
    site.ok("build-infra -H");
    site.ok("build-infra");
    site.edit("number_of_hosts: 3", "number_of_hosts: 1");
    site.ok("build-infra");
    site.ok(DESTROY);
    site.stage(1, &add_network(site));
    site.ok("build-infra");

    // What a cloud checks besides the method's own permission, and what only `build-volumes` or a rare state needs.
    let aws = "ec2:CreateNetworkInterface ec2:DeleteNetworkInterface ec2:DescribeAccountAttributes \
        ec2:DescribeNetworkInterfaces iam:CreateServiceLinkedRole";
    let gcp = "compute.addresses.use compute.disks.create \
        compute.images.useReadOnly compute.instanceGroups.use compute.instances.resume \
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
