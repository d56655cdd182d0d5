//! A checkout without `.hive` of a stage that exists.

use std::fs;

use crate::site::{Site, assert_has};

const COPY: &str =
    "if the stage exists, copy `.hive/private` and `.hive/persistents.yml` from another operator";

fn site() -> Site {
    let site = Site::empty();
    site.write(
        "inventory/hive.yml",
        "plugin: hive_inventory\nname: example\nstages:\n  private: {provider: prepared, cidr: 192.0.2.0/24, owns_cidr: true, number_of_hosts: 3, separate_repository: false}\n",
    );
    site.services("secrets: {api_key: {external: true}}\nservices:\n  web: {image: nginx, secrets: [api_key]}\n");
    site
}

#[test]
fn the_first_advice_is_to_copy_the_keys_and_new_keys_are_announced() {
    let site = site();
    assert_has(
        &site.hive(&["plan"]),
        &["! blocked", &format!("fix: {COPY}")],
    );
    let seed = || site.hive(&["seed", "p-hive0"]);
    assert_has(
        &seed(),
        &["exit 0", "creating the keys of stage private", COPY],
    );
    assert!(!seed().contains("creating"));
}

#[test]
fn no_command_creates_keys_beside_secrets_that_it_cannot_decrypt() {
    let site = site();
    assert_has(
        &site.hive_reading(&["secret", "set", "api_key"], b"dummy"),
        &["exit 0"],
    );
    fs::rename(site.path(".hive"), site.path("colleague")).unwrap();
    // A refused command may still create this file.
    site.write(".hive/.gitignore", "*\n");
    let before = site.files();
    for command in ["plan", "apply --yes", "seed p-hive0", "bake --offline"] {
        let output = site.hive(&Vec::from_iter(command.split(' ')));
        assert_has(&output, &["exit 1", COPY]);
        assert_eq!(site.files(), before, "{command}");
    }

    // Both ways out work.
    fs::remove_dir_all(site.path(".hive")).unwrap();
    fs::rename(site.path("colleague"), site.path(".hive")).unwrap();
    assert_has(&site.hive(&["seed", "p-hive0"]), &["exit 0"]);
    fs::remove_dir_all(site.path(".hive")).unwrap();
    fs::remove_file(site.path("secrets/private/_supplied/api_key")).unwrap();
    site.write("secrets/private/README", "not a secret");
    assert_has(&site.hive(&["seed", "p-hive0"]), &["exit 0"]);
}
