//! Applies `roles/addon` and `roles/addon2`.

use hive_context::error::{CommandError, Result};
use hive_layers::Name;
use hive_ssh::cluster::session;

use super::Remote;
use crate::ansible::{Ansible, Play, PlayFailed, RPM_GUARD, TaskFailure};

/// The roles, in the order in which they run.
pub const ROLES: [&str; 2] = ["addon", "addon2"];

const SEALED: &str = "hosts run a sealed image with a read-only /usr and no package manager: list packages in \
    `image.packages`, move other installation steps to `image.addon` (inventory/hive.yml), and bake again";

/// The addon roles that the site has.
pub fn present(ansible: &Ansible) -> Vec<String> {
    ROLES
        .into_iter()
        .filter(|role| ansible.role(role).is_some())
        .map(str::to_owned)
        .collect()
}

/// Runs `roles` and records their changes to `/etc`. Those of a failed run are recorded too, since
/// the next run would find them in place and not repeat them.
pub fn apply(ansible: &Ansible, hosts: &[Remote<'_>], roles: &[String]) -> Result<()> {
    let layer = Name::Addon;
    for host in hosts {
        host.run(
            "taking a snapshot of /etc",
            &format!("hived layer begin {layer}"),
        )?;
    }
    let names: Vec<&str> = hosts.iter().map(|host| host.host).collect();
    let play = Play::on_hosts(&names, roles);
    let run = async { ansible.run(&play).await.map_err(explain) };
    let mut result =
        session::run_part(run, || "interrupted; run `hive setup-hosts` again".into()).map(drop);
    let revision = if result.is_ok() {
        roles.join(",")
    } else {
        String::new()
    };
    for host in hosts {
        let saved = host.run(
            "saving the addon layer",
            &format!("hived layer commit {layer} {revision}"),
        );
        result = result.and(saved.map(drop).map_err(CommandError::from));
    }
    result
}

fn explain(error: anyhow::Error) -> CommandError {
    let failed = error.downcast_ref::<PlayFailed>();
    match failed.is_some_and(|failed| failed.tasks.iter().any(modifies_image)) {
        true => CommandError::from(error).hint(SEALED).hint(RPM_GUARD),
        false => error.into(),
    }
}

fn modifies_image(task: &TaskFailure) -> bool {
    let managers = [
        "apt", "dpkg", "yum", "dnf", "dnf5", "rpm", "pip", "pip3", "package", "nmcli",
    ];
    let names_manager = |text: &str| {
        text.split(|c: char| !c.is_alphanumeric())
            .any(|word| managers.contains(&word))
    };
    names_manager(&task.action)
        || names_manager(&task.message)
        || ["Read-only file system", "not writable", "directory /usr"]
            .iter()
            .any(|text| task.message.contains(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_installation_failures_point_to_the_image() {
        for (action, message, expected) in [
            ("ansible.builtin.yum", "", true),
            ("rpm_key", "", true),
            ("shell", "sh: 1: apt-get: not found", true),
            ("copy", "Destination /usr/local/bin not writable", true),
            ("uri", "adapter timed out", false),
        ] {
            let task = TaskFailure {
                action: action.into(),
                message: message.into(),
                ..Default::default()
            };
            assert_eq!(modifies_image(&task), expected, "{task:?}");
        }
    }
}
