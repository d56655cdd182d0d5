//! OpenStack.

use hive_testkit::cloud::{OPENSTACK, OPENSTACK_REFERENCE};
use serde_json::{Value, json};

use crate::common::{assert_boots_from, provider_tests};
use crate::fixture::{Site, assert_contains, with};

const VARIABLES: &str = "inventory/group_vars/all.yml";

provider_tests!(&OPENSTACK, #[ignore = "suite cloud-api"]);
provider_tests!(&OPENSTACK, #[ignore = "suite cloud-api"]; a_running_host_moves_to_a_reserved_address);

mod reference {
    use super::*;

    provider_tests!(&OPENSTACK_REFERENCE, #[ignore = "suite cloud-api"];
        lifecycle,
        inventory_changes_never_delete_data,
        images_are_uploaded_once_and_pruned
    );

    #[test]
    #[ignore = "suite cloud-api"]
    fn keystone_accepts_each_kind_of_credentials() {
        with(&OPENSTACK_REFERENCE, credentials);
    }

    #[test]
    #[ignore = "suite cloud-api"]
    fn a_corrupted_upload_is_repeated() {
        with(&OPENSTACK_REFERENCE, |site| {
            site.cloud.call::<()>(json!(["corrupt_next_upload"]));
            assert_contains(&site.ok("build-infra"), "another checksum");
            assert_boots_from(site, &site.bake(1));
            assert_eq!(site.counts()["image"], 1);
        });
    }

    #[test]
    #[ignore = "suite cloud-api"]
    fn placement_errors_leave_no_server() {
        with(&OPENSTACK_REFERENCE, |site| {
            site.stage(1, "subnets: [{cidr: 192.168.0.0/24, available_zone: typo}]");
            site.fails("build-infra", "one of: nova, annex");
            site.edit("typo", "annex");
            site.write(VARIABLES, "hive_openstack_external_network: typo");
            site.fails("build-infra", "one of: public (");
            site.write(
                VARIABLES,
                "hive_openstack_external_network: public\nhive_openstack_volume_type: ssd",
            );
            site.edit("m1.medium", "m1.huge");
            assert_contains(
                &site.run(&mut site.command("build-infra")).unwrap_err(),
                "No valid host",
            );
            assert!(site.running().is_empty());
            site.edit("m1.huge", "m1.medium");
            site.ok("build-infra");
            assert_eq!(site.cloud.state().instances[0].disks[1].device, "ssd");
        });
    }
}

#[test]
fn credentials_come_from_files_or_the_environment() {
    with(&OPENSTACK, credentials);
}

fn credentials(site: &Site<'_>) {
    site.edit("RegionOne", "RegionTwo");
    site.fails("publish", "image service: RegionOne");
    site.edit("    region: RegionTwo\n", "");
    site.ok("build-infra -C");

    let url = site.cloud.environment["OS_AUTH_URL"].trim_end_matches("/v3/");
    let id: String = site.cloud.call(json!(["application_credential"]));
    let token: String = site.cloud.call(json!(["issued_token"]));
    let clouds = format!(
        "\u{feff}clouds:
  application:
    auth_type: v3applicationcredential
    auth: {{auth_url: '{url}', application_credential_id: {id}, application_credential_secret: 0123}}
    identity_api_version: 3
  token:
    auth: {{auth_url: '{url}', token: {token}, tenant_name: site}}
  user:
    auth: {{auth_url: '{url}', username: hive, project_name: site}}
"
    );
    site.write("clouds.yaml", clouds.replace('\n', "\r\n"));
    let run = |cloud: &str| {
        site.run(
            site.command("publish -C")
                .env("OS_CLOUD", cloud)
                .env_remove("OS_PASSWORD"),
        )
    };
    run("application").unwrap();
    run("token").unwrap();
    assert_contains(&run("typo").unwrap_err(), "application, token, user");
    assert_contains(&run("user").unwrap_err(), "no `password` (OS_PASSWORD)");
    site.write("secure.yaml", "clouds: {user: {auth: {password: wrong}}}");
    assert_contains(&run("user").unwrap_err(), "cannot log in to OpenStack");
    site.write("secure.yaml", "clouds: {user: {auth: {password: 0123}}}");
    site.write(VARIABLES, "hive_openstack_cloud: user");
    run("typo").unwrap();
    site.write(
        "secure.yaml",
        "clouds:\n  user: {auth: {password: 'hunter2}}",
    );
    let error = run("user").unwrap_err();
    assert!(
        error.contains("secure.yaml") && error.contains("line 2") && !error.contains("hunter2"),
        "{error}"
    );
}

#[test]
fn ports_follow_virtual_ips_and_subnets_follow_nameservers() {
    with(&OPENSTACK, |site| {
        let field = |kind: &str, name: &str| {
            let items: Vec<Value> = site.cloud.call(json!(["neutron_items", kind]));
            items.last().unwrap()[name].clone()
        };
        let services = "plugin: hive_services\nservices:\n  web: {image: web, labels: {HIVE_VIP0: 192.168.0.254/24@eth0}}\n";
        site.write("inventory/services.yml", services);
        site.ok("build-infra");
        assert_eq!(
            field("port", "allowed_address_pairs"),
            json!([{"ip_address": "192.168.0.254"}])
        );
        assert_eq!(
            field("subnet", "allocation_pools"),
            json!([{"start": "192.168.0.246", "end": "192.168.0.253"}])
        );

        std::fs::remove_file(site.path("inventory/services.yml")).unwrap();
        site.write(
            VARIABLES,
            "hive_openstack_virtual_ips: [192.168.0.99]\nhive_openstack_nameservers: [192.0.2.53]",
        );
        site.changes_nothing("build-infra -C", "update network interface p-hive0");
        site.ok("build-infra");
        assert_eq!(
            field("port", "allowed_address_pairs"),
            json!([{"ip_address": "192.168.0.99"}])
        );
        assert_eq!(field("subnet", "dns_nameservers"), json!(["192.0.2.53"]));
        site.changes_nothing("build-infra", "No changes.");
    });
}
