//! The stage directory's side of replacing a key that hosts get through their seeds.
//!
//! A rotation is one file in `rotation/`, which holds the new key and the current [`Step`]. Every seed that is written
//! meanwhile follows it, so the hosts are done with a step once they have their current seeds.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use hive_access::key_list;
use hive_inventory::encryption::RECOVERY_KEYS;
use hive_inventory::seed::{SigningKey, fingerprint};
use hive_site::Stage;
use serde::{Deserialize, Serialize};

use crate::admin_key::AdminKey;
use crate::context_folder::{ContextFolder, write};
use crate::error::Result;
use crate::site_keys::authority::Authority;
use crate::site_keys::certificate::Certificate;
use crate::site_keys::signer::Signer;
use crate::site_keys::{host_certificate, recovery_keys, seed_key};
use crate::{host_key, ssh_files};

/// Below the stage directory.
pub const DIRECTORY: &str = "rotation";
pub(crate) const REVISION: &str = "key_revision";
const REVOKED_ADMIN_KEYS: &str = "revoked_admin_keys";
/// One line per replaced seed key: its signature of the next one.
pub(crate) const SEED_KEY_SUCCESSORS: &str = "seed_key_successors";
/// Ends the name of a certificate that the role `hive-certificate` issued.
const ISSUED: &str = "-server-cert.pem";

/// What is replaced.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Key {
    /// The CA.
    Ca,
    /// The key that signs seeds and upgrades.
    Seed,
    /// The admin's ssh key.
    Admin,
    /// The TLS, ssh and recovery keys of the host with this short name.
    Host(String),
}

/// The argument of `hive keys rotate`.
impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ca => "ca",
            Self::Seed => "seed",
            Self::Admin => "admin",
            Self::Host(name) => name,
        })
    }
}

/// The step that the hosts are being brought to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// Both keys are accepted, and the old one is used.
    Trust,
    /// Both are accepted, and the new one is used.
    Switch,
    /// Only the new one is accepted.
    Drop,
}

/// An unfinished rotation.
#[derive(Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rotation {
    /// What is replaced.
    pub key: Key,
    /// How far it has come.
    pub step: Step,
    /// The old certificate, public key or fingerprint.
    pub old: String,
    /// The new one.
    pub new: String,
    /// Whether the old CA has issued certificates for containers.
    pub has_issued: bool,
    /// The new CA, signed by the old one.
    pub(crate) cross_signed: String,
    /// The old and the new public ssh key of a host.
    ssh_host_keys: Vec<String>,
    /// The new key's files, by path below the stage directory.
    files: BTreeMap<PathBuf, Vec<u8>>,
}

fn read(path: &Path) -> Result<Option<String>> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => Ok(Some(
            text.with_context(|| format!("reading {}", path.display()))?,
        )),
    }
}

/// The number of rotations that have been started, and of changes to the operators.
pub fn revision(context: &ContextFolder) -> Result<u64> {
    let path = context.path(REVISION);
    let number = read(&path)?.map_or(Ok(0), |text| text.trim().parse());
    Ok(number.with_context(|| format!("reading {} as a number", path.display()))?)
}

pub(crate) fn set_revision(context: &ContextFolder, revision: u64) -> Result<()> {
    write(
        &context.path(REVISION),
        0o644,
        format!("{revision}\n").as_bytes(),
    )
}

pub(crate) fn revoked_admin_keys(context: &ContextFolder) -> Result<Vec<String>> {
    let text = read(&context.path(REVOKED_ADMIN_KEYS))?.unwrap_or_default();
    Ok(text.split_whitespace().map(str::to_owned).collect())
}

pub(crate) fn seed_key_successors(context: &ContextFolder) -> Result<Vec<String>> {
    // The switch to a new key may have been interrupted between its files.
    let switched = Rotation::load(context, &Key::Seed)?.filter(|next| next.step > Step::Trust);
    let text = match (switched.as_ref()).and_then(|next| next.new_file(SEED_KEY_SUCCESSORS)) {
        Some(text) => String::from_utf8_lossy(text).into_owned(),
        None => read(&context.path(SEED_KEY_SUCCESSORS))?.unwrap_or_default(),
    };
    Ok(text.split_whitespace().map(str::to_owned).collect())
}

