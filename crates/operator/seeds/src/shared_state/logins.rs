//! `ssh_config` has absolute paths, so it is shared as `logins.json` and generated in each checkout.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, anyhow};
use hive_access::operators::public_key;
use hive_site::{Stage, is_ssh_destination};
use serde::{Deserialize, Serialize};

use super::Document;
use crate::context_folder::{ContextFolder, write};
use crate::error::Result;
use crate::personal_key::PersonalKey;
use crate::ssh_files::{self, Login};
use crate::{machines, rotated_host_key};

const FILE: &str = "logins.json";

#[derive(Serialize, Deserialize)]
struct Logins {
    user: String,
    hosts: Vec<Host>,
}

#[derive(Serialize, Deserialize)]
struct Host {
    name: String,
    address: String,
    port: u16,
    key: String,
}

impl Logins {
    /// Whether each value is safe to write into ssh's files.
    fn is_valid(&self) -> bool {
        let words = (self.hosts.iter()).flat_map(|host| [&host.name, &host.address]);
        let mut characters = words.chain([&self.user]).flat_map(|word| word.chars());
        characters.all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c))
            && self
                .hosts
                .iter()
                .all(|host| public_key(&host.key).is_some())
    }
}

/// The name of a public file that must not reach `ssh_config`.
pub(super) fn invalid_file(document: &Document) -> Option<&'static str> {
    let are_logins =
        |text: &str| serde_json::from_str(text).is_ok_and(|all: Logins| all.is_valid());
    if !document.text(FILE).is_none_or(are_logins) {
        return Some(FILE);
    }
    let jump_host = document.text("jump_host")?;
    (!is_ssh_destination(jump_host.trim())).then_some("jump_host")
}

/// Whether `ssh_config` is hand-written, or leads to local VMs that stand in for the stage's hosts.
fn is_personal(context: &ContextFolder, stage: &Stage) -> bool {
    ssh_files::is_custom(context)
        || !stage.provider.is_local() && machines::are_here(context, stage)
}

/// Updates `logins.json` from `ssh_config`.
pub(super) fn capture(context: &ContextFolder, stage: &Stage) -> Result<()> {
    let Some((user, logins)) = ssh_files::load(context).filter(|_| !is_personal(context, stage))
    else {
        return Ok(());
    };
    let hosts = logins.into_iter().map(|login| Host {
        name: login.host,
        address: login.address,
        port: login.port,
        key: login.host_key,
    });
    let hosts = Vec::from_iter(hosts);
    // Stand-ins that were stopped leave their configuration behind.
    let is_loopback = hosts.iter().any(|host| host.address.starts_with("127."));
    let text = serde_json::to_vec(&Logins { user, hosts })?;
    let is_current = fs::read(context.path(FILE)).is_ok_and(|old| old == text);
    match is_current || is_loopback && !stage.provider.is_local() {
        true => Ok(()),
        false => write(&context.path(FILE), 0o644, &text),
    }
}

/// The file that ssh identifies a personal key by. For a key in ssh-agent, that is the public key.
pub(super) fn identity(context: &ContextFolder, key: &PersonalKey) -> Result<PathBuf> {
    if let Some(file) = &key.file {
        return Ok(file.clone());
    }
    let path = context.path("identity.pub");
    write(&path, 0o600, format!("{}\n", key.public).as_bytes())?;
    Ok(path)
}

/// Writes `ssh_config` if it `is_outdated` or names another identity.
pub(super) fn generate(
    context: &ContextFolder,
    stage: &Stage,
    identity: PathBuf,
    fallback: Option<PathBuf>,
    is_outdated: bool,
) -> Result<()> {
    let mut options = rotated_host_key::install(context)?;
    options.extend(fallback.map(|file| format!("IdentityFile {}", ssh_files::quoted(&file))));
    let is_outdated = ssh_files::set_own_options(context, &options)? || is_outdated;
    let config = fs::read_to_string(ssh_files::config_file(context)).unwrap_or_default();
    let is_current = !is_outdated && config.contains(&ssh_files::quoted(&identity));
    let text = fs::read(context.path(FILE)).ok();
    let Some(text) = text.filter(|_| !is_current && !is_personal(context, stage)) else {
        return Ok(());
    };
    let logins: Logins = serde_json::from_slice(&text).context("reading the shared logins")?;
    if !logins.is_valid() {
        return Err(anyhow!("the shared logins have an invalid name, address or key").into());
    }
    let Logins { user, hosts } = logins;
    let logins = hosts.into_iter().map(|host| Login {
        short_name: host.name.split('.').next().unwrap_or_default().to_owned(),
        host: host.name,
        address: host.address,
        port: host.port,
        host_key: host.key,
    });
    ssh_files::save(context, &user, &identity, &Vec::from_iter(logins))
}
