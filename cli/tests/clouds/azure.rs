//! Microsoft Azure.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;

use hive_testkit::cloud::{AZURE, AZURE_REFERENCE};
use serde_json::{Value, json};

use crate::common::{DESTROY, provider_tests};
use crate::fixture::{assert_contains, with};

const GROUP: &str = "hive.example-private";

provider_tests!(&AZURE, #[ignore = "suite cloud-api"]);

mod reference {
    use super::*;

    provider_tests!(&AZURE_REFERENCE, #[ignore = "suite cloud-api"];
        lifecycle,
        the_firewall_follows_published_ports,
        a_running_host_moves_to_a_reserved_address
    );

    #[test]
    #[ignore = "suite cloud-api"]
    fn generated_clients_work_with_the_fake() {
        with(&AZURE_REFERENCE, |site| {
            site.stage(3, "");
            site.ok("build-infra");
            site.cloud.set_page_size(1);
            let listed: BTreeSet<Ipv4Addr> =
                site.cloud.call(json!(["run_generated_clients", GROUP]));
            site.cloud.assert_valid_requests();
            let instances = site.cloud.state().instances;
            assert_eq!(
                listed,
                BTreeSet::from_iter(instances.iter().flat_map(|instance| instance.public_ip))
            );
            assert_eq!(site.running(), [false; 3]);
        });
    }

    #[test]
    #[ignore = "suite cloud-api"]
    fn nfs_volumes_are_shares() {
        crate::nfs::lifecycle(&AZURE_REFERENCE, "", |site, volume| {
            let quotas = || site.cloud.call::<Vec<u64>>(json!(["share_quotas"]));
            for (gib, expected) in [(1, 100), (200, 200), (150, 200)] {
                assert_contains(&volume(Some(gib)), ".file.example:/hive");
                assert_eq!(quotas(), [expected]);
            }
            for _ in 0..2 {
                volume(None);
                assert!(quotas().is_empty());
            }
        });
    }
}

#[test]
fn variables_precede_the_environment_and_the_azure_cli() {
    with(&AZURE, |site| {
        let without = |name: &str, more: &[(&str, &str)]| {
            site.run(
                site.command("build-infra -C")
                    .env_remove(name)
                    .envs(more.to_vec()),
            )
        };
        assert_contains(
            &without("AZURE_SUBSCRIPTION_ID", &[]).unwrap_err(),
            "cannot load Azure credentials",
        );
        site.write("federated", "secret\n");
        without(
            "AZURE_SECRET",
            &[("AZURE_FEDERATED_TOKEN_FILE", "federated")],
        )
        .unwrap();

        let token: String = site.cloud.call(json!(["new_token"]));
        site.write(
            "bin/az",
            format!("#!/bin/sh\necho '{}'\n", json!({"accessToken": token})),
        );
        fs::set_permissions(site.path("bin/az"), Permissions::from_mode(0o755)).unwrap();
        without(
            "AZURE_SECRET",
            &[("PATH", &format!("{}:/usr/bin", site.path("bin").display()))],
        )
        .unwrap();

        site.ok("set azure_secret wrong");
        site.fails("build-infra", "invalid_client");
    });
}

#[test]
#[ignore = "suite cloud-api"]
fn a_group_with_foreign_resources_is_kept() {
    with(&AZURE, |site| {
        let add = |group: &str, path: &str| {
            site.cloud
                .call::<Value>(json!(["add_foreign", group, path]))
        };
        site.ok("publish");
        add(GROUP, "KeyVault/vaults/keys");
        assert_contains(&site.ok(DESTROY), "is kept, because it contains keys");

        site.stage(1, "prepared_resource_group: true");
        site.fails("build-infra", "resource group hive.example does not exist");
        site.cloud.add_legacy_host("s-hive0.hive.example");
        let foreign = site.cloud.state().resources;
        site.ok("build-infra");
        site.ok(DESTROY);
        assert_eq!(site.cloud.state().resources, foreign);
        add("hive.example", "Network/networkInterfaces/p-hive0-primary");
        site.fails(
            "build-infra",
            "p-hive0-primary exists, but hive did not create it",
        );
    });
}

#[test]
#[ignore = "suite cloud-api"]
fn zones_are_checked_and_a_powered_off_vm_is_deallocated() {
    with(&AZURE, |site| {
        let subnets = "subnets: [{cidr: 192.168.0.0/24, available_zone: '4'}]";
        site.stage(1, subnets);
        site.fails("build-infra", "is not available in zone 4");
        site.stage(1, &format!("{subnets}\nnot_support_az: true"));
        site.ok("build-infra");
        site.cloud
            .call::<()>(json!(["power_off", site.cloud.state().instances[0].id]));
        assert_contains(&site.ok("build-infra -H"), "stop instance p-hive0");
        site.changes_nothing("build-infra -H -C", "No changes.");
    });
}
