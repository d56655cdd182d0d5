//! Signed images under OVMF with Secure Boot.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;
use std::time::Duration;

use hive_qemu::{Boot, Disk, Firmware, FirmwareSearch, Patience, Vm, VmConfig};
use hive_tests::{Site, skipped};

const CODE: &str = "/usr/share/OVMF/OVMF_CODE_4M.secboot.fd";
/// Without keys, so the firmware starts in setup mode.
const VARS: &str = "/usr/share/OVMF/OVMF_VARS_4M.fd";
const ENFORCED: &str = "secure boot enabled";

/// Boots a copy of an image until the console, in lower case, shows one of `ends`, and returns it.
/// Neither the firmware nor a host without a seed reports its state in another way.
/// Firmware variables persist between calls.
fn boot(site: &Site, image: &str, flip: Option<usize>, ends: &[&str]) -> String {
    let disk = site.path("disk.raw");
    fs::copy(site.images().join(image), &disk).unwrap();
    let file = File::options().read(true).write(true).open(&disk).unwrap();
    if let Some(offset) = flip {
        let mut byte = [0];
        file.read_exact_at(&mut byte, offset as u64).unwrap();
        file.write_all_at(&[byte[0] ^ 1], offset as u64).unwrap();
    }
    file.set_len(24 << 30).unwrap();
    let mut config = VmConfig::new("secure-boot", site.path("vm"))
        .memory(1024)
        .disk(Disk::raw(disk).unsafe_cache());
    config.boot = Boot::Firmware(FirmwareSearch {
        explicit: Some(Firmware {
            code: CODE.into(),
            vars: VARS.into(),
        }),
        cache: None,
    });
    let vm = Vm::start(config).unwrap();
    let timeout = Patience::measured()
        .unwrap()
        .scale(Duration::from_secs(300));
    let console = vm.wait_until(ends[0], timeout, || {
        let console = String::from_utf8_lossy(&fs::read(vm.serial_log())?).to_lowercase();
        Ok::<_, std::io::Error>(
            ends.iter()
                .any(|end| console.contains(end))
                .then_some(console),
        )
    });
    let console = console.unwrap_or_else(|error| panic!("{error}\n{}", vm.serial_tail()));
    vm.power_cut().unwrap();
    fs::remove_file(vm.serial_log()).unwrap();
    console
}

/// A site whose only host enforces Secure Boot, with further `image` settings.
pub fn running_site(image: &str) -> Site {
    let site = Site::new();
    site.edit("number_of_hosts: 3", "number_of_hosts: 1");
    site.image(&format!("secure_boot: enroll\n{image}"));
    site.ok(&["bake"]);
    let mut run = site.command(&["run"]);
    run.envs([("HIVE_OVMF_CODE", CODE), ("HIVE_OVMF_VARS", VARS)]);
    assert!(run.status().unwrap().success());
    site
}

/// The first offset of a text in the raw image.
fn find(site: &Site, text: &str) -> Option<usize> {
    memchr::memmem::find(
        &fs::read(site.images().join("hive.raw")).unwrap(),
        text.as_bytes(),
    )
}

#[test]
#[ignore = "suite upgrade"]
fn a_signed_image_boots_and_an_altered_uki_does_not() {
    if !Path::new(CODE).exists() {
        return skipped("OVMF with Secure Boot is not installed (package ovmf)");
    }
    let site = Site::new();
    site.image("secure_boot: enroll\nkernel_arguments: [ignore_loglevel]");
    println!("baking");
    site.ok(&["bake", "--format", "iso"]);

    println!("enrolling, then booting an altered UKI");
    // Nothing but the signature protects the UKI's title.
    let title = find(&site, "PRETTY_NAME=\"hive ").unwrap() + 14;
    let ends = ["access denied", "security violation", "linux version"];
    let console = boot(&site, "hive.raw", Some(title), &ends);
    assert!(console.contains("successfully enrolled"), "{console}");
    assert!(console.contains(r"\efi\linux\hive_"), "{console}");
    assert!(!console.contains("linux version"), "{console}");

    println!("booting the signed image");
    let console = boot(&site, "hive.raw", None, &["systemd[1]:", ends[0], ends[1]]);
    assert!(
        console.contains(ENFORCED) && console.contains("systemd[1]:"),
        "{console}"
    );

    println!("booting the signed installer");
    let console = boot(
        &site,
        "hive.iso",
        None,
        &[ENFORCED, "run /init", ends[0], ends[1]],
    );
    assert!(console.contains(ENFORCED), "{console}");
}

#[test]
#[ignore = "suite upgrade"]
fn signing_is_reproducible_and_enrolls_only_on_request() {
    let site = Site::new();
    site.image("secure_boot: enroll");
    let out_of_tree = "module: deb\n      debs: [drbd.deb]";
    fs::write(site.path("drbd.deb"), "").unwrap();
    site.edit("module: kernel", out_of_tree);
    assert!(
        site.refused(&["bake"])
            .contains("would not load under Secure Boot")
    );
    site.edit(out_of_tree, "module: kernel");
    site.ok(&["lock"]);
    let first = site.json(&["bake", "--locked"]);
    assert!(find(&site, "secure-boot-enroll force").is_some());
    fs::remove_dir_all(site.images()).unwrap();
    assert_eq!(site.json(&["bake", "--offline"])["files"], first["files"]);
    assert!(!site.ok(&["bake", "--plan"]).contains("to do"));

    site.edit("secure_boot: enroll", "secure_boot: true");
    assert_eq!(
        site.json(&["bake"])["rebuilt"],
        serde_json::json!(["image"])
    );
    assert_eq!(find(&site, "secure-boot-enroll force"), None);
    let certificate = site.images().join("secure-boot.cer");
    assert!(certificate.exists());

    let key = site.path(".hive/private/secure-boot/key.pem");
    assert_eq!(key.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    fs::remove_file(key).unwrap();
    assert!(site.refused(&["bake"]).contains("key.pem is missing"));
    site.edit("secure_boot: true", "secure_boot: false");
    site.ok(&["bake"]);
    assert!(!certificate.exists());
}
