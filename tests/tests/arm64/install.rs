//! One host with the generic kernel, installed from the ISO with no route out.

use std::fs;

use hive_tests::install::Rack;
use hive_tests::{Site, cloud_guest, is_root, said, skipped};

use crate::contains;

const PAGE: &str =
    "curl -fsS --retry 60 --retry-delay 3 --retry-all-errors -m 10 http://127.0.0.1/";

#[test]
#[ignore = "suite arm64"]
fn a_host_serves_a_page_and_falls_back_from_a_broken_upgrade() {
    if !is_root() {
        return skipped("a network namespace requires root");
    }
    let site = Site::new();
    site.ok(&["set", "zabbix", "false"]);
    let rack = Rack::new(&site, 1).arm64();
    site.ok(&["bundle", "create", "site.bundle"]);
    let error = Site::new().refused(&[
        "bundle",
        "import",
        site.path("site.bundle").to_str().unwrap(),
    ]);
    contains(&error, "the bundle is for arm64");
    let amd64 = Site::baked();
    cloud_guest::isolate();

    site.ok(&["bundle", "import", "site.bundle"]);
    site.ok(&["build-infra"]);
    let _vms = rack.install_and_start(&[]);
    site.ok(&["all"]);
    let host = site.host("p-hive0");
    assert_eq!(
        host.sh("uname -m; dpkg --print-architecture"),
        "aarch64\narm64"
    );
    contains(&host.sh(PAGE), "Hello from hive");

    println!("== a container image for amd64");
    host.sh("tar -C / -c bin | docker import --platform linux/amd64 - 127.0.0.1:1/foreign");
    let services = site.path("inventory/foreign.yml");
    fs::write(
        &services,
        "{plugin: hive_services, services: {foreign: {image: '127.0.0.1:1/foreign'}}}",
    )
    .unwrap();
    contains(
        &site.refused(&["deploy-services"]),
        "is for linux/amd64, but the hosts are arm64",
    );
    fs::remove_file(services).unwrap();

    println!("== an upgrade to amd64");
    fs::remove_dir_all(site.images()).unwrap();
    fs::rename(amd64.images(), site.images()).unwrap();
    site.edit("architecture: arm64", "architecture: amd64");
    contains(&site.refused(&["upgrade", "--yes"]), "the host is arm64");

    println!("== an image whose Docker fails");
    let version = || host.ready().boot.unwrap().image.image_version;
    let before = version();
    site.edit(
        "architecture: amd64",
        "architecture: arm64\n  kernel_arguments: [systemd.mask=docker.service]",
    );
    site.ok(&["bake"]);
    let timeout = format!("{:.0}", host.ready().ready_after_seconds.unwrap() + 30.0);
    site.refused(&["upgrade", "--yes", "--boot-timeout", &timeout]);
    contains(&said(&site.hive(&["status"])), "failed and was rolled back");
    assert_eq!(version(), before);
    contains(&host.sh(PAGE), "Hello from hive");

    println!("== a good image");
    site.edit("systemd.mask=docker.service", "consoleblank=77");
    site.ok(&["bake"]);
    site.ok(&["upgrade", "--yes"]);
    assert_ne!(version(), before);
}
