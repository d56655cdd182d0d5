//! Amazon EC2.

use hive_testkit::cloud::AWS;

use crate::fixture::{assert_contains, with};

crate::common::provider_tests!(&AWS, #[ignore = "suite cloud-api"]);

#[test]
fn variables_precede_the_credential_chain() {
    with(&AWS, |site| {
        let run = || {
            site.run(
                site.command("publish -C")
                    .env_remove("AWS_ACCESS_KEY_ID")
                    .env("HOME", site.path("")),
            )
        };
        assert_contains(&run().unwrap_err(), "cannot load AWS credentials");
        site.write(
            ".aws/credentials",
            "[default]\naws_access_key_id=test-key-id\naws_secret_access_key=test-secret\n",
        );
        run().unwrap();
        site.ok("set aws_access_key_id test-key-id");
        site.fails("publish", "only one of the variables");
        site.ok("set aws_secret_access_key wrong");
        site.fails("publish", "AuthFailure");
        site.ok("set aws_secret_access_key test-secret");
        site.ok("publish -C");
    });
}

#[test]
fn encryption_and_custom_rules_are_applied() {
    with(&AWS, |site| {
        let key = "arn:aws:kms:us-east-1:123456789012:key/1234abcd-12ab-34cd-56ef-1234567890ab";
        site.stage(
            1,
            &format!("disk_encrypted: true\nmirrored_disk_encrypted: true\nkms_key_id: {key}"),
        );
        let rules = "hive_ec2_group_rules:
- {proto: all, group_name: default}
- {proto: tcp, from_port: 22, to_port: '23', cidr_ip: 192.0.2.0/24}
";
        site.write("inventory/group_vars/all.yml", rules);
        site.ok("build-infra");
        let keys: Vec<_> = site
            .cloud
            .state()
            .instances
            .remove(0)
            .disks
            .into_iter()
            .flat_map(|disk| disk.key)
            .collect();
        assert_eq!(keys, [key, key]);
        assert_eq!(site.rules(), ["22-23/tcp from 192.0.2.0/24", "internal"]);
        site.changes_nothing("build-infra", "No changes.");
    });
}

#[test]
fn a_seed_beyond_the_user_data_limit_is_refused() {
    with(&AWS, |site| {
        site.stage(150, "");
        site.fails("build-infra -l p-hive0", "user data is limited to 16384");
    });
}

#[test]
fn a_t2_type_is_launched_as_t3() {
    with(&AWS, |site| {
        site.edit("t3.medium", "t2.small");
        assert_contains(
            &site.ok("build-infra"),
            "t2.small does not support UEFI, so hive uses t3.small",
        );
        assert_eq!(site.cloud.state().instances[0].instance_type, "t3.small");
        site.changes_nothing("build-infra", "hive uses t3.small");
        site.changes_nothing("build-infra -C", "No changes.");
    });
}

#[test]
fn only_attributes_that_the_cloud_needs_are_evaluated() {
    with(&AWS, |site| {
        let services = "plugin: hive_services
services:
  app:
    image: '{{ zone }}/app'
    labels: {public_name: 'app.{{ zone }}'}
    environment: {ZONE: '{{ zone }}'}
    volumes: [{source: '/var/{{ zone }}', target: /data, type: bind}]
    ports: ['{{ 8000 + 80 }}:80']
";
        site.write("inventory/services.yml", services);
        site.ok("build-infra");
        assert_contains(&site.rules().join("\n"), "8080/tcp");
        site.fails("deploy-services", "`zone` is undefined");
        site.write(
            "inventory/services.yml",
            services.replace("8000 + 80", "port"),
        );
        site.fails("build-infra", "`port` is undefined");
    });
}

#[test]
fn profile_files_select_the_credentials() {
    with(&AWS, |site| {
        let run = || {
            let mut command = site.command("publish -C");
            command
                .env_remove("AWS_ACCESS_KEY_ID")
                .env("HOME", site.path(""));
            site.run(command.env("AWS_DEFAULT_PROFILE", "named"))
        };
        site.write(
            ".aws/config",
            "[profile other]\nregion = us-east-1\ns3 =\n  use_dualstack_endpoint = true\n",
        );
        site.write(
            ".aws/credentials",
            "[default]\r\naws_access_key_id=a\r\naws_secret_access_key=b\r\n\
             [named]\r\naws_access_key_id = test-key-id\r\naws_secret_access_key = test-secret\r\n",
        );
        run().unwrap();
        site.write(".aws/config", "[profile other]\n\nhunter2\n");
        let error = run().unwrap_err();
        assert!(
            error.contains(".aws/config on line 3") && !error.contains("hunter2"),
            "{error}"
        );
        site.ok("publish -C");
    });
}