/// The base64 part of an OpenSSH public key.
pub fn key_data(line: &str) -> Option<&str> {
    let is_base64 = |data: &&str| {
        data.chars()
            .all(|c| c.is_ascii_alphanumeric() || "+/=".contains(c))
    };
    line.split_whitespace().nth(1).filter(is_base64)
}

/// The names of the certificates that `hive-certificate` has issued.
pub fn issued(context: &ContextFolder) -> Vec<(String, PathBuf)> {
    let entries = fs::read_dir(context.path("ca"))
        .into_iter()
        .flatten()
        .flatten();
    let mut all: Vec<_> = entries
        .filter_map(|entry| {
            Some((
                entry.file_name().to_str()?.strip_suffix(ISSUED)?.to_owned(),
                entry.path(),
            ))
        })
        .collect();
    all.sort();
    all
}

impl Rotation {
    fn path(context: &ContextFolder, key: &Key) -> PathBuf {
        let prefix = if matches!(key, Key::Host(_)) {
            "host-"
        } else {
            ""
        };
        context.path(DIRECTORY).join(format!("{prefix}{key}.json"))
    }

    /// The unfinished rotation of a key.
    pub fn load(context: &ContextFolder, key: &Key) -> Result<Option<Self>> {
        let path = Self::path(context, key);
        let rotation = read(&path)?
            .map(|text| serde_json::from_str(&text))
            .transpose();
        let rotation = rotation.map_err(|error| anyhow!(hive_site::redact::json_error(&error)));
        Ok(rotation.with_context(|| format!("reading {}", path.display()))?)
    }

    /// Generates the new key.
    pub fn start(context: &ContextFolder, stage: &Stage, key: Key) -> Result<Self> {
        let revision = revision(context)? + 1;
        let mut rotation = Self {
            key: key.clone(),
            step: Step::Trust,
            old: String::new(),
            new: String::new(),
            has_issued: false,
            cross_signed: String::new(),
            ssh_host_keys: Vec::new(),
            files: BTreeMap::new(),
        };
        let mut add =
            |path: &Path, content: &[u8]| rotation.files.insert(path.to_owned(), content.to_vec());
        let line = |text: &str| format!("{text}\n").into_bytes();
        match key {
            Key::Ca => {
                let old = Authority::find_or_make(context, &stage.site)?;
                let [key, certificate, cross_signed] = old.successor(&stage.site, revision)?;
                add("ca/cakey.pem".as_ref(), key.as_bytes());
                add("ca/cacert.pem".as_ref(), certificate.as_bytes());
                (rotation.old, rotation.new) = (old.certificate.pem, certificate);
                rotation.cross_signed = cross_signed;
                rotation.has_issued = !issued(context).is_empty();
            }
            Key::Seed => {
                let (key, document) = SigningKey::generate()?;
                rotation.new = key.verifying_key().to_text();
                add("seed-key.pk8".as_ref(), &document);
                add("seed-key.pub".as_ref(), &line(&rotation.new));
                rotation.old = seed_key::public(context)?
                    .map(|key| key.to_text())
                    .unwrap_or_default();
                if context.path("seed-key.pk8").exists() {
                    let old = seed_key::find_or_make(context)?;
                    let mut successors = seed_key_successors(context)?;
                    successors.push(key_list::successor(&old, &key.verifying_key()));
                    add(SEED_KEY_SUCCESSORS.as_ref(), &line(&successors.join("\n")));
                } else {
                    // Without the old key no seed can be signed until the switch.
                    rotation.step = Step::Switch;
                }
            }
            Key::Admin => {
                let old = AdminKey::find(context)?.context("the stage has no admin key")?;
                let new = host_key::generate(&format!("{}@{}", stage.settings.admin, stage.site))?;
                // The name stays, even if it is `id_rsa`, because ssh configurations refer to it.
                let name = Path::new(old.file.file_name().unwrap_or_default());
                add(name, new.private.as_bytes());
                add(&name.with_extension("pub"), &line(&new.public));
                (rotation.old, rotation.new) = (old.public, new.public);
            }
            Key::Host(name) => {
                let host = stage
                    .host(&name)
                    .with_context(|| format!("the stage has no host {name}"))?;
                let directory = Path::new("hosts").join(&name);
                let ((signer, key), ssh) = (Signer::generate()?, host_key::generate(&host.name)?);
                add(&directory.join("key.pem"), key.as_bytes());
                add(
                    &directory.join("server-key.pem"),
                    Signer::generate()?.1.as_bytes(),
                );
                add(
                    &directory.join("ssh_host_ed25519_key"),
                    ssh.private.as_bytes(),
                );
                add(
                    &directory.join("ssh_host_ed25519_key.pub"),
                    &line(&ssh.public),
                );
                add(
                    &directory.join(crate::rotated_host_key::REVISION),
                    &line(&revision.to_string()),
                );
                let recovery = recovery_keys::find(context, &name)?;
                if !recovery.is_empty() {
                    let text = recovery_keys::with_new_key(&recovery)?;
                    add(&directory.join(RECOVERY_KEYS), text.as_bytes());
                }
                rotation.old = host_certificate::key_fingerprint(context, &name)?;
                rotation.new = fingerprint(&signer.public());
                rotation.ssh_host_keys = vec![
                    host_key::of_host(context, &name, &host.name)?.public,
                    ssh.public,
                ];
            }
        }
        set_revision(context, revision)?;
        rotation.enter(context, stage, rotation.step)?;
        Ok(rotation)
    }

