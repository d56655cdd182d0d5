//! Roles with real Ansible, Docker engines, a registry and a proxy.

#![allow(clippy::unwrap_used)]

mod apply;
mod init_and_apply;
mod sites;
mod stage;

use stage::{Stage, sh};

const REGISTRY: &str = "p-hive1.roles.test:5000";

#[test]
#[ignore = "suite roles"]
fn ansible_core_2_16() {
    scenario("ansible==9.13.0", "core 2.16.");
}

#[test]
#[ignore = "suite roles"]
fn ansible_core_2_19() {
    scenario("ansible==12.0.0", "core 2.19.");
}

fn scenario(package: &str, version: &str) {
    let venv =
        hive_testkit::missing(stage::PROGRAMS).map_or_else(|| hive_testkit::venv(&[package]), Err);
    let playbook = match venv {
        Ok(venv) => venv.join("bin/ansible-playbook").display().to_string(),
        Err(reason) => return hive_testkit::skip(reason),
    };
    let stage = Stage::start();
    assert!(stage.run(0, &[&playbook, "--version"]).contains(version));
    stage.hive(0, &["set", "ansible_playbook", &playbook]);
    stage.hive(0, &["set", "vault_password_file", "vault-password"]);
    stage.hive(0, &["set", "http_proxy", "localhost:8888"]);
    build(&stage);
    unchanged_inputs_skip_the_build(&stage);
    deploy_and_initialize(&stage);
    a_failed_role_pushes_nothing(&stage);
    build_through_a_standing_proxy(&stage);
    run_own_playbook(&stage, &playbook);
}

fn build(stage: &Stage) {
    assert_eq!(
        stage.hive(0, &["build-images"]).matches(": pushed").count(),
        3
    );
    let cat = |image, files| {
        sh(
            &stage.repository,
            &format!("docker run --rm {REGISTRY}/{image} cat {files}"),
        )
    };
    assert_eq!(
        cat(
            "image_derived",
            "stamp handler page from-role from-dockerfile"
        ),
        "image_web IMAGES from-file from-value\nhandled\nfirst\nproxied\nproxied"
    );
    assert_eq!(cat("image_machine", "/booted /halted"), "pid 1\nhalted");
    stage.write("cert.pem", &cat("image_web", "/etc/web/cert.pem"));
    stage.write("trusted.pem", &cat("image_web", "/etc/cacert_pip.pem"));
    stage.run(
        0,
        &[
            "openssl",
            "verify",
            "-CAfile",
            "trusted.pem",
            "-verify_hostname",
            "web.roles.test",
            "cert.pem",
        ],
    );
    let format =
        "{{with .Config}}{{.Entrypoint}} {{.Cmd}} {{.User}} {{.ExposedPorts}} {{.Env}}{{end}}";
    let config = sh(
        &stage.repository,
        &format!("docker inspect -f '{format}' {REGISTRY}/image_derived"),
    );
    assert!(
        config.starts_with("[] [sleep 1000] 1000 map[80/tcp:{}] [MODE=built"),
        "{config}"
    );
    assert!(!config.contains("3128"), "{config}");
}

fn unchanged_inputs_skip_the_build(stage: &Stage) {
    // The registry alone must suffice, as after a bundle import.
    sh(
        &stage.repository,
        &format!("docker rmi {REGISTRY}/image_machine"),
    );
    stage.write("inventory/group_vars/all/more.yml", "unrelated: 1");
    assert_eq!(
        stage
            .hive(0, &["build-images"])
            .matches(": up to date")
            .count(),
        3
    );
    for (file, content) in [
        ("assets/page", "second"),
        ("lib/stamp.py", ""),
        ("inventory/group_vars/images.yml", "audience: new"),
    ] {
        let original = std::fs::read_to_string(stage.path(file)).unwrap();
        stage.write(file, content);
        let plan = stage.hive(0, &["build-images", "-C"]);
        assert!(
            plan.contains("image_web: would be built")
                && plan.contains("image_machine: up to date"),
            "{file}"
        );
        stage.write(file, &original);
    }
}

fn deploy_and_initialize(stage: &Stage) {
    stage.hive(0, &["all", "-S", "build-networks"]);
    let task = sh(&stage.node, "docker ps -f name=web --format '{{.Names}}'");
    let exec = |command| sh(&stage.node, &format!("docker exec {task} {command}"));
    assert_eq!(exec("cat greeting"), format!("web {task} p-hive0 operator"));
    assert_eq!(exec("cat from-service"), "proxied");
}

fn a_failed_role_pushes_nothing(stage: &Stage) {
    let before = stage.pushed("image_machine");
    stage.write(
        "roles/booted/tasks/main.yml",
        "- {name: Break, fail: {msg: on purpose}}",
    );
    let error = stage.hive(1, &["build-images", "-l", "machine"]);
    assert!(
        error.contains("task `booted : Break`")
            && error.contains("main.yml:1) failed on image_machine: on purpose")
    );
    assert_eq!(stage.pushed("image_machine"), before);
    assert_eq!(sh(&stage.repository, "docker ps -aq"), "");
}

fn build_through_a_standing_proxy(stage: &Stage) {
    let before = stage.pushed("image_derived");
    // A Dockerfile needs no Ansible.
    stage.hive(0, &["set", "ansible_playbook", "missing"]);
    stage.hive(0, &["unset", "http_proxy"]);
    let rebuild = ["build-images", "--force", "-l", "derived"];
    assert!(stage.hive(1, &rebuild).contains("wget"));
    stage.write(
        "inventory/group_vars/all/more.yml",
        "hive_proxy: {HTTP_PROXY: 'http://192.0.2.2:8888'}",
    );
    stage.hive(0, &rebuild);
    assert_ne!(stage.pushed("image_derived"), before);
}

fn run_own_playbook(stage: &Stage, playbook: &str) {
    stage.write("own.yml", "- {hosts: servers, gather_facts: false, tasks: [raw: 'echo {{ hive_stage }} {{ file_secret }} > /run/own']}");
    let config = stage.hive(0, &["inventory", "--ansible"]);
    stage.run(
        0,
        &[
            &format!("ANSIBLE_CONFIG={}", config.lines().next().unwrap()),
            playbook,
            "own.yml",
        ],
    );
    assert_eq!(sh(&stage.repository, "cat /run/own"), "private from-file");
    stage.run(1, &["grep", "-rE", "from-(file|value)", ".hive"]);
}
