//! Switches a host's ssh configuration to the new system once that responds.
//!
//! A custom `ssh_config` keeps its addresses and jump hosts, and its entries for the other hosts.

use std::fs;
use std::path::PathBuf;

use hive_seeds::admin_key::AdminKey;
use hive_site::{Host, Stage};
use hive_ssh::remote;

use crate::context_folder::{ContextFolder, write};
use crate::error::Result;
use crate::host_key;
use crate::seeds::logins;
use crate::ssh_files::{self, quoted};

fn pending(context: &ContextFolder, host: &Host) -> PathBuf {
    context.host(host.short_name()).join("pending_ssh_config")
}

/// Records the new system's user and keys, so that an interrupted command can resume.
pub fn prepare(
    context: &ContextFolder,
    stage: &Stage,
    host: &Host,
    admin: &AdminKey,
    old_port: Option<u16>,
) -> Result<()> {
    if !ssh_files::is_custom(context) {
        return logins::save(context, stage, admin);
    }
    let (name, short) = (&host.name, host.short_name());
    let known = context.host(short).join("known_hosts");
    let key = host_key::of_host(context, short, name)?.public;
    write(&known, 0o600, format!("{name} {}\n", key.trim()).as_bytes())?;
    let mut text = format!(
        "Match originalhost {name},{short}\n  User {}\n  IdentityFile {}\n  IdentitiesOnly yes\n  UserKnownHostsFile {}\n  HostKeyAlias {name}\n  StrictHostKeyChecking yes\n",
        stage.settings.admin,
        quoted(&admin.file),
        quoted(&known)
    );
    if old_port != Some(stage.ssh_port()) {
        text += &format!("  Port {}\n", stage.ssh_port());
    }
    write(
        &pending(context, host),
        0o600,
        (text + "Match all\n\n").as_bytes(),
    )
}

/// The ID of the current boot, if the host runs hive.
pub fn boot_id(context: &ContextFolder, host: &Host) -> Option<String> {
    let command = "command -v hived >/dev/null && cat /proc/sys/kernel/random/boot_id";
    remote::on_host(&ssh_files::config_file(context), &host.name, 30, &[command])
        .text()
        .ok()
}

/// Reboots a host that runs hive, and returns the ID of the boot that ends.
pub fn reboot(context: &ContextFolder, host: &Host) -> Result<String> {
    let command = "sudo -n systemd-run --quiet sh -c 'sleep 3; systemctl reboot' && cat /proc/sys/kernel/random/boot_id";
    Ok(remote::on_host(&ssh_files::config_file(context), &host.name, 30, &[command]).text()?)
}

/// Whether the host runs hive. If so, the stage's `ssh_config` leads to it afterwards.
pub fn complete(context: &ContextFolder, host: &Host) -> Result<bool> {
    let (config, pending) = (ssh_files::config_file(context), pending(context, host));
    let responds = |config: &PathBuf| {
        remote::on_host(config, &host.name, 30, &["command", "-v", "hived"])
            .output()
            .is_ok()
    };
    if !pending.exists() || !ssh_files::is_custom(context) {
        return Ok(responds(&config));
    }
    let trial = pending.with_extension("trial");
    write(
        &trial,
        0o600,
        &[fs::read(&pending)?, fs::read(&config)?].concat(),
    )?;
    if !responds(&trial) {
        return Ok(false);
    }
    fs::rename(trial, config)?;
    fs::remove_file(pending)?;
    Ok(true)
}