    /// Records a step, then brings the stage directory to it. Entering the same step again completes it.
    pub fn enter(&mut self, context: &ContextFolder, stage: &Stage, step: Step) -> Result<()> {
        let _lock = context.lock()?;
        self.step = step;
        write(
            &Self::path(context, &self.key),
            0o600,
            &serde_json::to_vec(self)?,
        )?;
        if let Key::Host(name) = &self.key
            && let Some(host) = stage.host(name)
        {
            let keys = self
                .ssh_host_keys
                .iter()
                .skip(usize::from(step == Step::Drop));
            ssh_files::set_host_keys(context, &host.name, name, &Vec::from_iter(keys.cloned()))?;
        }
        if step == Step::Switch {
            for (path, content) in &self.files {
                let is_public =
                    path.ends_with("cacert.pem") || path.extension() == Some("pub".as_ref());
                write(
                    &context.path(path),
                    if is_public { 0o644 } else { 0o600 },
                    content,
                )?;
            }
        }
        match (&self.key, step) {
            (Key::Ca, Step::Switch) => self.discard_issued(context),
            (Key::Admin, Step::Drop) => {
                let mut revoked = revoked_admin_keys(context)?;
                revoked.extend(key_data(&self.old).map(str::to_owned));
                revoked.dedup();
                write(
                    &context.path(REVOKED_ADMIN_KEYS),
                    0o644,
                    (revoked.join("\n") + "\n").as_bytes(),
                )
            }
            _ => Ok(()),
        }
    }

    /// Makes the next image build issue the old CA's certificates again.
    fn discard_issued(&self, context: &ContextFolder) -> Result<()> {
        let authority = Certificate::from_pem(&self.new)?;
        for (_, path) in issued(context) {
            let certificate = Certificate::from_pem(&read(&path)?.unwrap_or_default());
            if !certificate.is_ok_and(|certificate| certificate.is_signed_by(&authority)) {
                fs::rename(&path, path.with_extension("pem.old"))?;
            }
        }
        Ok(())
    }

    /// The content that the rotation gives to a file of the stage directory.
    pub(crate) fn new_file(&self, name: &str) -> Option<&[u8]> {
        self.files.get(Path::new(name)).map(Vec::as_slice)
    }

    /// The new private key of the admin.
    pub fn admin_key(&self) -> Option<&[u8]> {
        let private = self
            .files
            .iter()
            .find(|(path, _)| path.extension().is_none());
        private
            .filter(|_| self.key == Key::Admin)
            .map(|(_, key)| &key[..])
    }

    /// Ends the rotation.
    pub fn finish(self, context: &ContextFolder) -> Result<()> {
        Ok(fs::remove_file(Self::path(context, &self.key))?)
    }
}
