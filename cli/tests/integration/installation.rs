//! What a new installation reports about itself and the machine.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::process::{Command, Output};

/// Runs the CLI outside a site and with no other program in `PATH`.
fn hive(args: &[&str]) -> Output {
    let empty = tempfile::tempdir().unwrap();
    Command::new(env!("CARGO_BIN_EXE_hive"))
        .args(args)
        .current_dir(empty.path())
        .env("PATH", empty.path())
        .env("HIVE_CACHE", empty.path().join("cache"))
        // Named firmware, so that none is downloaded.
        .env("HIVE_OVMF_CODE", "absent")
        .env("HIVE_OVMF_VARS", "absent")
        .output()
        .unwrap()
}

#[test]
fn doctor_names_the_package_of_each_missing_program() {
    let output = hive(&["doctor"]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{text}");
    for package in ["openssh-client", "qemu-system-x86", "ansible"] {
        assert!(
            text.contains(&format!("apt-get install {package}")),
            "{text}"
        );
    }
}

#[test]
fn doctor_distinguishes_essential_from_optional_programs() {
    let report: serde_json::Value =
        serde_json::from_slice(&hive(&["doctor", "--json"]).stdout).unwrap();
    let checks = report["checks"].as_array().unwrap();
    let status = |name: &str| &checks.iter().find(|check| check["name"] == name).unwrap()["status"];
    assert_eq!(status("ssh"), "error");
    assert_eq!(status("QEMU"), "warning");
}

#[test]
fn doctor_checks_only_what_a_task_needs() {
    for (task, has, lacks) in [
        ("deploy", "error    ssh", "namespaces"),
        ("bake", "namespaces", "ssh"),
        ("run", "error    QEMU", "warning  QEMU"),
    ] {
        let text = String::from_utf8(hive(&["doctor", "--for", task]).stdout).unwrap();
        assert!(text.contains(has) && !text.contains(lacks), "{text}");
    }
    assert_eq!(
        hive(&["doctor", "--for", "bake", "volumes"]).status.code(),
        Some(2)
    );
}

#[test]
fn the_version_names_the_commit() {
    let text = String::from_utf8(hive(&["--version"]).stdout).unwrap();
    let (version, commit) = (env!("CARGO_PKG_VERSION"), env!("HIVE_COMMIT"));
    assert_eq!(text, format!("hive {version} ({commit})\n"));
}
