//! Git never sees the private keys.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::process::Command;

use crate::site::{Site, assert_has};

pub fn shell(site: &Site, command: &str) -> String {
    let programs = std::path::Path::new(env!("CARGO_BIN_EXE_hive")).with_file_name("");
    let output = Command::new("sh")
        .args(["-c", command])
        .current_dir(site.path(""))
        .env_clear()
        .env(
            "PATH",
            format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()),
        )
        .env("HIVE_CACHE", site.path("cache"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn project() -> Site {
    let site = Site::empty();
    shell(&site, "git init -q && echo cache > .gitignore");
    assert_has(&site.hive(&["init"]), &["exit 0"]);
    site
}

#[test]
fn every_command_that_creates_the_directory_hides_it() {
    for command in [
        "secret set api",
        "secret set api --context-dir keys",
        "set no_format true",
        "inventory --evaluated --host p-hive0.hive.example",
    ] {
        let site = project();
        site.write("inventory/group_vars/all.yml", "");
        if command.starts_with("inventory") {
            site.write(
                "inventory/group_vars/all.yml",
                "p: \"{{ lookup('password', hive_context_dir ~ '/p') }}\"",
            );
        }
        assert_has(
            &site.hive_reading(&Vec::from_iter(command.split(' ')), b"x"),
            &["exit 0"],
        );
        assert!(
            site.path(".hive").exists() || site.path("keys").exists(),
            "{command}"
        );
        let added = shell(&site, "git add -An");
        assert!(
            !added.contains(".hive") && !added.contains("keys/"),
            "{command}: {added}"
        );
    }
}

#[test]
fn check_warns_of_exposed_keys_and_its_advice_works() {
    let site = project();
    site.hive_reading(&["secret", "set", "api"], b"x");
    for (mistake, warning) in [
        ("rm .hive/.gitignore", "Git does not ignore .hive"),
        ("git add -f .hive", "Git tracks files in .hive"),
    ] {
        shell(&site, mistake);
        let output = site.hive(&["check", "--strict"]);
        assert_has(&output, &["exit 1", warning]);
        shell(&site, output.split('`').nth(1).unwrap());
        assert_has(&site.hive(&["check", "--strict"]), &["exit 0"]);
    }
}

#[test]
fn a_context_directory_with_other_files_gets_no_key_that_git_would_add() {
    let site = project();
    shell(&site, "mkdir keys; touch keys/notes");
    let set = ["secret", "set", "api", "--context-dir", "keys"];
    let advice = "echo '*' >> ";
    assert_has(&site.hive_reading(&set, b"x"), &["exit 1", advice]);
    assert!(!site.path("keys/secrets.key").exists());
    shell(&site, &format!("{advice} keys/.gitignore"));
    assert_has(&site.hive_reading(&set, b"x"), &["exit 0"]);
    assert!(!shell(&site, "git add -An").contains("keys/"));
}
