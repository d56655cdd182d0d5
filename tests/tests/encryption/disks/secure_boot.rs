//! `disks: secure-boot`: the switch to it, SMBIOS strings, and hosts of the last release.

use std::fs::{self, File};

use hive_qemu::{Lifetime, VmConfig};
use hive_tests::install::Installer;
use hive_tests::released::{released_cli, run};
use hive_tests::swarm::eventually;
use hive_tests::{Site, cloud_guest, said};

use super::{DISKS, Fixture, MARKER, PROMPT, SECURE_BOOT};
use crate::contains;

const UNSEAL: &str = "cryptsetup open --test-passphrase --token-only /dev/disk/by-partlabel/state";
const CREDENTIAL: &str = "io.systemd.credential:probe=imported";
const READ_CREDENTIAL: &str = "cat /run/credentials/@system/probe 2>/dev/null || true";
const KERNEL_ARGUMENT: &str = "io.systemd.stub.kernel-cmdline-extra=systemd.import_credentials=yes";

/// Starts the machine with an SMBIOS OEM string, and with disks that have 4 KiB physical sectors.
fn start_with(config: &VmConfig, string: &str) -> Installer {
    let mut config = config.clone();
    config.lifetime = Lifetime::Tied;
    config.smbios.oem_strings = vec![string.to_owned()];
    let sectors = ["-global", "virtio-blk-pci.physical_block_size=4096"];
    Installer::start(&config, &sectors.map(str::to_owned))
}

#[test]
#[ignore = "suite encryption"]
fn neither_smbios_strings_nor_the_previous_image_bypass_the_binding() {
    let fixture = Fixture::new("true", "secure_boot: enroll");
    let (site, host) = (&fixture.0, fixture.host());
    fixture.keep_packages();
    println!("== bake");
    contains(&said(&site.hive(&["bake"])), "not a stolen machine");
    cloud_guest::isolate();
    let vm = fixture.start(&SECURE_BOOT).vm;
    vm.power_cut().unwrap();

    println!("== `true` gives the key to any system");
    let console = start_with(vm.config(), CREDENTIAL);
    console.expect("handing over");
    assert_eq!(fixture.notices(), "");
    assert_eq!(fixture.pcrs(), "[]");
    host.sh(UNSEAL);
    assert_eq!(host.sh(READ_CREDENTIAL), "imported");
    let sectors = "blockdev --getss /dev/mapper/hive-state /dev/mapper/hive-pool-*";
    assert_eq!(host.sh(sectors), "4096\n512");
    fixture.write_markers();

    println!("== the switch removes the previous image");
    fixture.set("true", "secure-boot");
    contains(&fixture.upgrade(&[]), "cannot roll back");
    assert_eq!(fixture.pcrs(), "[7,12,15]");
    host.try_sh(UNSEAL).unwrap_err();
    assert_eq!(host.sh(READ_CREDENTIAL), "");
    eventually("the trial to end", || {
        host.try_sh("test ! -e /var/lib/hive/upgrade/trial.json")
    });
    let refusal = host.try_sh("hived upgrade rollback").unwrap_err();
    contains(&refusal, "no previous image");
    assert_eq!(host.sh("hived upgrade prune-images"), "");
    eventually("the notice to end", || {
        let notices = fixture.notices();
        notices.is_empty().then_some(()).ok_or(notices)
    });

    println!("== a kernel argument locks the disk");
    let size = || host.sh("df --output=size /var | tail -n 1");
    let before = size();
    // `console` holds QEMU's monitor, so `Fixture::power_off` could not attach.
    host.sh("sync");
    console.vm.power_cut().unwrap();
    drop(console);
    let console = start_with(vm.config(), KERNEL_ARGUMENT);
    console.expect("the disk of p-hive0 is locked: the TPM does not release its key");
    drop(console);

    println!("== without it the disk unlocks, and grows to an end between two large sectors");
    let disk = File::options().write(true).open(fixture.file(DISKS[0]));
    let disk = disk.unwrap();
    let length = disk.metadata().unwrap().len() + (1 << 30) + 1536;
    disk.set_len(length).unwrap();
    let console = start_with(vm.config(), CREDENTIAL);
    console.expect("handing over");
    assert_eq!(fixture.notices(), "");
    eventually("/var to grow", || {
        (size() != before).then_some(()).ok_or(before.clone())
    });

    println!("== back to `true`");
    fixture.set("secure-boot", "true");
    fixture.upgrade(&[]);
    assert_eq!(fixture.pcrs(), "[]");
    fixture.assert_volume_is_kept();
    assert!(!console.console().contains(PROMPT));
}

#[test]
#[ignore = "suite encryption"]
fn a_released_host_unlocks_after_an_upgrade_and_a_rollback() {
    let (old, site) = (released_cli(), Site::new());
    let root = site.path("");
    run(&old, &root, &["init", "released"]);
    fs::remove_dir_all(site.path("inventory")).unwrap();
    fs::rename(site.path("released/inventory"), site.path("inventory")).unwrap();
    let fixture = Fixture::of(site, "secure-boot", "secure_boot: enroll");
    let (site, host) = (&fixture.0, fixture.host());
    fixture.keep_packages();
    run(&old, &root, &["bake"]);
    fs::rename(site.images(), site.path("old-images")).unwrap();
    site.ok(&["lock", "--update"]);
    site.ok(&["bake"]);
    fs::rename(site.images(), site.path("new-images")).unwrap();
    fs::rename(site.path("old-images"), site.images()).unwrap();
    cloud_guest::isolate();
    let [code, variables] = SECURE_BOOT.map(|(name, path)| format!("{name}={path}"));
    let old = old.to_str().unwrap();
    run("env", &root, &[&code, &variables, old, "run", "--no-wait"]);
    assert_eq!(fixture.notices(), "");
    fixture.write_markers();
    let assert_unlocked = || {
        assert_eq!(fixture.pcrs(), "[7,12,15]");
        assert_eq!(host.sh("cat /var/marker"), MARKER);
        fixture.assert_volume_is_kept();
        assert!(!host.console().contains(PROMPT));
    };

    println!("== upgrade");
    fs::remove_dir_all(site.images()).unwrap();
    fs::rename(site.path("new-images"), site.images()).unwrap();
    fixture.upgrade(&[]);
    assert_unlocked();

    println!("== rollback");
    fixture.upgrade(&["--rollback"]);
    assert_eq!(fixture.notices(), "");
    assert_unlocked();
}
