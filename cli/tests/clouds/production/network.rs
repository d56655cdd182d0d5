//! The operator's network, and hosts without public addresses.

use std::fs;
use std::process::Command;

use hive_testkit::cloud::Fault;

use super::{NFS_VOLUME, SERVICES, add_network, assert_balances, pick, publish};
use crate::common::DESTROY;
use crate::fixture::{Site, assert_contains};

tests! {
    #[ignore = "suite cloud-api"] an_existing_network_is_used_and_never_changed: all;
    #[ignore = "suite cloud-api"] a_private_host_is_reached_through_the_jump_host: [gcp GCP];
}

fn an_existing_network_is_used_and_never_changed(site: &Site<'_>) {
    let keys = add_network(site);
    let foreign = site.cloud.state().resources;
    site.stage(
        1,
        &format!(
            "existing_network: {}",
            pick(site, ["vpc-1", "a", "a/b", "a"])
        ),
    );
    site.fails("build-infra", "does not exist");
    site.stage(1, &keys);
    site.edit("192.168.0.0/24", "192.168.4.0/24");
    site.fails(
        "build-infra",
        "contains 192.168.4.0/24; it has: 192.168.0.0/23",
    );

    site.stage(1, &keys);
    publish(
        site,
        "'80:80'",
        pick(site, [NFS_VOLUME, NFS_VOLUME, NFS_VOLUME, ""]),
    );
    site.cloud.inject(Some(Fault::Interrupted));
    site.rerun("build-infra");
    site.changes_nothing("build-infra", "No changes.");
    assert_eq!(site.cloud.state().instances[0].public_ip, None);
    if keys.contains("load_balancer") {
        assert_balances(site, &["80/tcp"], 1);
    }
    // `hive seed` rewrites the configuration without the cloud.
    site.ok("seed p-hive0");
    let mut ssh = Command::new("ssh");
    let ssh = ssh
        .args(["-G", "p-hive0", "-F"])
        .arg(site.path(".hive/private/ssh_config"));
    let settings = String::from_utf8(ssh.output().unwrap().stdout).unwrap();
    assert_contains(&settings, "\nhostname 192.168.0.4\n");
    assert_contains(
        &settings,
        "\nproxycommand ssh -o BatchMode=yes -W %h:%p ssh://me@gate.example:2222\n",
    );
    site.rerun(DESTROY);
    assert_eq!(site.cloud.state().resources, foreign);

    site.cloud.inject(None);
    fs::remove_file(site.path(SERVICES)).unwrap();
    site.stage(1, keys.lines().next().unwrap());
    site.ok("build-infra");
    assert!(site.cloud.state().instances[0].public_ip.is_some());
    assert!(
        !site
            .read(".hive/private/ssh_config")
            .contains("ProxyCommand")
    );
    site.ok(DESTROY);
    assert_eq!(site.cloud.state().resources, foreign);
}

fn a_private_host_is_reached_through_the_jump_host(site: &Site<'_>) {
    if let Some(reason) = hive_testkit::missing(&["sshd", "ssh-keygen"]) {
        return hive_testkit::skip(reason);
    }
    site.stage(1, &add_network(site));
    site.ok("build-infra");
    let output = Command::new("unshare")
        .args([
            "--net",
            "--mount",
            "--pid",
            "--fork",
            "--mount-proc",
            "sh",
            "-ex",
            "-c",
            include_str!("jump_host.sh"),
        ])
        .current_dir(site.path(""))
        .env("HIVE", env!("CARGO_BIN_EXE_hive"))
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
