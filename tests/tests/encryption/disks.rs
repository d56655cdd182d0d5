//! One host with encrypted disks and an emulated TPM.

mod secure_boot;

use std::fs::{self, File};

use hive_qemu::{VmConfig, remove_tpm};
use hive_tests::install::{Installer, cdrom};
use hive_tests::swarm::eventually;
use hive_tests::{Host, Site, cloud_guest, said};

use crate::{advice, contains, follow_advice, found_in};

const HOST: &str = "p-hive0";
const MARKER: &str = "marker-of-the-encryption-test";
const RECOVERY_KEYS: &str = ".hive/private/hosts/p-hive0/recovery-keys";
const DISKS: [&str; 2] = ["disk.raw", "mirrored.raw"];
const PROMPT: &str = "type the recovery key";
const SECURE_BOOT: [(&str, &str); 2] = [
    ("HIVE_OVMF_CODE", "/usr/share/OVMF/OVMF_CODE_4M.secboot.fd"),
    ("HIVE_OVMF_VARS", "/usr/share/OVMF/OVMF_VARS_4M.fd"),
];

struct Fixture(Site);

impl Fixture {
    fn new(disks: &str, image: &str) -> Self {
        Self::of(Site::new(), disks, image)
    }

    fn of(site: Site, disks: &str, image: &str) -> Self {
        site.edit("number_of_hosts: 3", "number_of_hosts: 1");
        site.edit("mirrored_disk_size: 4", "mirrored_disk_size: 1");
        site.image(&format!("packages: []\n{image}"));
        site.edit(
            "\nstages:\n",
            &format!("\nencryption: {{disks: {disks}}}\nstages:\n"),
        );
        Self(site)
    }

    fn host(&self) -> Host<'_> {
        self.0.host(HOST)
    }

    fn file(&self, name: &str) -> std::path::PathBuf {
        self.0.path(".hive/private/run/p-hive0").join(name)
    }

    /// Changes the setting and bakes.
    fn set(&self, from: &str, to: &str) {
        self.0
            .edit(&format!("{{disks: {from}}}"), &format!("{{disks: {to}}}"));
        self.0.ok(&["bake"]);
    }

    /// Keeps a change of the setting from rebuilding the root.
    fn keep_packages(&self) {
        self.0.edit("packages: []", &crate::packages());
    }

    fn start(&self, environment: &[(&str, &str)]) -> Installer {
        drop(fs::remove_file(self.file("serial.log")));
        let mut run = self.0.command(&["run", "--no-wait"]);
        let output = run.envs(environment.iter().copied()).output().unwrap();
        assert!(output.status.success(), "{}", said(&output));
        let vm = self.host().vm();
        vm.release();
        Installer { vm }
    }

    fn power_off(&self) -> VmConfig {
        self.host().sh("sync");
        let config = self.host().vm().config().clone();
        self.host().power_cut();
        config
    }

    /// The notices of the boot, once the host is ready.
    fn notices(&self) -> String {
        let notices = self.host().ready().boot.unwrap().notices.join("\n");
        println!("notices: {notices}");
        notices
    }

    /// Returns all output.
    fn upgrade(&self, arguments: &[&str]) -> String {
        let output = self.0.hive(
            &[
                &[
                    "upgrade",
                    "--yes",
                    "--timeout",
                    "1800",
                    "--boot-timeout",
                    "1200",
                ],
                arguments,
            ]
            .concat(),
        );
        assert!(output.status.success(), "{}", said(&output));
        said(&output)
    }

    fn recovery_keys(&self) -> Vec<String> {
        let text = fs::read_to_string(self.0.path(RECOVERY_KEYS)).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    /// The marker, the recovery keys, and a part of each current private key.
    fn secrets(&self) -> Vec<String> {
        let keys = [("key.pem", 2), ("ssh_host_ed25519_key", 4)].map(|(name, line)| {
            let path = self.0.path(".hive/private/hosts/p-hive0").join(name);
            fs::read_to_string(path)
                .unwrap()
                .lines()
                .nth(line)
                .unwrap()
                .to_owned()
        });
        [self.recovery_keys(), keys.into(), vec![MARKER.into()]].concat()
    }

    fn assert_nothing_in_clear(&self, secrets: &[String]) {
        for disk in DISKS {
            assert_eq!(found_in(&self.file(disk), secrets), [""; 0], "{disk}");
        }
    }

    fn write_markers(&self) {
        self.host().sh(&format!(
            "echo {MARKER} >/var/marker && lvcreate -q -V 8m -T drbdvg/drbdpool -n kept && \
             dd if=/var/marker of=/dev/drbdvg/kept conv=fsync && sync"
        ));
    }

    fn assert_volume_is_kept(&self) {
        assert_eq!(self.host().sh("head -n 1 /dev/drbdvg/kept"), MARKER);
    }

    /// The PCRs of the TPM's key slots.
    fn pcrs(&self) -> String {
        let dump = "cryptsetup luksDump --dump-json-metadata /dev/disk/by-partlabel/state";
        let header: serde_json::Value = serde_json::from_str(&self.host().sh(dump)).unwrap();
        let tokens = header["tokens"].as_object().unwrap().values();
        tokens.map(|token| token["tpm2-pcrs"].to_string()).collect()
    }
}

