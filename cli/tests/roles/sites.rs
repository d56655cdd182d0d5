//! Patterns of existing hive-builder sites.

use std::time::Duration;

use hive_testkit::wait;

use super::REGISTRY;
use super::stage::{PROGRAMS, Stage, sh};

const ALL: &[&str] = &["all", "-S", "build-networks"];
const ON_OPERATOR: &str =
    "delegate_to: \"{{ groups['mother'] | intersect(groups[hive_stage]) | first }}\"";

pub fn start(services: &str) -> Option<Stage> {
    let venv = hive_testkit::missing(PROGRAMS)
        .map_or_else(|| hive_testkit::venv(&["ansible==12.0.0"]), Err);
    let playbook = venv
        .map_err(hive_testkit::skip)
        .ok()?
        .join("bin/ansible-playbook");
    let stage = Stage::start();
    stage.hive(0, &["set", "ansible_playbook", playbook.to_str().unwrap()]);
    stage.hive(0, &["set", "vault_password_file", "vault-password"]);
    define(&stage, services);
    sh(
        &stage.node,
        &format!(
            "docker import {}/base.tar base",
            stage.directory().display()
        ),
    );
    Some(stage)
}

fn define(stage: &Stage, services: &str) {
    stage.write(
        "inventory/services.yml",
        &format!("plugin: hive_services\nservices:{services}"),
    );
}

#[test]
#[ignore = "suite roles"]
fn images_build_with_a_dead_apt_source_a_reload_handler_and_an_rsa_consumer() {
    let services = "
  old: {image: {from: dead-source, roles: [python-aptk]}}
  front: {image: {from: base, roles: [front]}}
  enroll: {image: {from: base, roles: [enroll]}}";
    let Some(stage) = start(services) else { return };
    let script = include_str!("dead_source.sh");
    sh(
        &stage.repository,
        &format!("cd {}\n{script}", stage.directory().display()),
    );
    stage.write(
        "roles/front/tasks/main.yml",
        "- {raw: touch /configured, changed_when: true, notify: [Reload, Next]}",
    );
    stage.write(
        "roles/front/handlers/main.yml",
        "- {name: Reload, raw: kill -HUP $(cat /run/server.pid)}\n- {name: Next, raw: touch /handled}",
    );
    stage.write(
        "roles/enroll/tasks/main.yml",
        &format!("- command: openssl rsa -traditional -in '{{{{ hive_context_dir }}}}/ca/cakey.pem' -noout\n  {ON_OPERATOR}"),
    );
    let output = stage.hive(0, &["build-images"]);
    assert_eq!(output.matches(": pushed").count(), 3);
    assert!(output.contains("warning: handler `front : Reload`"));
    sh(
        &stage.repository,
        &format!("docker run --rm {REGISTRY}/image_front ls /configured /handled"),
    );
    sh(
        &stage.repository,
        &format!("docker run --rm {REGISTRY}/image_old /usr/bin/python3 -V"),
    );
}

#[test]
#[ignore = "suite roles"]
fn running_services_are_initialized_in_order_and_the_rest_is_reported() {
    let services = "
  provider: {image: base, command: [sleep, 1d], initialize_roles: [make-token]}
  edge:
    image: base
    command: [sleep, 1d]
    placement: {constraints: [node.labels.edge == true]}
    initialize_roles: [use-token]
  consumer: {image: base, command: [sleep, 1d], initialize_roles: [use-token]}";
    let Some(stage) = start(services) else { return };
    stage.write(
        "roles/make-token/tasks/main.yml",
        &format!("- shell: sleep 3; touch '{{{{ hive_context_dir }}}}/token'\n  {ON_OPERATOR}"),
    );
    stage.write(
        "roles/use-token/tasks/main.yml",
        "- raw: echo {{ lookup('file', hive_context_dir ~ '/token') }} > /token",
    );
    let output = stage.hive(1, ALL);
    let (before, after) = output.split_once("consumer: initialized").unwrap();
    assert!(before.contains("provider: initialized"));
    assert!(
        after.contains("1 of 3 services failed to start")
            && after.contains("edge.1: no suitable node")
    );
    sh(
        &stage.node,
        "docker exec $(docker ps -qf name=consumer) ls /token",
    );
    assert!(
        stage
            .hive(0, &["get", "start_phase"])
            .contains("deploy-services")
    );

    let output = stage.hive(1, &["initialize-services", "-l", "edge,consumer"]);
    assert!(
        output.contains("consumer: initialized")
            && output.contains("`hive initialize-services -l edge`")
    );
    sh(
        &stage.node,
        "docker node update --label-add edge=true p-hive0",
    );
    stage.hive(0, &["deploy-services"]);
    assert!(
        stage
            .hive(0, &["initialize-services", "-l", "edge"])
            .contains("edge: initialized")
    );
}

