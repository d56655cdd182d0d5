//! Keeps a stage directory and its committed copy, `operators/STAGE.json`, in step.
//!
//! Each file has a version, which a local change raises, and the higher version wins. An old commit or a discarded
//! update therefore cannot bring back old keys. A deleted file keeps its entry, without content.

mod files;
mod logins;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_access::operators::Role;
use hive_builder::cache::sha256_hex;
use hive_context::output;
use hive_site::Stage;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::admin_key::AdminKey;
use crate::context_folder::{ContextFolder, write};
use crate::error::{CommandError, Result};
use crate::personal_key::{self, PersonalKey};
use crate::roster::Roster;
use crate::ssh_files;

const VERSION: u32 = 1;
/// In the stage directory: its [`Base`].
const BASE: &str = "shared.json";
/// In the stage directory: private files that the committed copy has replaced.
const REPLACED: &str = "replaced";

/// A version of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    version: u64,
    /// Text if public, base64 if private, and a digest in a [`Base`]. `None` once it is deleted.
    content: Option<String>,
}

type Entries = BTreeMap<String, Entry>;

/// The committed file.
#[derive(Serialize, Deserialize)]
struct Document {
    version: u32,
    public: Entries,
    /// Base64 of an age file, which holds [`Entries`].
    private: String,
}

/// What the stage directory had when it was last in step.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Base {
    files: Entries,
    /// The digest of the ciphertext that was last read or written, so that it is decrypted only when it changes.
    ciphertext: String,
    /// The digest of its plaintext.
    plaintext: String,
}

/// The committed file of a stage.
pub fn path(root: &Path, stage: impl std::fmt::Display) -> PathBuf {
    root.join("operators").join(format!("{stage}.json"))
}

/// A stage directory and its committed copy.
pub struct SharedState<'a> {
    /// The stage directory.
    pub context: &'a ContextFolder,
    /// The stage.
    pub stage: &'a Stage,
    /// See [`path`].
    pub file: PathBuf,
}

/// What [`SharedState::sync`] did.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Synced {
    /// Whether the stage directory has the current private keys, or the stage has none yet.
    pub has_keys: bool,
    /// The names of the files that were taken from the committed copy.
    pub imported: Vec<String>,
    /// Whether the committed copy was written.
    pub exported: bool,
}

fn load<T: DeserializeOwned>(path: &Path) -> anyhow::Result<Option<T>> {
    let reading = || format!("reading {}", path.display());
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => serde_json::from_slice(&text.with_context(reading)?).with_context(reading),
    }
}

