//! Cross builds, without a VM.

use std::fs;
use std::path::Path;
use std::process::Command;

use hive_testkit::cloud::{AWS, Emulator};
use hive_tests::reproducibility::assert_reproducible;
use hive_tests::{Site, hive_program, said, skipped};

use crate::contains;

fn arm64() -> Site {
    let site = Site::new();
    site.image("architecture: arm64");
    site
}

fn run(site: &Site, command: &mut Command) -> String {
    let output = command.current_dir(site.path("")).output().unwrap();
    assert!(output.status.success(), "{}", said(&output));
    said(&output)
}

#[test]
#[ignore = "suite arm64"]
fn root_and_an_ordinary_user_bake_the_same_bytes() {
    let site = arm64();
    assert_reproducible(&site);
    let sbom = fs::read_to_string(site.images().join("sbom.cdx.json")).unwrap();
    assert!(sbom.contains("arch=arm64") && !sbom.contains("amd64"));

    site.edit("architecture: arm64", "architecture: amd64");
    for command in ["run", "upgrade"] {
        contains(&site.refused(&[command]), "the baked image is for arm64");
    }
    contains(&site.refused(&["bake", "--locked"]), "run `hive lock`");
}

#[test]
#[ignore = "suite arm64"]
fn a_second_stage_leaves_the_packages_of_the_first_unchanged() {
    let site = Site::new();
    site.ok(&["lock"]);
    let lock = || fs::read_to_string(site.path("hive.lock")).unwrap();
    let before = lock();
    let staging =
        "  staging: {provider: qemu, cidr: 192.168.78.0/24, image: {architecture: arm64}}\n";
    site.edit("\nstages:\n", &format!("\nstages:\n{staging}"));
    site.ok(&["-s", "staging", "lock"]);
    contains(&lock(), "linux-image-cloud-arm64");
    site.edit(staging, "");
    site.ok(&["lock"]);
    let sets = |text: &str| text.split_once("[[set]]").unwrap().1.to_owned();
    assert_eq!(sets(&lock()), sets(&before));
}

#[test]
#[ignore = "suite arm64"]
fn the_aws_emulator_launches_the_image_on_graviton() {
    let cloud = match Emulator::start(&AWS) {
        Ok(cloud) => cloud,
        Err(reason) => return skipped(&reason),
    };
    let site = Site::new();
    fs::write(site.path("inventory/hive.yml"), AWS.inventory(1)).unwrap();
    site.image("architecture: arm64");
    site.edit("t3.medium", "t4g.medium");
    site.ok(&["bake"]);
    run(&site, cloud.command(hive_program()).arg("build-infra"));
    cloud.assert_valid_requests();
    let raw = site.images().join("hive.raw");
    let size = format!("--bytes={}", raw.metadata().unwrap().len());
    run(
        &site,
        Command::new("cmp")
            .arg(size)
            .arg(raw)
            .arg(&cloud.state().instances[0].image),
    );
}

#[test]
#[ignore = "suite arm64"]
fn the_arm64_cli_creates_and_checks_a_site() {
    let cli =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join("../aarch64-unknown-linux-gnu/quick/hive");
    let site = Site::new();
    let hive = |args: &[&str]| {
        let mut command = Command::new("qemu-aarch64");
        command.arg(&cli).args(args).current_dir(site.path(""));
        command
    };
    run(&site, &mut hive(&["init", "new"]));
    contains(&run(&site, &mut hive(&["-r", "new", "check"])), "0 errors");
    let inventory = fs::read_to_string(site.path("new/inventory/hive.yml")).unwrap();
    contains(&inventory, "architecture: arm64");
    // The outer site is amd64, and this CLI has only its own node binaries.
    contains(
        &said(&hive(&["bake"]).output().unwrap()),
        "HIVE_ARCHITECTURES=amd64,arm64",
    );
}
