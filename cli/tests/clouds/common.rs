//! The behavior that every cloud provider must have.

use std::fs::{self, File};
use std::io::Read;

use hive_testkit::cloud::Fault;

use crate::fixture::{Site, assert_contains};

pub const DESTROY: &str = "build-infra -D --yes";
const SSH_CONFIG: &str = ".hive/private/ssh_config";

/// Defines these tests for one vendor. An attribute applies to the last group.
macro_rules! provider_tests {
    ($vendor:expr) => {
        crate::common::provider_tests!($vendor, #[cfg(test)]);
    };
    ($vendor:expr, #[$attribute:meta]) => {
        crate::common::provider_tests!($vendor, #[cfg(test)]; lifecycle);
        crate::common::provider_tests!($vendor, #[ignore = "suite cloud-api"];
            a_rerun_converges_after_a_failure_at_each_call,
            transient_failures_are_retried
        );
        crate::common::provider_tests!($vendor, #[$attribute];
            a_quota_error_names_the_next_step,
            hosts_are_replaced_added_and_removed,
            inventory_changes_never_delete_data,
            foreign_resources_are_untouched,
            other_stages_and_reserved_addresses_are_kept,
            the_firewall_follows_published_ports,
            images_are_uploaded_once_and_pruned,
            invalid_input_creates_nothing
        );
    };
    ($vendor:expr, #[$attribute:meta]; $($name:ident),*) => {$(
        #[test]
        #[$attribute]
        fn $name() {
            crate::fixture::with($vendor, crate::common::$name);
        }
    )*};
}
pub(crate) use provider_tests;

pub fn assert_boots_from(site: &Site<'_>, image: &[u8]) {
    let mut received = vec![0; image.len()];
    File::open(&site.cloud.state().instances[0].image)
        .unwrap()
        .read_exact(&mut received)
        .unwrap();
    assert!(received == image, "the uploaded image differs");
}

pub fn lifecycle(site: &Site<'_>) {
    site.cloud.set_page_size(1);
    site.stage(
        3,
        "subnets: [{cidr: 192.168.0.0/25}, {cidr: 192.168.0.128/25}]",
    );
    site.changes_nothing("build-infra -C", "create instance p-hive2\n");
    site.ok("build-infra");
    assert_boots_from(site, &site.bake(1));
    assert_eq!(
        (site.running(), site.counts()["subnet"]),
        (vec![true; 3], 2)
    );
    let (created, config) = (site.cloud.state(), site.read(SSH_CONFIG));
    for (instance, host) in created
        .instances
        .iter()
        .zip(["p-hive0", "p-hive2", "p-hive1"])
    {
        assert_contains(
            &config,
            &format!(" {host}\n  HostName {}\n", instance.public_ip.unwrap()),
        );
        let key = site.read(&format!(
            ".hive/private/hosts/{host}/ssh_host_ed25519_key.pub"
        ));
        assert_contains(&site.read(".hive/private/known_hosts"), &key);
        assert_contains(
            &site.ok(&format!("seed {host} --stdout")),
            &instance.user_data,
        );
        let disks = &instance.disks;
        assert_eq!(
            (disks[0].gib, disks[1].gib, &*disks[1].device),
            (25, 10, site.vendor.mirror_device)
        );
    }
    site.ok("seed p-hive0");
    assert_eq!(site.read(SSH_CONFIG), config);
    site.changes_nothing("build-infra", "No changes.");

    site.changes_nothing("build-infra -H -C", "stop instance p-hive0\n");
    site.ok("build-infra -H -l p-hive0.hive.example");
    assert_eq!(site.running(), [false, true, true]);
    site.ok("build-infra -H");
    assert_eq!(site.running(), [false; 3]);
    site.ok("build-infra");
    assert_eq!(site.cloud.state().instances, created.instances);

    site.record_swarm("first");
    site.changes_nothing("build-infra -D -C", "delete instance p-hive0\n");
    site.fails("build-infra -D", "--yes");
    site.ok(DESTROY);
    assert_eq!(site.counts(), [].into());
    assert!(!site.read(SSH_CONFIG).contains("HostName"));
    assert!(!site.path(".hive/private/swarm.json").exists());
    site.changes_nothing(DESTROY, "No changes.");
}

/// Creates, halts, starts and destroys the stage under each fault, and compares with a clean run.
pub fn cycle(site: &Site<'_>, faults: &[Fault], run: impl Fn(&str)) {
    site.ok("build-infra");
    let (counts, rules, image) = (site.counts(), site.rules(), site.bake(1));
    for &fault in faults {
        println!("{fault:?}");
        site.cloud.reset();
        site.cloud.inject(Some(fault));
        for (args, running) in [
            ("build-infra", true),
            ("build-infra -H", false),
            ("build-infra", true),
        ] {
            run(args);
            assert_eq!((&site.counts(), &site.rules()), (&counts, &rules));
            assert_eq!(site.running(), [running]);
            site.record_swarm("first");
        }
        assert_boots_from(site, &image);
        assert_contains(
            &site.read(SSH_CONFIG),
            &site.cloud.state().instances[0]
                .public_ip
                .unwrap()
                .to_string(),
        );
        run(DESTROY);
        assert_eq!(site.counts(), [].into());
        assert!(site.cloud.state().injected >= 20);
    }
}

pub fn a_rerun_converges_after_a_failure_at_each_call(site: &Site<'_>) {
    cycle(site, &[Fault::Rejected, Fault::Interrupted], |args| {
        site.rerun(args)
    });
}

pub fn transient_failures_are_retried(site: &Site<'_>) {
    cycle(
        site,
        &[Fault::Throttled, Fault::Expired, Fault::Unanswered],
        |args| drop(site.ok(args)),
    );
}

pub fn a_quota_error_names_the_next_step(site: &Site<'_>) {
    site.cloud.inject(Some(Fault::Quota));
    let error = site.run(&mut site.command("build-infra")).unwrap_err();
    assert_contains(&error, "cannot create public address p-hive0");
    assert_contains(&error, "request a higher quota");
    assert!(site.running().is_empty());
    site.ok("build-infra");
    assert_eq!((site.running(), site.counts()["address"]), (vec![true], 1));
}

pub fn hosts_are_replaced_added_and_removed(site: &Site<'_>) {
    site.ok("build-infra");
    site.stage(3, "repository_host: p-hive0");
    assert_contains(
        &site.ok("build-infra -l p-hive1"),
        "only after `hive setup-hosts`",
    );
    let before = site.cloud.state().instances;
    assert_eq!(before.len(), 2);

    site.record_swarm("existingswarm");
    site.cloud.lose_instance(&before[1].id);
    site.ok("build-infra -l p-hive1");
    let after = site.cloud.state().instances;
    assert_eq!(
        (&after[0], after[1].public_ip),
        (&before[0], before[1].public_ip)
    );
    assert_contains(&after[1].user_data, "existingswarm");

    const LOSS: &str = "ONLY COPY of the stage's backups, on p-hive0";
    assert!(!(site.ok("build-infra -D -C --discard-replicas -l p-hive1")).contains(LOSS));
    assert_contains(&site.ok("build-infra -D -C"), LOSS);
    assert_contains(
        &site.ok("build-infra -D --yes --discard-replicas -l p-hive0"),
        LOSS,
    );
    assert_eq!(
        (site.counts()["instance"], site.counts()["address"]),
        (1, 2)
    );
    site.stage(1, "");
    assert_contains(
        &site.ok("build-infra"),
        "instance p-hive1 is no longer in the inventory",
    );
    site.ok("build-infra -D --yes --discard-replicas -l p-hive1");
    assert_eq!(
        (site.counts()["instance"], site.counts()["address"]),
        (1, 1)
    );

    // With the last member lost, the new host must be allowed to bootstrap a swarm.
    site.cloud
        .lose_instance(&site.cloud.state().instances[0].id);
    site.ok("build-infra");
    assert!(
        !site.cloud.state().instances[0]
            .user_data
            .contains("existingswarm")
    );
}

pub fn inventory_changes_never_delete_data(site: &Site<'_>) {
    site.ok("build-infra");
    let [small, large] = site.vendor.instance_types;
    site.stage(1, "disk_size: 20");
    site.changes_nothing(
        "build-infra",
        "has 25 GiB instead of 20; disks cannot shrink",
    );
    site.edit("mirrored_disk_size: 10", "");
    site.changes_nothing("build-infra", "has disks 25 GiB + 10 GiB instead of 20 GiB");
    site.edit(small, large);
    site.changes_nothing("build-infra", "build-infra -H -l p-hive0");
    site.record_swarm("existingswarm");
    site.ok("build-infra -H");
    site.ok("build-infra");
    let instance = &site.cloud.state().instances[0];
    assert_eq!(
        (&*instance.instance_type, instance.disks[0].gib),
        (large, 25)
    );
    assert_eq!(
        instance.user_data.contains("existingswarm"),
        site.vendor.has_mutable_user_data
    );

    fs::remove_dir_all(site.path(".hive")).unwrap();
    for command in ["plan", "apply --yes", "build-infra"] {
        site.fails(command, "their keys are not in");
        assert!(!site.path(".hive/private/id_ed25519").exists(), "{command}");
    }
    // Keys that this clone creates are not those of the instances.
    site.ok("seed p-hive0");
    site.fails("build-infra", "their keys are not in");
    site.edit("192.168.0.0", "192.168.9.0");
    site.fails("build-infra", "cannot be changed in place");
    site.stage(1, "subnets: [{cidr: 192.168.0.0/25}]");
    site.ok(DESTROY);
    assert_eq!(site.counts(), [].into());
}

pub fn foreign_resources_are_untouched(site: &Site<'_>) {
    site.cloud.add_legacy_host("s-hive0.hive.example");
    let foreign = site.cloud.state().resources;
    assert_contains(&site.ok("build-infra"), "hive-builder's network");
    site.ok("build-infra -H");
    site.ok(DESTROY);
    assert_eq!(site.cloud.state().resources, foreign);

    site.cloud.add_legacy_host("p-hive0.hive.example");
    site.write(SSH_CONFIG, "Host legacy\n");
    site.fails("build-infra", "hive did not create it");
    site.changes_nothing("build-infra -H", "hive did not create it");
    site.changes_nothing(DESTROY, "hive did not create it");
    assert_eq!(site.read(SSH_CONFIG), "Host legacy\n");
}

pub fn other_stages_and_reserved_addresses_are_kept(site: &Site<'_>) {
    site.ok("build-infra");
    let address = site.cloud.reserve_address();
    let before = site.cloud.state();
    site.edit("private:", "staging:");
    fs::rename(site.path(".hive/private"), site.path(".hive/staging")).unwrap();
    fs::remove_file(site.path(".hive/staging/cloud.json")).unwrap();
    let publish_at = |ip| {
        site.write(
            "inventory/host_vars/s-hive0.hive.example.yml",
            format!("hive_published_ip: {ip}\n"),
        )
    };
    publish_at(before.instances[0].public_ip.unwrap());
    site.fails("-s staging build-infra", "is in use elsewhere");
    publish_at(address);
    site.ok("-s staging build-infra");
    assert!(
        site.cloud
            .state()
            .instances
            .iter()
            .any(|instance| instance.public_ip == Some(address))
    );
    site.changes_nothing("-s staging build-infra", &format!("is at {address}"));
    site.ok("-s staging build-infra -D --yes");
    let after = site.cloud.state();
    assert_eq!(
        (after.resources, after.instances, after.rules),
        (before.resources, before.instances, before.rules)
    );
}

pub fn a_running_host_moves_to_a_reserved_address(site: &Site<'_>) {
    site.ok("build-infra");
    let (first, reserved) = (
        site.cloud.state().instances[0].public_ip,
        site.cloud.reserve_address(),
    );
    for (variables, expected) in [
        (format!("hive_published_ip: {reserved}"), Some(reserved)),
        ("{}".into(), first),
    ] {
        site.write("inventory/group_vars/all.yml", variables);
        site.ok("build-infra");
        assert_eq!(site.cloud.state().instances[0].public_ip, expected);
        site.changes_nothing("build-infra", "No changes.");
    }
}

pub fn the_firewall_follows_published_ports(site: &Site<'_>) {
    let services = "plugin: hive_services
services:
  web: {image: web, ports: ['80:80', '81:81', '53:53/udp', '9999:99', '10000:100']}
  other: {image: web, ports: ['443:443'], available_on: [production]}
";
    site.write("inventory/services.yml", services);
    site.ok("build-infra");
    let open = ["22-22/tcp", "53-53/udp", "80-81/tcp", "9999-9999/tcp"]
        .map(|ports| format!("{ports} from 0.0.0.0/0"));
    assert_eq!(site.rules(), [&open[..], &["internal".into()]].concat());

    site.stage(
        1,
        "firewall: {published_ports: private, allow: [{ports: [80], from: [192.0.2.0/24]}]}",
    );
    site.ok("build-infra");
    assert_eq!(
        site.rules(),
        [open[0].as_str(), "80-80/tcp from 192.0.2.0/24", "internal"]
    );

    site.stage(1, "");
    fs::remove_file(site.path("inventory/services.yml")).unwrap();
    site.write(
        "inventory/group_vars/all.yml",
        "hive_ssh_source_ips: [192.0.2.7]\nhive_safe_sshd_port: 2222\n",
    );
    site.ok("build-infra");
    assert_eq!(
        site.rules(),
        ["2222-2222/tcp from 192.0.2.7/32", "internal"]
    );
}

pub fn images_are_uploaded_once_and_pruned(site: &Site<'_>) {
    let publish = |args| site.ok(args).lines().next().unwrap().to_owned();
    site.changes_nothing("publish -C", "publish image ");
    let used = publish("publish");
    site.changes_nothing("publish --json", "\"uploaded\": false");
    site.ok("build-infra");
    site.bake(2);
    site.changes_nothing("build-infra", "instance p-hive0 has image ");
    let unused = publish("publish --jobs 1");
    let counts = site.counts();
    site.bake(3);
    site.changes_nothing("publish --prune -C", "delete image ");
    let current = publish("publish --prune");
    let resources = site.cloud.state().resources;
    assert_eq!(
        [used, unused, current].map(|id| resources.contains_key(&id)),
        [true, false, true]
    );
    assert_eq!(site.counts(), counts);
}

pub fn invalid_input_creates_nothing(site: &Site<'_>) {
    for (instance_type, reason) in site.vendor.unsuitable {
        site.edit(site.vendor.instance_types[0], instance_type);
        site.fails("build-infra", reason);
        site.stage(1, "");
    }
    site.fails("build-infra -l typo", "has no host `typo`");
    site.fails("build-infra --relocate -C", "cannot be used with");
    site.fails("build-infra -D --yes -l typo", "has no host `typo`");
    site.write(".hive/private/images/hive.raw", "seeded");
    site.fails("build-infra", "was modified after the bake");
    site.write(
        "inventory/group_vars/all.yml",
        "hive_published_ip: somewhere\n",
    );
    site.fails("build-infra", "`hive_published_ip` has the invalid value");
    site.ok("init local");
    site.fails(
        "-r local --cache cache bake --format ami",
        "needs an aws stage",
    );
    site.fails(
        "-r local publish",
        "select an aws, azure, gcp or openstack stage",
    );
}