#[test]
#[ignore = "suite encryption"]
fn a_host_keeps_its_secrets_and_is_never_locked_out() {
    let fixture = Fixture::new("true", "secure_boot: enroll");
    fixture.keep_packages();
    println!("== bake");
    fixture.0.ok(&["bake", "--format", "iso"]);
    cloud_guest::isolate();
    first_boot(&fixture);
    rotate_keys(&fixture);
    refused_upgrade(&fixture);
    another_tpm_and_larger_disks(&fixture);
    reinstall(&fixture);
}

fn first_boot(fixture: &Fixture) {
    println!("== no TPM");
    let vm = fixture.start(&SECURE_BOOT).vm;
    vm.power_cut().unwrap();
    remove_tpm(vm.dir()).unwrap();
    let mut config = vm.config().clone();
    config.lifetime = hive_qemu::Lifetime::Tied;
    let console = Installer::start(&config, &[]);
    console.expect("waiting: the stage encrypts its disks, but this machine has no TPM");
    assert!(!console.console().contains("state file system"));
    drop(console);
    // The search finds what is there.
    assert_eq!(
        found_in(&fixture.file(DISKS[0]), &fixture.secrets()).len(),
        3
    );

    println!("== power cut during the first encryption");
    let console = fixture.start(&SECURE_BOOT);
    console.expect("making the state file system on /dev/mapper/hive-state");
    console.vm.power_cut().unwrap();

    println!("== first complete boot");
    fixture.start(&SECURE_BOOT).expect("handing over");
    assert_eq!(fixture.notices(), "");
    let host = fixture.host();
    assert_eq!(host.sh("systemctl --failed --no-legend"), "");
    assert_eq!(
        host.sh("systemctl is-active /dev/mapper/hive-state"),
        "active"
    );
    fixture.write_markers();
    fixture.assert_nothing_in_clear(&fixture.secrets());
}

fn rotate_keys(fixture: &Fixture) {
    println!("== a stage directory without the recovery key");
    let (site, before) = (&fixture.0, fixture.secrets());
    fs::remove_file(site.path(RECOVERY_KEYS)).unwrap();
    let refusal = site.refused(&["setup-hosts"]);
    follow_advice(&site.path(""), &refusal, "lacks the recovery key");
    assert_eq!(fixture.secrets(), before);

    println!("== new keys");
    site.ok(&["keys", "rotate", HOST, "seed"]);
    let [new, old] = &fixture.recovery_keys()[..] else {
        panic!("expected two keys");
    };
    let test = |key: &str| {
        fixture.host().sh(&format!(
            "for device in /dev/disk/by-partlabel/state /dev/vdb1; do printf {key} | \
             cryptsetup open --test-passphrase --disable-external-tokens --key-file=- $device; echo $?; done"
        ))
    };
    assert_eq!([test(new), test(old)], ["0\n0", "2\n2"]);
    fixture.assert_nothing_in_clear(&[before, fixture.secrets()].concat());
}

fn refused_upgrade(fixture: &Fixture) {
    println!("== an image without encryption is refused");
    fixture.set("true", "false");
    contains(
        &fixture.0.refused(&["upgrade", "--yes"]),
        "could not open them",
    );
    fixture.set("false", "true");
}

