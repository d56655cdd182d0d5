//! A site with a small stand-in image, and an empty emulated account.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};

use hive_builder::cache::sha256_file;
use hive_testkit::cloud::{Emulator, Vendor};
use serde_json::{Value, json};

pub struct Site<'a> {
    pub vendor: &'a Vendor,
    pub cloud: &'a Emulator,
    dir: tempfile::TempDir,
}

/// Runs a test. An emulator takes seconds to start, so the tests of a cloud use one in turn.
pub fn with(vendor: &Vendor, test: impl FnOnce(&Site<'_>)) {
    type Slot = Arc<Mutex<Option<Result<Emulator, String>>>>;
    static EMULATORS: Mutex<BTreeMap<&str, Slot>> = Mutex::new(BTreeMap::new());
    let slot = EMULATORS
        .lock()
        .unwrap()
        .entry(vendor.emulator)
        .or_default()
        .clone();
    let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
    let cloud = match slot.get_or_insert_with(|| Emulator::start(vendor)) {
        Ok(cloud) => cloud,
        Err(reason) => return hive_testkit::skip(reason),
    };
    cloud.reset();
    let site = Site {
        vendor,
        cloud,
        dir: tempfile::tempdir().unwrap(),
    };
    site.stage(1, "");
    site.bake(1);
    test(&site);
}

impl Site<'_> {
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    /// Defines the stage, with `more` keys.
    pub fn stage(&self, hosts: usize, more: &str) {
        let more: String = more.lines().map(|line| format!("    {line}\n")).collect();
        self.write("inventory/hive.yml", self.vendor.inventory(hosts) + &more);
    }

    pub fn edit(&self, from: &str, to: &str) {
        let text = self.read("inventory/hive.yml");
        assert!(text.contains(from), "{text}");
        self.write("inventory/hive.yml", text.replace(from, to));
    }

    /// Writes an image that has a zero block and a partial block, and does not fit one upload part.
    pub fn bake(&self, mut seed: u64) -> Vec<u8> {
        let mut image = Vec::new();
        while image.len() < 1792 << 10 {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            image.extend(seed.to_le_bytes());
        }
        image[512 << 10..1024 << 10].fill(0);
        let path = ".hive/private/images/hive.raw";
        self.write(path, &image);
        let (sha256, size) = sha256_file(&self.path(path)).unwrap();
        let record = json!({
            "image": {
                "version": 1, "site": "hive.example", "stage": "private",
                "image_version": "1", "kernel": "", "root_hash": "", "drbd": "",
            },
            "files": [{"format": "raw", "path": path, "size": size, "sha256": sha256}],
            "changed": [], "seed_offset": 0, "steps": {},
        });
        self.write(".hive/private/images/hive.json", record.to_string());
        image
    }

    /// Records a swarm, as `setup-hosts` does. Seeds then contain its ID.
    pub fn record_swarm(&self, id: &str) {
        let record = json!({"version": 1, "known": {"epoch": 0, "cluster": id}});
        self.write(".hive/private/swarm.json", record.to_string());
    }

    /// Makes a host respond to status queries over ssh, with these members in its status.
    pub fn respond(&self, host: &str, members: Value) {
        let image = json!({
            "version": 1, "site": "", "stage": "", "image_version": "", "kernel": "", "root_hash": "", "drbd": "",
        });
        let mut status = json!({
            "version": 2, "host": host, "ready": true, "waiting_for": [], "root_verified": true,
            "boot": {
                "version": 2, "image": image, "disk": "", "slot": "", "first_boot": true,
                "seed_source": "instance metadata", "notices": members.get("notices").unwrap_or(&json!([])),
            },
        });
        status["volumes"] = members["volumes"].clone();
        self.write(&format!("{host}.hive.example"), status.to_string());
        let script = r#"#!/bin/sh
shift $(($# - 4))
case "$2 $3 $4" in
'hived status --json') exec cat "$1" ;;
'hived status --follow') while cat "$1" && echo; do sleep 1; done ;;
esac
exit 255
"#;
        self.write("fake/ssh", script);
        fs::set_permissions(self.path("fake/ssh"), Permissions::from_mode(0o755)).unwrap();
    }

    pub fn command(&self, args: &str) -> Command {
        let mut command = self.cloud.command(env!("CARGO_BIN_EXE_hive"));
        command.args(args.split(' ')).current_dir(self.dir.path());
        let path = std::env::var("PATH").unwrap();
        command.env("PATH", format!("{}:{path}", self.path("fake").display()));
        command
    }

    /// Returns all output, as an error if the command failed.
    pub fn run(&self, command: &mut Command) -> Result<String, String> {
        let output = command.output().unwrap();
        self.cloud.assert_valid_requests();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        match output.status.code() {
            Some(0) => Ok(text),
            Some(1 | 2) => Err(text),
            _ => panic!("{}: {text}", output.status),
        }
    }

    #[track_caller]
    pub fn ok(&self, args: &str) -> String {
        self.run(&mut self.command(args)).unwrap()
    }

    /// Expects the command to print `expected` and to send no write request.
    #[track_caller]
    pub fn changes_nothing(&self, args: &str, expected: &str) {
        let before = self.cloud.state().writes;
        assert_contains(&self.ok(args), expected);
        assert_eq!(self.cloud.state().writes, before);
    }

    /// Expects the command to fail with `expected` before its first write request.
    #[track_caller]
    pub fn fails(&self, args: &str, expected: &str) {
        let before = self.cloud.state().writes;
        assert_contains(&self.run(&mut self.command(args)).unwrap_err(), expected);
        assert_eq!(self.cloud.state().writes, before);
    }

    /// Repeats a command while it fails at a fault that it has not met before.
    #[track_caller]
    pub fn rerun(&self, args: &str) {
        let mut injected = self.cloud.state().injected;
        while let Err(error) = self.run(&mut self.command(args)) {
            let before = std::mem::replace(&mut injected, self.cloud.state().injected);
            assert!(before < injected && injected < 300, "no progress: {error}");
            assert_contains(&error, "run the command again");
        }
    }

    /// The number of resources of each type.
    pub fn counts(&self) -> BTreeMap<String, usize> {
        let mut counts = BTreeMap::new();
        for kind in self.cloud.state().resources.into_values() {
            *counts.entry(kind).or_default() += 1;
        }
        counts
    }

    pub fn running(&self) -> Vec<bool> {
        self.cloud
            .state()
            .instances
            .iter()
            .map(|instance| instance.running)
            .collect()
    }

    pub fn rules(&self) -> Vec<String> {
        Vec::from_iter(self.cloud.state().rules)
    }
}

#[track_caller]
pub fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "`{expected}` is not in:\n{text}");
}
