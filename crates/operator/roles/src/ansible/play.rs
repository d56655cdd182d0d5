//! The plays that hive runs.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};

/// Roles of hive-builder name `HOME/docker/bin/python3` as the interpreter for Docker modules.
const DOCKER_PYTHON: &str = "mkdir -p ~/docker/bin && { [ -e ~/docker/bin/python3 ] || \
    { ln -sf /usr/bin/python3 ~/docker/bin/python3 && ln -sf python3 ~/docker/bin/python; }; }";

/// Waits up to two minutes for systemd, if that is the container's init.
const WAIT_FOR_INIT: &str = "readlink /sbin/init | grep -q systemd || exit 0; for i in $(seq 120); do \
    case $(systemctl is-system-running) in running|degraded) break;; esac; sleep 1; done";

/// A running container that stands in for an inventory host.
#[derive(Debug, Clone, Copy)]
pub struct Container<'a> {
    /// `inventory_hostname`.
    pub host: &'a str,
    /// The container's name.
    pub name: &'a str,
    /// The local socket of its engine.
    pub socket: &'a Path,
    /// Variables for the tasks, which do not become part of the container.
    pub environment: &'a BTreeMap<String, String>,
    /// Whether it boots an init system.
    pub standalone: bool,
}

/// What a play reports as a warning instead of failing.
#[derive(Debug, Clone, Copy)]
pub(super) enum Leniency {
    Strict,
    /// Failed handlers.
    Handlers,
    /// `rpm_key` tasks, which are skipped.
    RpmKey,
}

impl Leniency {
    /// Its name for the `hive_report` callback.
    pub fn name(self) -> &'static str {
        match self {
            Self::Strict => "",
            Self::Handlers => "handlers",
            Self::RpmKey => "rpm_key",
        }
    }
}

/// Roles and their targets.
#[derive(Debug, Clone)]
pub struct Play {
    /// Prefix of output lines.
    pub(super) label: String,
    pub(super) playbook: Value,
    /// An additional inventory. Connections are host variables, so delegated tasks keep their own.
    pub(super) inventory: Option<Value>,
    pub(super) leniency: Leniency,
}

impl Play {
    /// Applies `roles` in a container.
    pub fn in_container(container: Container<'_>, roles: &[String]) -> Self {
        // The connection plugin splits its arguments at spaces and does not remove quotes.
        let engine = format!("unix://{}", container.socket.display());
        let wait = container
            .standalone
            .then(|| preparation("Wait for systemd", WAIT_FOR_INIT));
        Self {
            label: container.host.to_owned(),
            playbook: json!([{
                "hosts": container.host,
                "gather_facts": false,
                "pre_tasks": wait.as_slice(),
                "tasks": include(roles),
            }]),
            inventory: Some(json!({"all": {"hosts": {container.host: {
                "ansible_connection": "community.docker.docker",
                "ansible_host": container.name,
                "ansible_docker_extra_args": format!("-H {engine}"),
                "ansible_docker_extra_env": container.environment,
            }}}})),
            leniency: Leniency::Strict,
        }
    }

    /// Applies `roles` in a build container. Its server is not running, so a handler that reloads it may fail.
    pub fn in_build(container: Container<'_>, roles: &[String]) -> Self {
        Self {
            leniency: Leniency::Handlers,
            ..Self::in_container(container, roles)
        }
    }

    /// Applies `roles` on hosts, as root.
    pub fn on_hosts(hosts: &[&str], roles: &[String]) -> Self {
        Self {
            label: "hosts".to_owned(),
            playbook: json!([{
                "hosts": hosts,
                "become": true,
                "pre_tasks": [preparation("Provide ~/docker/bin/python3", DOCKER_PYTHON)],
                "tasks": include(roles),
            }]),
            inventory: None,
            leniency: Leniency::RpmKey,
        }
    }
}

fn preparation(name: &str, script: &str) -> Value {
    json!({"name": name, "ansible.builtin.raw": script, "become": false, "changed_when": false})
}

/// One task per role: a loop would occupy `item`.
fn include(roles: &[String]) -> Vec<Value> {
    let task = |role| json!({"name": format!("Role {role}"), "ansible.builtin.include_role": {"name": role}});
    roles.iter().map(task).collect()
}
