//! What `hive keys list` shows. It contacts no host.

use std::path::PathBuf;

use hive_inventory::encryption::RECOVERY_KEYS;
use hive_inventory::wireguard::KEY_FILE;
use hive_seeds::rotation::{self, Key, Rotation};
use serde::Serialize;

use super::swarm::{DRBD_SECRET, JOIN_TOKENS};
use crate::admin_key::AdminKey;
use crate::error::Result;
use crate::site::phase_context::Context;
use crate::site::vault::NEXT_KEY;
use crate::site_keys;

/// A key.
#[derive(Serialize)]
pub struct Entry {
    /// The argument of `hive keys rotate`, or `-` if there is none.
    pub name: String,
    /// What it protects.
    pub purpose: &'static str,
    /// Where it is stored.
    pub location: String,
    /// Of its certificate, in Unix time.
    pub expires: Option<i64>,
    /// Whether a rotation is unfinished.
    pub is_rotating: bool,
}

/// The keys in the stage directory, and those in the swarm.
pub fn list(context: &Context<'_>) -> Result<Vec<Entry>> {
    let private = &context.private;
    let mut entries = Vec::new();
    let mut add =
        |name: &str, purpose, path: PathBuf, certificate: Option<PathBuf>, is_rotating| {
            if path.exists() {
                let location = path.strip_prefix(&context.folder.root).unwrap_or(&path);
                entries.push(Entry {
                    name: name.to_owned(),
                    purpose,
                    location: location.display().to_string(),
                    expires: certificate.and_then(|file| site_keys::expiry(&file)),
                    is_rotating,
                });
            }
        };
    let is_rotating = |key| Rotation::load(private, &key).map(|rotation| rotation.is_some());
    let file = |name: &str| private.path(name);
    add(
        "ca",
        "Signs certificates",
        file("ca/cakey.pem"),
        Some(file("ca/cacert.pem")),
        is_rotating(Key::Ca)?,
    );
    add(
        "seed",
        "Signs seeds and upgrades",
        file("seed-key.pk8"),
        None,
        is_rotating(Key::Seed)?,
    );
    if let Ok(Some(admin)) = AdminKey::find(private) {
        add(
            "admin",
            "Logs in to all hosts",
            admin.file,
            None,
            is_rotating(Key::Admin)?,
        );
    }
    for host in context.stage.hosts() {
        let (name, directory) = (host.short_name(), private.host(host.short_name()));
        let (file, is_rotating) = (
            |name| directory.join(name),
            is_rotating(Key::Host(name.to_owned()))?,
        );
        add(
            name,
            "TLS between hosts",
            file("key.pem"),
            Some(file("certificate.pem")),
            is_rotating,
        );
        add(
            name,
            "ssh host key",
            file("ssh_host_ed25519_key"),
            None,
            is_rotating,
        );
        add(
            name,
            "Opens the encrypted disks",
            file(RECOVERY_KEYS),
            None,
            is_rotating,
        );
        add("-", "WireGuard between hosts", file(KEY_FILE), None, false);
        if host.is_repository() {
            add(
                name,
                "Registry and log receiver",
                file("server-key.pem"),
                Some(file("server-certificate.pem")),
                is_rotating,
            );
        }
    }
    add(
        "secrets",
        "Encrypts generated secrets",
        file("secrets.key"),
        None,
        file(NEXT_KEY).exists(),
    );
    for (name, certificate) in rotation::issued(private) {
        add(
            "-",
            "TLS in a container image",
            file(&format!("ca/{name}-key.pem")),
            Some(certificate),
            false,
        );
    }
    add(
        "-",
        "Registry login",
        file("registry_password"),
        None,
        false,
    );
    add("-", "Zabbix login", file("zabbix_password"), None, false);
    for (name, purpose, pending) in [
        ("drbd", "Authenticates replicas", DRBD_SECRET),
        ("join-tokens", "Admit nodes to the swarm", JOIN_TOKENS),
    ] {
        entries.push(Entry {
            name: name.to_owned(),
            purpose,
            location: "swarm managers".into(),
            expires: None,
            is_rotating: file(pending).exists(),
        });
    }
    Ok(entries)
}
