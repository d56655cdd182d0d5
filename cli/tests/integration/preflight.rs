//! Warnings about sites that expect hive-builder's hosts.

#![allow(clippy::unwrap_used)]

use crate::site;

use std::fs;

use site::Site;

fn write(site: &Site, name: &str, content: &str) {
    fs::create_dir_all(site.path(name).parent().unwrap()).unwrap();
    fs::write(site.path(name), content).unwrap();
}

#[test]
fn build_infra_lists_addon_tasks_that_cannot_work() {
    let site = Site::sample();
    let task = "- name: Install tools\n  yum: name=jq\n";
    write(&site, "roles/addon/tasks/main.yml", task);
    let output = site.hive(&["build-infra", "-C"]);
    let line = "roles/addon/tasks/main.yml:1 `Install tools`: hosts have no package manager; list Debian packages in `image.packages`";
    assert!(
        output.starts_with("exit 0") && output.contains(line),
        "{output}"
    );
    let guard = output
        .split('`')
        .find(|part| part.starts_with("when:"))
        .unwrap();
    write(
        &site,
        "roles/addon/tasks/main.yml",
        &format!("{task}  {guard}"),
    );
    assert!(!site.hive(&["build-infra", "-C"]).contains("addon"));
}

#[test]
fn port_2376_is_reported_until_the_docker_api_is_on() {
    let site = Site::sample();
    write(
        &site,
        "roles/agent/templates/agent.conf",
        "\ndocker = tcp://{{ host }}:2376",
    );
    let services = "plugin: hive_services\nservices:\n  agent: {image: a, environment: {DOCKER_HOST: 'h:2376'}}";
    write(&site, "inventory/services.yml", services);
    for command in ["build-infra", "deploy-services"] {
        let output = site.hive(&[command, "-C"]);
        let places =
            "port 2376 is named in inventory/services.yml:3, roles/agent/templates/agent.conf:2,";
        assert!(output.contains(places), "{output}");
    }
    write(
        &site,
        "inventory/group_vars/hives.yml",
        "hive_docker_api: true",
    );
    assert!(!site.hive(&["build-infra", "-C"]).contains("2376"));
}
