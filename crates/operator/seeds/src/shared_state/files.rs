//! Which files of a stage directory are shared, and which of those are public.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path};

use anyhow::Context as _;
use hive_context::output;

use crate::context_folder::ContextFolder;
use crate::error::Result;

const MAX_BYTES: u64 = 1 << 20;
/// Top-level entries that can be built again or describe this machine. Everything else is shared, because roles and
/// lookups keep passwords and certificates here under names of their own.
const LOCAL: [&str; 23] = [
    "ansible",
    "bundle",
    "clock.json",
    "collections",
    "confirmed-numbers.json",
    "identity.pub",
    "images",
    "isolated",
    "known_hosts",
    "known_hosts.before",
    "known_hosts.hive",
    "payload",
    "pending.json",
    "phase-inputs.json",
    "reboot.json",
    "replaced",
    "restricted",
    "roles",
    "run",
    "seeds",
    "shared.json",
    "single-node.json",
    "venv",
];
/// File names, at any depth.
const LOCAL_NAMES: [&str; 2] = ["seed.sha256", "pending_ssh_config"];
const PUBLIC: [&str; 14] = [
    "ca/cacert.pem",
    "cloud.json",
    "id_ed25519.pub",
    "id_rsa.pub",
    "jump_host",
    "key_revision",
    "logins.json",
    "log_relay_supported",
    "revoked_admin_keys",
    "seed-key.pub",
    "seed_key_successors",
    "subnets.json",
    "swarm.json",
    "tls_logging_supported",
];
/// hive never deletes these, so one that is missing is restored rather than deleted for everybody.
const ESSENTIAL: [&str; 13] = [
    "cacert.pem",
    "cakey.pem",
    "id_ed25519",
    "id_rsa",
    "key.pem",
    "key_revision",
    "operators.json",
    "recovery-keys",
    "secrets.key",
    "seed-key.pk8",
    "seed-key.pub",
    "ssh_host_ed25519_key",
    "wireguard-key",
];

fn file_name(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

/// Also refuses names that lead out of the directory.
pub(super) fn is_shared(name: &str) -> bool {
    let is_plain = |part| matches!(part, Component::Normal(part) if !part.as_encoded_bytes().starts_with(b"."));
    let pid = name
        .strip_suffix(".new")
        .and_then(|stem| stem.rsplit_once('.'));
    let top = name.split('/').next().unwrap_or(name);
    !top.is_empty()
        && Path::new(name).components().all(is_plain)
        && !LOCAL.contains(&top)
        && !LOCAL_NAMES.contains(&file_name(name))
        && !top.starts_with("ssh_config")
        && !name.ends_with(".lock")
        && pid.is_none_or(|(_, pid)| pid.parse::<u32>().is_err())
}

pub(super) fn is_public(name: &str) -> bool {
    PUBLIC.contains(&name)
        || name.starts_with("hosts/")
            && ["public_address", "ssh_host_keys"].contains(&file_name(name))
}

pub(super) fn is_essential(name: &str) -> bool {
    ESSENTIAL.contains(&file_name(name))
}

/// The shared files by name.
pub(super) fn read(context: &ContextFolder) -> Result<BTreeMap<String, Vec<u8>>> {
    let (mut files, mut directories) = (BTreeMap::new(), vec![String::new()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(context.path(&directory))? {
            let entry = entry?;
            let (name, path) = (
                format!("{directory}{}", entry.file_name().display()),
                entry.path(),
            );
            if !is_shared(&name) {
                continue;
            } else if entry.file_type()?.is_dir() {
                directories.push(name + "/");
            } else if path.is_file() && path.metadata()?.len() > MAX_BYTES {
                output::warn(&format!(
                    "{} is larger than 1 MiB and is not shared",
                    path.display()
                ));
            } else if path.is_file() {
                files.insert(
                    name,
                    fs::read(&path).with_context(|| format!("reading {}", path.display()))?,
                );
            }
        }
    }
    Ok(files)
}
