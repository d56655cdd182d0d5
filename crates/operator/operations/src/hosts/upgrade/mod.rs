//! Connects a stage to [`hive_upgrade`]: rollouts, seeds and status notices.

pub mod image;
pub mod outdated;
pub mod rollout;
pub mod seeds;
pub mod stale;
pub(crate) mod supported;

use hive_site::{Host, Provider};
use hive_system::Program;
use hive_upgrade::client::Remote;

use crate::admin_key::AdminKey;
use crate::error::Result;
use crate::provisioning::machines;
use crate::seeds::logins;
use crate::site::phase_context::Context;
use crate::{remote, ssh_files};

/// The agent of a host. The second login follows the inventory, which a change may just have put in force.
pub fn agent(context: &Context<'_>, host: &Host) -> Remote {
    connect(
        context,
        host,
        remote::ssh(&ssh_files::config_file(&context.private)),
    )
}

/// The same for queries, which may use the command's shared connection.
pub(crate) fn observer(context: &Context<'_>, host: &Host) -> Remote {
    let config = ssh_files::config_file(&context.private);
    connect(context, host, hive_ssh::sharing::ssh(&config, &host.name))
}

/// The options that `ssh` already has take precedence.
fn connect(context: &Context<'_>, host: &Host, ssh: Program) -> Remote {
    let (stage, private) = (context.stage, &context.private);
    let login = |ssh: Program, extra: &[String]| {
        // A shared connection would not prove that a new login works.
        let common = [
            "ControlPath=none",
            "BatchMode=yes",
            "LogLevel=ERROR",
            "ConnectTimeout=30",
            "ServerAliveInterval=10",
            "ServerAliveCountMax=6",
        ];
        let options = common.into_iter().chain(extra.iter().map(String::as_str));
        ssh.args(options.flat_map(|option| ["-o", option]))
            .arg(&host.name)
    };
    let agent = Remote::new(login(ssh, &[]));
    if ssh_files::is_custom(private) {
        return agent;
    }
    let mut options = vec![format!("User={}", stage.settings.admin)];
    if !machines::are_here(private, stage) {
        options.push(format!("Port={}", stage.ssh_port()));
        if stage.provider == Provider::Kickstart {
            options.push(format!("HostName={}", logins::address(stage, host)));
        }
    }
    agent.or_login(login(
        remote::ssh(&ssh_files::config_file(private)),
        &options,
    ))
}

/// Rewrites `ssh_config` once all hosts follow the inventory.
pub(crate) fn save_logins(context: &Context<'_>) -> Result<()> {
    let is_wanted = context.options.limit.is_empty() && !ssh_files::is_custom(&context.private);
    match AdminKey::find(&context.private)?.filter(|_| is_wanted) {
        Some(admin) => logins::save(&context.private, context.stage, &admin),
        None => Ok(()),
    }
}