#[test]
#[ignore = "suite roles"]
fn new_services_may_wait_for_a_dependency_or_a_mark_but_updates_fail_fast() {
    let services = "
  store:
    image: base
    command: [sh, -c, 'until [ -e /state/go ]; do sleep 1; done; touch /state/ready; exec sleep 1d']
    volumes: [{source: state, target: /state, type: volume}]
    healthcheck: {test: [CMD, test, -e, /state/ready], interval: 2s, start_period: 300s}
    labels: {HIVE_MARK: store}
  app:
    image: base
    command: [sh, -c, 'echo >> /state/attempts; test -e /state/ready && exec sleep 1d']
    volumes: [{source: state, target: /state, type: volume}]
    restart_config: {condition: on-failure, delay: 2s}
    stop_grace_period: 1s
  follower:
    image: base
    command: [sleep, 1d]
    placement: {constraints: [node.labels.store == true]}
    restart_config: {delay: 1s}";
    let Some(stage) = start(services) else { return };
    let in_store = |script: &str| {
        sh(
            &stage.node,
            &format!("docker exec $(docker ps -qf name=store) sh -c '{script}' || true"),
        )
    };
    std::thread::scope(|scope| {
        let all = scope.spawn(|| stage.hive(0, ALL));
        wait("four exits", || {
            in_store("wc -l < /state/attempts")
                .parse()
                .ok()
                .filter(|n: &u32| *n > 4)
        });
        // Longer than a task may be without a node.
        std::thread::sleep(Duration::from_secs(22));
        in_store("touch /state/go");
        // These engines have no follow-swarm-service to set the mark.
        sh(
            &stage.node,
            "docker node update --label-add store=true p-hive0",
        );
        assert!(
            all.join()
                .unwrap()
                .contains("last error: task: non-zero exit (1)")
        );
    });

    define(&stage, &services.replace("test -e /state/ready", "false"));
    let output = stage.hive(1, &["deploy-services"]);
    assert!(output.contains("non-zero exit (1)") && !output.contains("timed out"));
    define(
        &stage,
        "\n  broken: {image: base, command: ['false'], restart_config: {delay: 1s}}",
    );
    let output = stage.hive(1, &["deploy-services", "--timeout", "12"]);
    assert!(output.contains("broken 0/1 timed out") || output.contains("broken 1/1 timed out"));
}

#[test]
#[ignore = "suite roles"]
fn the_collections_of_a_site_are_installed_for_its_roles() {
    let Some(stage) = start(" {app: {image: {from: base, roles: [site.tools.stamp]}}}") else {
        return;
    };
    stage.write(
        "vendor/galaxy.yml",
        "{namespace: site, name: tools, version: 1.0.0, readme: README.md, authors: [site]}",
    );
    stage.write("vendor/roles/stamp/tasks/main.yml", "- raw: touch /stamp");
    stage.write(
        "requirements.yml",
        "collections: [{source: ./absent, type: dir}]",
    );
    assert!(
        stage
            .hive(1, &["install-collection"])
            .contains("-r requirements.yml` failed")
    );
    stage.write(
        "requirements.yml",
        "collections: [{source: ./vendor, type: dir}]",
    );
    stage.hive(0, &["install-collection"]);
    assert!(
        stage
            .hive(0, &["build-images"])
            .contains("image_app: pushed")
    );
}
