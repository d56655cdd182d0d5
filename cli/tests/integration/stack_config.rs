//! `hive stack config`: profiles, files of variables, and warnings that explain errors.

use crate::site::{Site, assert_has};

#[test]
fn dotenv_is_read_only_with_the_flag_that_the_hint_names() {
    let site = Site::empty();
    site.write(".env", "DIRECTORY=/var/pg\nVERSION=16\n");
    site.write(
        "default.yml",
        "services: {db: {image: 'postgres:${VERSION:-18}'}}",
    );
    site.write(
        "error.yml",
        "include: [default.yml]\nservices: {a: {image: a, volumes: ['${DIRECTORY}:/data']}}",
    );
    assert_has(
        &site.hive(&["stack", "config", "default.yml"]),
        &[
            "exit 0",
            "postgres:18",
            ".env sets VERSION",
            "--env-file [SITE]/.env",
        ],
    );
    assert_has(
        &site.hive(&["stack", "config", "error.yml"]),
        &[
            "exit 1",
            "DIRECTORY is not set",
            "--env-file",
            "is not a valid volume",
        ],
    );
    assert_has(
        &site.hive(&["stack", "config", "error.yml", "--env-file", ".env"]),
        &["exit 0", "postgres:16", "/var/pg:/data"],
    );
    assert_has(
        &site.hive(&["stack", "config", "error.yml", "--skip-interpolation"]),
        &["exit 0", "postgres:${VERSION:-18}"],
    );
}

#[test]
fn profiles_select_services_only_with_the_flag() {
    let site = Site::sample();
    site.write(
        "compose.yml",
        "services:\n  cpu: {image: a, ports: ['80:80'], profiles: [cpu]}\n  \
         gpu: {image: a, ports: ['80:80'], profiles: [gpu], secrets: [key]}\nsecrets: {key: {file: absent}}",
    );
    assert_has(
        &site.hive(&["stack", "config", "compose.yml"]),
        &["exit 1", "--profile NAME", "published by"],
    );
    let output = site.hive(&["stack", "config", "compose.yml", "--profile", "cpu"]);
    assert!(
        output.starts_with("exit 0") && output.contains("cpu:") && !output.contains("gpu"),
        "{output}"
    );
    assert_has(
        &site.hive(&[
            "stack",
            "deploy",
            "compose.yml",
            "shop",
            "--profile",
            "cup",
            "--prune",
        ]),
        &["exit 1", "--prune is refused"],
    );
}

#[test]
fn an_ignored_project_name_or_override_file_gets_a_warning() {
    let site = Site::empty();
    site.write("compose.yml", "name: shop\nservices: {a: {image: a}}");
    site.write("compose.override.yaml", "services: {a: {image: b}}");
    site.write(".env", "COMPOSE_PROJECT_NAME=staging");
    assert_has(
        &site.hive(&["stack", "deploy", "--env-file=.env", "compose.yml"]),
        &["named `shop`, although", "-f compose.override.yaml"],
    );
    let output = site.hive(&[
        "stack",
        "deploy",
        "--env-file=.env",
        "-fcompose.yml",
        "shop",
    ]);
    assert!(!output.contains("warning"), "{output}");
}
