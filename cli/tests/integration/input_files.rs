//! Which files the CLI reads, and in which order.

#![allow(clippy::unwrap_used, reason = "test code")]

use crate::site;

use std::fs;
use std::process::Command;

use site::Site;

#[test]
fn definitions_in_subdirectories_are_read_once() {
    let site = Site::sample();
    fs::create_dir_all(site.path("inventory/a/b")).unwrap();
    let text =
        "plugin: hive_services\nservices:\n  nested:\n    image: x\n    command: 'a\n    b'\n";
    fs::write(site.path("inventory/a/b/more.yml"), text).unwrap();
    fs::write(site.path("inventory/a/data.yml"), "{% not yaml").unwrap();
    std::os::unix::fs::symlink("..", site.path("inventory/a/loop")).unwrap();
    let output = site.hive(&["list-services"]);
    assert!(
        output.starts_with("exit 0") && output.contains("nested"),
        "{output}"
    );
}

#[test]
fn compose_files_apply_in_command_line_order() {
    let site = Site::empty();
    for name in ["a", "b"] {
        fs::write(
            site.path(name),
            format!("services: {{web: {{image: {name}}}}}"),
        )
        .unwrap();
    }
    for arguments in [
        "-f a -c b",
        "-c a -f b",
        "-c a -c b",
        "-c a,b",
        "a -c . -c b",
        "-c a -c - < b",
        "-c a -c <(cat b)",
    ] {
        let output = Command::new("bash")
            .args([
                "-c",
                &format!("\"$0\" stack config {arguments}"),
                env!("CARGO_BIN_EXE_hive"),
            ])
            .current_dir(site.path(""))
            .output()
            .unwrap();
        assert_eq!(
            output.stdout, b"services:\n  web:\n    image: b\n",
            "{arguments}: {output:?}"
        );
    }
    for flag in [
        "-d",
        "-q",
        "--detach=false",
        "--prune",
        "--with-registry-auth",
        "--resolve-image=never",
    ] {
        let output = site.hive(&["stack", "deploy", "-c", "absent.yml", flag, "name"]);
        assert!(
            output.starts_with("exit 1") && output.contains("absent.yml"),
            "{output}"
        );
    }
}
