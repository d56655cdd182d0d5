//! One host, installed and deployed with no route out and an empty cache.

use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use hive_tests::install::{Rack, timeout};
use hive_tests::{Site, cloud_guest, is_root, said, skipped};

const REGISTRY: &str = "p-hive0.hive.example:5000";
/// A service from an external registry, beside the sample's.
const EXTERNAL: &str = "plugin: hive_services
services:
  side: {image: 'registry.example/side:1', command: [/busybox, sleep, '9999'], init: true}
";
/// Writes N.tar in the format of `docker save`, for three different images.
const ARCHIVES: &str = r#"for n in 1 2 3; do
    echo $n >mark
    tar -chf layer mark -C /bin busybox
    printf '{"os":"linux","architecture":"amd64","config":{},"rootfs":{"type":"layers","diff_ids":["sha256:%.64s"]}}' "$(sha256sum layer)" >config
    echo '[{"Config":"config","RepoTags":["spare:1"],"Layers":["layer"]}]' >manifest.json
    tar -cf $n.tar manifest.json config layer
done"#;

fn site() -> Site {
    let site = Site::new();
    fs::write(site.path("inventory/external.yml"), EXTERNAL).unwrap();
    site.ok(&["set", "zabbix", "false"]);
    let output = Command::new("sh")
        .args(["-ec", ARCHIVES])
        .current_dir(site.path(""))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", said(&output));
    site
}

/// Runs the CLI with the site's own cache.
fn hive(site: &Site, args: &[&str]) -> String {
    let output = site
        .command(args)
        .env("HIVE_CACHE", site.path("cache"))
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(output.status.success(), "hive {args:?}: {}", said(&output));
    said(&output)
}

/// Repeats a script on the host until it succeeds.
fn eventually(site: &Site, script: &str) {
    let deadline = Instant::now() + timeout();
    while let Err(error) = site.host("p-hive0").try_sh(script) {
        assert!(Instant::now() < deadline, "{script}: {error}");
        std::thread::sleep(Duration::from_secs(4));
    }
}

#[test]
fn the_sample_service_is_installed_from_a_bundle() {
    if !is_root() {
        return skipped("a network namespace requires root");
    }
    let (connected, site) = (site(), site());
    drop(Rack::new(&connected, 1));
    let bundle = site.path("site.bundle");
    let checksum = connected.ok(&[
        "bundle",
        "create",
        bundle.to_str().unwrap(),
        "--image",
        "registry.example/side:1=1.tar",
    ]);

    cloud_guest::isolate();
    let rack = Rack::new(&site, 1);
    hive(
        &site,
        &[
            "bundle",
            "import",
            "site.bundle",
            "--checksum",
            checksum.trim(),
        ],
    );
    let preloaded = hive(&site, &["images", "preload"]);
    assert_eq!(preloaded.lines().count(), 2);
    hive(&site, &["bake"]);
    hive(&site, &["build-infra"]);
    let _vms = rack.install_and_start(&[]);

    // The media alone provide the images, under the digests that services will pin.
    eventually(&site, "test ! -e /var/lib/hive/payload/images");
    let host = site.host("p-hive0");
    host.sh(&format!(
        "docker image inspect {}",
        preloaded.replace('\n', " ")
    ));
    hive(&site, &["all"]);
    let deployed =
        host.sh("docker service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} web side");
    assert_eq!(deployed.trim(), preloaded.trim());
    eventually(&site, "curl -fsS -m 10 http://127.0.0.1/ | grep Hello");

    garbage_collection_keeps_images_in_use(&site, preloaded.lines().nth(1).unwrap());

    host.sh("systemctl stop hive-registry && docker kill $(docker ps -qf name=web)");
    eventually(
        &site,
        "test $(curl -fsS -m 10 http://127.0.0.1/ | grep -c Hello) -ge 2",
    );
    let journal = host.sh("journalctl -u docker -o cat");
    assert!(!journal.contains("pulling image failed"), "{journal}");
}

fn garbage_collection_keeps_images_in_use(site: &Site, in_use: &str) {
    // Moves the tag twice, leaving one untagged image in use and one unused.
    let unused = hive(
        site,
        &["images", "push", "2.tar", "registry.example/side:1"],
    );
    hive(
        site,
        &["images", "push", "3.tar", "registry.example/side:1"],
    );
    hive(site, &["images", "gc"]);
    assert!(
        site.refused(&["images", "push", unused.trim(), "gone"])
            .contains("does not exist")
    );
    hive(site, &["images", "push", in_use, "kept"]);
    let listed = site.json(&["images", "ls"]);
    let listed: Vec<_> = listed
        .as_array()
        .unwrap()
        .iter()
        .map(|image| image["reference"].as_str().unwrap())
        .collect();
    assert_eq!(
        listed,
        ["image_web:latest", "kept:latest", "registry.example/side:1"]
            .map(|name| format!("{REGISTRY}/{name}"))
    );
}