impl SharedState<'_> {
    fn document(&self) -> Result<Option<Document>> {
        let document = load::<Document>(&self.file).map_err(|error| {
            CommandError::from(error).hint("after a merge conflict, take either side whole; `hive operators sync` adds this machine's changes again")
        })?;
        match document {
            Some(Document { version, .. }) if version != VERSION => {
                let error = anyhow!("{} has version {version}", self.file.display());
                Err(CommandError::from(error).hint("use the release of hive that wrote it"))
            }
            document => Ok(document),
        }
    }

    /// Imports what `key` can read, and generates `ssh_config`. With the private keys, it also exports new local
    /// changes, and with `exports_all` everything else that the committed copy lacks.
    pub fn sync(&self, key: Option<&PersonalKey>, exports_all: bool) -> Result<Synced> {
        let context = &self.context.clone().made()?;
        let lock = File::create(context.path("shared.lock"))?;
        lock.lock()?;
        let document = self.document()?;
        let stored: Base = load(&context.path(BASE))?.unwrap_or_default();
        let mut base = stored.clone();
        let is_lost = |name: &String, entry: &Entry| {
            entry.content.is_some() && files::is_essential(name) && !context.path(name).exists()
        };
        if base
            .files
            .extract_if(.., |name, entry| is_lost(name, entry))
            .count()
            > 0
        {
            base.ciphertext.clear();
        }
        let is_admin = key.is_none_or(|key| key.operator.role == Role::Admin);
        let mut synced = Synced {
            has_keys: is_admin,
            ..Synced::default()
        };
        let mut committed = Entries::new();
        if let Some(document) = &document {
            committed.extend(
                document
                    .public
                    .clone()
                    .into_iter()
                    .filter(|(name, _)| files::is_public(name)),
            );
            let ciphertext = sha256_hex(document.private.as_bytes());
            match key.filter(|key| is_admin && key.can_decrypt()) {
                _ if ciphertext == base.ciphertext => {}
                None => synced.has_keys = false,
                Some(key) => {
                    let plaintext =
                        key.decrypt(&STANDARD.decode(&document.private).unwrap_or_default())?;
                    let private = serde_json::from_slice::<Entries>(&plaintext)
                        .map_err(|_| anyhow!("the decrypted keys do not parse"))?;
                    committed.extend(
                        private
                            .into_iter()
                            .filter(|(name, _)| !files::is_public(name)),
                    );
                    (base.ciphertext, base.plaintext) = (ciphertext, sha256_hex(&plaintext));
                }
            }
        }
        let mut has_news = false;
        if synced.has_keys {
            logins::capture(context, self.stage)?;
            has_news = note_changes(&mut base.files, &files::read(context)?);
        }
        for (name, entry) in committed
            .into_iter()
            .filter(|(name, _)| files::is_shared(name))
        {
            let before = stored
                .files
                .get(&name)
                .filter(|_| base.files.contains_key(&name));
            if self.import(&mut base.files, before, &name, entry)? {
                synced.imported.push(name);
            }
        }
        let identity = match key {
            _ if synced.has_keys => AdminKey::find(context).ok().flatten().map(|key| key.file),
            key => key.map(|key| logins::identity(context, key)).transpose()?,
        };
        if let Some(identity) = identity {
            logins::generate(context, self.stage, identity, !synced.imported.is_empty())?;
        }
        ssh_files::set_restricted(context, !is_admin)?;
        if synced.has_keys && (has_news || exports_all) {
            let Some(roster) = Roster::load(context)?.filter(|roster| !roster.is_empty()) else {
                return Ok(synced);
            };
            synced.exported = self.export(&mut base, document, &roster)?;
        }
        if base != stored {
            write(&context.path(BASE), 0o600, &serde_json::to_vec(&base)?)?;
        }
        Ok(synced)
    }

    /// Takes a committed file unless the local one is newer. `before` is the local entry without new changes.
    fn import(
        &self,
        base: &mut Entries,
        before: Option<&Entry>,
        name: &str,
        entry: Entry,
    ) -> Result<bool> {
        let is_public = files::is_public(name);
        let content = match entry.content {
            Some(text) if !is_public => Some(
                STANDARD
                    .decode(text)
                    .map_err(|_| anyhow!("the shared file {name} is damaged"))?,
            ),
            text => text.map(String::into_bytes),
        };
        let (version, digest) = (entry.version, content.as_deref().map(sha256_hex));
        let local = base.get(name).cloned();
        if local.as_ref().is_some_and(|local| local.version > version) {
            return Ok(false);
        }
        base.insert(
            name.to_owned(),
            Entry {
                version,
                content: digest,
            },
        );
        let path = self.context.path(name);
        let old = fs::read(&path).ok();
        if old == content {
            return Ok(false);
        }
        if let Some(old) = old.filter(|_| !is_public) {
            let copy = self
                .context
                .path(REPLACED)
                .join(format!("{name}.{:.12}", sha256_hex(&old)));
            write(&copy, 0o600, &old)?;
            if local.as_ref() != before || local.is_some_and(|local| local.version == version) {
                output::warn(&format!(
                    "{name} was changed both here and in {}, which wins; the local file is now {}",
                    self.file.display(),
                    copy.display()
                ));
            }
        }
        match content {
            Some(content) => write(&path, if is_public { 0o644 } else { 0o600 }, &content)?,
            None => fs::remove_file(&path)?,
        }
        Ok(true)
    }

    /// Returns whether the committed copy changed.
    fn export(&self, base: &mut Base, old: Option<Document>, roster: &Roster) -> Result<bool> {
        let local = files::read(self.context)?;
        // Another command may have changed a file meanwhile.
        note_changes(&mut base.files, &local);
        let (mut public, mut private) = (Entries::new(), Entries::new());
        for (name, &Entry { version, .. }) in &base.files {
            let (entries, content) = match (files::is_public(name), local.get(name)) {
                (true, bytes) => (
                    &mut public,
                    bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned()),
                ),
                (false, bytes) => (&mut private, bytes.map(|bytes| STANDARD.encode(bytes))),
            };
            entries.insert(name.clone(), Entry { version, content });
        }
        // The roster is among the private files, so a change of recipients changes the plaintext.
        let plaintext = serde_json::to_vec(&private)?;
        let private = match old.filter(|_| sha256_hex(&plaintext) == base.plaintext) {
            Some(old) if old.public == public => return Ok(false),
            Some(old) => old.private,
            None => STANDARD.encode(personal_key::encrypt(&roster.admin_keys(), &plaintext)?),
        };
        (base.ciphertext, base.plaintext) =
            (sha256_hex(private.as_bytes()), sha256_hex(&plaintext));
        let document = Document {
            version: VERSION,
            public,
            private,
        };
        write(
            &self.file,
            0o644,
            (serde_json::to_string_pretty(&document)? + "\n").as_bytes(),
        )?;
        Ok(true)
    }
}

/// Raises the version of each file that differs from `base`. Returns whether there is one.
fn note_changes(base: &mut Entries, local: &BTreeMap<String, Vec<u8>>) -> bool {
    for name in local.keys() {
        base.entry(name.clone()).or_insert(Entry {
            version: 0,
            content: None,
        });
    }
    let mut has_changes = false;
    for (name, entry) in base {
        let digest = local.get(name).map(|bytes| sha256_hex(bytes));
        if entry.content != digest {
            (entry.version, entry.content, has_changes) = (entry.version + 1, digest, true);
        }
    }
    has_changes
}
