//! What the releases stored opens with today's readers. Never change these fixtures.
//!
//! Some readers are private, so these fixtures are opened elsewhere:
//!
//! | Fixture | Test |
//! |---|---|
//! | Cloud resources and tags of 9cf4251 | `cli/tests/clouds/production/safety.rs` |
//! | Backup files and the off-site repository of 7ab83a65 | `tests/tests/repository/large_volumes.rs` |
//! | restic volume backups of 7dc2adb2 | `crates/host/repository/tests/repository/choices.rs` |
//! | The private part of `operators/STAGE.json` | `crates/operator/seeds/src/shared_state/tests.rs` |
//! | The cache of volume records | `appliance/src/volumes/host.rs` |

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use hive_builder::bake::record::{RECORD_FILE, Record};
use hive_builder::lock::Lock;
use hive_inventory::seed::{Seed, VerifyingKey};
use hive_volumes::record::document::{self, Config, STATE_LABEL, VERSION_LABEL};
use hive_volumes::relocation::Policy;
use serde_json::Value;

fn path(relative: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("..")
        .join(relative)
}

fn golden(name: &str) -> String {
    fs::read_to_string(path("crates/host/volumes/tests/golden").join(name)).unwrap()
}

#[test]
fn the_stored_files_of_every_release_open() {
    let scratch = tempfile::tempdir().unwrap();

    // Lock 1, which ee73908 wrote.
    let lock = Lock::load(&path("builder/fixtures/ee73908"))
        .unwrap()
        .unwrap();
    assert!(lock.version == 1 && !lock.set("private.host").is_empty());

    // Volume record 1, from the tests of ee73908.
    let labels = BTreeMap::from([
        (VERSION_LABEL.into(), "1".into()),
        (STATE_LABEL.into(), golden("state-1.json")),
    ]);
    let data = golden("record-1.json");
    let config = Config {
        id: "c",
        version: 1,
        name: "hive.volume.db",
        data: data.as_bytes(),
        labels: &labels,
    };
    assert_eq!(document::read(config).unwrap().state.size, 1 << 30);

    // Seed 2, from the tests in appliance/src/mirrored_disk.rs of ee73908.
    let seed = r#"{"version":2,"site":"s","stage":"private","host":"h0.s",
        "disks":{"mirrored":{"volume_group":"drbdvg","pool":"drbdpool"}}}"#;
    assert_eq!(Seed::from_json(seed).unwrap().short_name(), "h0");

    // Volume policies, from the tests of 7ab83a65 and, with a set, of 7dc2adb2.
    for (name, sets) in [("policy-1.json", 0), ("policy-0.3.0.json", 1)] {
        let policy: Policy = serde_json::from_str(&golden(name)).unwrap();
        assert_eq!(policy.shared.len(), sets);
    }

    // The stage's public keys, in the `operators/STAGE.json` that 7ab83a65 wrote.
    let operators = path("crates/operator/seeds/src/shared_state/fixtures/release-0.3.0.json");
    let operators: Value = serde_json::from_slice(&fs::read(operators).unwrap()).unwrap();
    let public = |name: &str| operators["public"][name]["content"].as_str().unwrap();
    VerifyingKey::from_text(public("seed-key.pub").trim()).unwrap();
    let certificate = scratch.path().join("cacert.pem");
    fs::write(&certificate, public("ca/cacert.pem")).unwrap();
    assert!(hive_seeds::site_keys::expiry(&certificate).is_some());

    // Image record 1, after the test input in cli/tests/clouds/fixture.rs of 7ce57408.
    let record = r#"{"image": {"version": 1, "site": "hive.example", "stage": "private", "image_version": "1",
        "kernel": "", "root_hash": "", "drbd": ""}, "files": [], "changed": [], "seed_offset": 0, "steps": {}}"#;
    fs::write(scratch.path().join(RECORD_FILE), record).unwrap();
    assert_eq!(Record::load(scratch.path()).unwrap().image.version, 1);
}