fn another_tpm_and_larger_disks(fixture: &Fixture) {
    println!("== another TPM");
    let host = fixture.host();
    let sizes = || {
        let text = host.sh("df --output=size /var | tail -n 1; lvs --noheadings --nosuffix --units b -o size drbdvg/drbdpool");
        Vec::from_iter(
            text.split_whitespace()
                .map(|size| size.parse::<u64>().unwrap()),
        )
    };
    let (before, keys) = (sizes(), fixture.recovery_keys());
    remove_tpm(&fixture.power_off().dir).unwrap();
    for disk in DISKS {
        let file = File::options()
            .write(true)
            .open(fixture.file(disk))
            .unwrap();
        file.set_len(file.metadata().unwrap().len() + (1 << 30))
            .unwrap();
    }
    let console = fixture.start(&SECURE_BOOT);
    console.expect("the disk of p-hive0 is locked: the TPM does not release its key");
    console.answer(RECOVERY_KEYS, "nonsense");
    console.answer("that is not a recovery key", &keys[1]);
    console.answer("that key does not open the disk", &keys[0].to_uppercase());
    console.expect("handing over");
    assert!(!console.console().to_lowercase().contains(&keys[0]));
    assert_eq!(fixture.notices(), "");
    assert_eq!(host.sh("cat /var/marker"), MARKER);
    eventually("/var and the pool to grow", || {
        let now = sizes();
        let has_grown = now.iter().zip(&before).all(|(now, before)| now > before);
        has_grown.then_some(()).ok_or(format!("{now:?}"))
    });
    fixture.assert_volume_is_kept();
}

fn reinstall(fixture: &Fixture) {
    println!("== the new TPM unlocks, with other firmware");
    let site = &fixture.0;
    fixture.power_off();
    let console = fixture.start(&[]);
    console.expect("handing over");
    assert!(!console.console().contains(PROMPT));
    console.vm.power_cut().unwrap();
    fixture.assert_nothing_in_clear(&fixture.secrets());

    println!("== the installer");
    site.ok(&["bake", "--format", "iso"]);
    fs::copy(site.images().join("hive.iso"), site.path("install.iso")).unwrap();
    site.ok(&["seed", "--all", "--into", "install.iso"]);
    let mut config = console.vm.config().clone();
    config.lifetime = hive_qemu::Lifetime::Tied;
    let installer = Installer::start(&config, &cdrom(&site.path("install.iso")));
    installer.answer("type `reinstall`", "reinstall");
    installer.answer("`erase NAME`", "erase vda");
    installer.finish();
    fixture.assert_nothing_in_clear(&fixture.secrets());

    println!("== the reinstalled host opens its volumes");
    fixture
        .start(&[])
        .expect("by the seed from the encrypted state partition");
    fixture.host().ready();
    fixture.host().sh("test ! -e /var/marker");
    fixture.assert_volume_is_kept();
}

#[test]
#[ignore = "suite encryption"]
fn an_existing_host_is_converted_by_reinstalling_it() {
    let fixture = Fixture::new("false", "");
    let (site, host) = (&fixture.0, fixture.host());
    fixture.keep_packages();
    println!("== without the setting");
    site.ok(&["bake"]);
    cloud_guest::isolate();
    fixture.start(&[]);
    assert_eq!(fixture.notices(), "");
    fixture.write_markers();
    for disk in DISKS {
        assert!(!found_in(&fixture.file(disk), &[MARKER.into()]).is_empty());
    }

    println!("== upgraded");
    fixture.set("false", "true");
    fixture.upgrade(&[]);
    contains(&fixture.notices(), "the disks are not encrypted");
    fixture.assert_volume_is_kept();

    println!("== with a new system disk");
    fixture.power_off();
    fs::remove_file(fixture.file(DISKS[0])).unwrap();
    fixture.start(&[]);
    host.waits_for("holds unencrypted mirrored volumes");
    host.sh("test ! -e /dev/drbdvg");
    host.sh(advice(
        &host.status().waiting_for.join(" "),
        "erase it with",
    ));
    host.ready();
    fixture.write_markers();
    fixture.assert_nothing_in_clear(&fixture.secrets());
}
