//! Locks against the real mirror.

use std::fs;

use hive_tests::{Site, said};

#[test]
fn the_sample_image_is_reproducible() {
    let site = Site::new();
    let first = site.ok(&["images", "preload"]);
    assert!(first.contains("/image_web:latest@sha256:"), "{first}");
    let mut rebuild = site.command(&["--cache", "empty", "images", "preload"]);
    let second = rebuild.env("HIVE_SCRATCH", "disk").output().unwrap();
    assert_eq!(first.as_bytes(), second.stdout, "{}", said(&second));
}

#[test]
fn an_older_lock_gains_recipe_packages_only_if_no_pin_moves() {
    let site = Site::new();
    site.ok(&["lock"]);
    let relock = |text: &str| {
        fs::write(site.path("hive.lock"), text).unwrap();
        let output = site.hive(&["lock"]);
        assert!(output.status.success(), "{}", said(&output));
        (
            fs::read_to_string(site.path("hive.lock")).unwrap(),
            said(&output),
        )
    };
    let current = fs::read_to_string(site.path("hive.lock")).unwrap();
    let mut tables: Vec<_> = current.split("\n\n").collect();
    tables.retain(|table| !table.contains("name = \"docker-registry\""));
    let older = tables.join("\n\n").replace("\"docker-registry\", ", "");
    assert!(!older.contains("docker-registry"));
    assert!(relock(&older).0.contains("name = \"docker-registry\""));

    // Pins a version that the mirror does not have.
    let table = tables
        .iter()
        .find(|table| table.contains("name = \"strace\""))
        .unwrap();
    let digest = &table.split_once("sha256 = \"").unwrap().1[..64];
    let withdrawn = table
        .replace("version = \"", "version = \"0.")
        .replace(digest, &"0".repeat(64));
    let older = older.replace(table, &withdrawn);
    let (after, messages) = relock(&older);
    assert!(after == older, "{messages}");
    assert!(messages.contains("would replace strace"), "{messages}");
}
