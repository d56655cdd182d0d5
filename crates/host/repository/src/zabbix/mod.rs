//! Zabbix on the repository host. It runs outside the swarm, so that it can report a lost quorum.

mod api;
pub mod image;
mod template;

use std::path::Path;

use hive_system::Program;
use serde::{Deserialize, Serialize};

use crate::config::Script;
use crate::error::{Result, fail};
use crate::files;
use crate::host::{Host, below};
use image::NAME;

const DATA: &str = "/var/lib/hive/zabbix";
/// Exists while Zabbix is enabled.
const PASSWORD: &str = "/var/lib/hive/zabbix/password";
/// The document that was imported last.
const REGISTERED: &str = "/var/lib/hive/zabbix/registered.json";
/// `hive-zabbix-agent.service` runs if this file exists.
const AGENT_CONFIG: &str = "/var/lib/hive/zabbix-agent.conf";
const RESTORE: &str = "psql -q -v ON_ERROR_STOP=1 -U postgres -c 'DROP DATABASE IF EXISTS zabbix_partial' \
    -c 'DROP DATABASE IF EXISTS zabbix_next' -c 'CREATE DATABASE zabbix_partial OWNER zabbix' \
    && pg_restore --single-transaction -U zabbix -d zabbix_partial \
    && psql -q -U postgres -c 'ALTER DATABASE zabbix_partial RENAME TO zabbix_next'";

/// What the CLI needs to know before it installs Zabbix.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Probe {
    /// The memory that the kernel can use, in MiB.
    pub memory_mb: u64,
    /// The ID of the loaded Zabbix image.
    pub image: Option<String>,
}

fn inspect(host: &Host, kind: &str, format: &str) -> Option<String> {
    let text = host
        .docker(&host.me)
        .args([kind, "inspect", "--format", format, NAME])
        .text();
    Some(text.ok()?.trim().to_owned())
}

pub(crate) fn probe(host: &Host) -> Probe {
    let system = rustix::system::sysinfo();
    Probe {
        memory_mb: (system.totalram * u64::from(system.mem_unit)) >> 20,
        image: inspect(host, "image", "{{.Id}}"),
    }
}

/// Runs the loaded image and registers the stage. Changes nothing if both are current.
pub(crate) fn start(host: &Host, password: &str) -> Result {
    let docker = || host.docker(&host.me);
    let (running, loaded) = (inspect(host, "container", "{{.Image}}"), probe(host).image);
    if running.is_some()
        && running == loaded
        && files::read(&host.path(PASSWORD))?.as_deref() == Some(password)
    {
        docker().args(["start", NAME]).output()?;
    } else {
        check_database_version(host)?;
        stop(host)?;
        files::write(&host.path(PASSWORD), 0o600, password.as_bytes())?;
        docker()
            .args([
                "run",
                "--detach",
                "--name",
                NAME,
                "--pull=never",
                "--restart=always",
                "--network=host",
            ])
            .args([
                "--memory=1280m",
                "--shm-size=256m",
                "--tmpfs=/run",
                "--stop-timeout=40",
            ])
            .args([
                &format!("--volume={}:/data", host.path(DATA).display()),
                NAME,
            ])
            .output()?;
        if let Some(old) = running.filter(|old| Some(old) != loaded.as_ref()) {
            // Docker refuses if the operator uses the old image elsewhere.
            drop(docker().args(["image", "rm", &old]).output());
        }
    }
    register(host, password)
}

/// Refuses an image whose PostgreSQL cannot open the database, while the old container still runs.
fn check_database_version(host: &Host) -> Result {
    let Some(stored) = files::read(&host.path(DATA).join("postgresql/PG_VERSION"))? else {
        return Ok(());
    };
    let list = [
        "run",
        "--rm",
        "--pull=never",
        "--network=none",
        "--entrypoint=ls",
        NAME,
        "/usr/lib/postgresql",
    ];
    let installed = host.docker(&host.me).args(list).text()?;
    let (stored, installed) = (stored.trim(), installed.trim());
    if installed != stored {
        fail!(
            "Zabbix's database is for PostgreSQL {stored}, but the new image has {installed}, so it was not started. \
             To move the data, run `hive backup run -l {NAME}`, then `sudo docker rm -f {NAME} && sudo mv {DATA}/postgresql {DATA}/postgresql.{stored}` \
             on this host, then `hive setup-hosts` and `hive backup restore -l {NAME}`"
        );
    }
    Ok(())
}

fn register(host: &Host, password: &str) -> Result {
    let document = template::document(host).to_string();
    if files::read(&host.path(REGISTERED))?.as_ref() != Some(&document) {
        api::import(password, &document)?;
        files::write(&host.path(REGISTERED), 0o600, document.as_bytes())?;
    }
    Ok(())
}

/// Removes the container and keeps the database.
pub(crate) fn stop(host: &Host) -> Result {
    if inspect(host, "container", "{{.Id}}").is_some() {
        host.docker(&host.me).args(["stop", NAME]).output()?;
        host.docker(&host.me).args(["rm", NAME]).output()?;
    }
    files::remove(&host.path(REGISTERED))?;
    files::remove(&host.path(PASSWORD))
}

/// Enables or disables this host's Zabbix agent, also for later boots.
pub(crate) fn set_agent(host: &Host, enabled: bool) -> Result {
    let path = host.path(AGENT_CONFIG);
    let (server, name) = (host.repository()?.address, &host.me.host);
    let config = format!(
        "Server={server}\nHostname={name}\nLogType=console\nPidFile=/run/hive-zabbix-agent/pid\nStartAgents=2\n"
    );
    let action = if !enabled {
        files::remove(&path)?;
        "stop"
    } else if files::read(&path)?.as_ref() == Some(&config) {
        "start"
    } else {
        files::write(&path, 0o644, config.as_bytes())?;
        "restart"
    };
    Program::new("systemctl")
        .args([action, "hive-zabbix-agent.service"])
        .output()?;
    Ok(())
}

/// The backup of the database, if Zabbix is enabled.
pub(crate) fn backup_script(root: &Path, keep_days: u32) -> Option<Script> {
    below(root, PASSWORD).exists().then(|| Script {
        name: NAME.into(),
        ext: "dump".into(),
        backup_command: Some("pg_dump --format=custom -U zabbix zabbix".into()),
        restore_command: Some(RESTORE.into()),
        keep_days: Some(keep_days),
        ..Script::default()
    })
}

/// Switches to the restored database, which may predate changes to the stage.
pub(crate) fn finish_restore(host: &Host) -> Result {
    files::remove(&host.path(REGISTERED))?;
    host.docker(&host.me).args(["restart", NAME]).output()?;
    register(
        host,
        &files::read(&host.path(PASSWORD))?.unwrap_or_default(),
    )
}
