//! Keeps a stage directory and its committed copy, `operators/STAGE.json`, in step.
//!
//! Each file has a version, which a local change raises, and the higher version wins. An old commit or a discarded
//! update therefore cannot bring back old keys. A deleted file keeps its entry, without content. Only a file with
//! the stage's signature is imported, or an unsigned one until the directory has seen a signature.

mod files;
mod logins;
mod signature;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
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
use crate::roster::{self, Roster};
use crate::site_keys::seed_key;
use crate::{rotation, ssh_files};
use signature::{Origin, Signature};

const VERSION: u32 = 1;
/// In the stage directory: its [`Base`].
const BASE: &str = "shared.json";
/// In the stage directory: files that the committed copy has replaced.
const REPLACED: &str = "replaced";

/// A version of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    version: u64,
    /// Text if public, base64 if private, and a digest in a [`Base`]. `None` once it is deleted.
    content: Option<String>,
}

impl Entry {
    /// A file that has never existed.
    const ABSENT: Self = Self {
        version: 0,
        content: None,
    };
}

type Entries = BTreeMap<String, Entry>;

/// The committed file.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Document {
    version: u32,
    public: Entries,
    /// Base64 of an age file, which holds [`Entries`].
    private: String,
    /// Release 0.3.0 neither reads nor writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    signature: Option<Signature>,
}

impl Document {
    /// The content of a public file.
    fn text(&self, name: &str) -> Option<&str> {
        self.public.get(name)?.content.as_deref()
    }

    fn decrypt(&self, key: &PersonalKey) -> Result<(Entries, Vec<u8>)> {
        let plaintext = key.decrypt(&STANDARD.decode(&self.private).unwrap_or_default())?;
        let mut entries = serde_json::from_slice::<Entries>(&plaintext)
            .map_err(|_| anyhow!("the decrypted keys do not parse"))?;
        entries.retain(|name, _| !files::is_public(name));
        Ok((entries, plaintext))
    }
}

/// What the stage directory had when it was last in step.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Base {
    files: Entries,
    /// The digest of the ciphertext that was last read or written, so that it is decrypted only when it changes.
    ciphertext: String,
    /// The digest of its plaintext.
    plaintext: String,
    /// Whether a signed file has been read or written.
    #[serde(default)]
    is_signed: bool,
    /// The files that came from an unsigned file. The first signed one replaces them, whatever their versions.
    #[serde(default)]
    unverified: BTreeSet<String>,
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

/// The committed file, as far as it may be imported.
enum Trusted {
    Missing,
    /// It is of an earlier commit, and is ignored.
    Outdated,
    Current(Document),
}

fn number(text: &[u8]) -> u64 {
    String::from_utf8_lossy(text).trim().parse().unwrap_or(0)
}

fn load<T: DeserializeOwned>(path: &Path) -> anyhow::Result<Option<T>> {
    let reading = || format!("reading {}", path.display());
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => {
            let text = text.with_context(reading)?;
            let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text);
            serde_json::from_slice(text).with_context(reading)
        }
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

    /// The committed file, unless it is from before what the stage directory trusts.
    fn trusted_document(&self, base: &Base, key: Option<&PersonalKey>) -> Result<Trusted> {
        let Some(document) = self.document()? else {
            return Ok(Trusted::Missing);
        };
        let file = self.file.display();
        match document.origin(self.context, self.stage, &self.file)? {
            Origin::Outdated => Ok(Trusted::Outdated),
            Origin::Unsigned if base.is_signed => {
                // It may not be encrypted to an administrator who joined later.
                let private = key.and_then(|key| document.decrypt(key).ok());
                let private = private.map(|(entries, _)| entries).unwrap_or_default();
                let is_new = |(name, entry): (&String, &Entry)| {
                    let known = base.files.get(name);
                    known.is_none_or(|known| entry.version > known.version)
                };
                if !document.public.iter().chain(&private).any(is_new) {
                    return Ok(Trusted::Outdated);
                }
                let error = anyhow!("{file} has changes that are not signed");
                Err(CommandError::from(error).hint(signature::RESTORE).hint(
                    "if hive 0.3.0 wrote it, that administrator has to upgrade hive, run `hive operators sync` and commit",
                ))
            }
            _ => {
                if let Some(name) = logins::invalid_file(&document) {
                    let error = anyhow!("{file} has an invalid {name}");
                    return Err(CommandError::from(error).hint(signature::RESTORE));
                }
                Ok(Trusted::Current(document))
            }
        }
    }

    /// Whether the file is signed, and not from before the stage directory's key revision.
    pub fn may_be_newer(&self) -> Result<bool> {
        let signed = self.document()?.filter(|file| file.signature.is_some());
        let Some(document) = signed else {
            return Ok(false);
        };
        let text = document.text(rotation::REVISION).unwrap_or_default();
        Ok(number(text.as_bytes()) >= rotation::revision(self.context)?)
    }

    /// Imports what `key` can read, and generates `ssh_config`. With the private keys, it also exports new local
    /// changes, and with `exports_all` everything else that the committed copy lacks.
    pub fn sync(&self, key: Option<&PersonalKey>, exports_all: bool) -> Result<Synced> {
        let context = &self.context.clone().made()?;
        let lock = File::create(context.path("shared.lock"))?;
        lock.lock()?;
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
        let decrypting = key.filter(|key| is_admin && key.can_decrypt());
        let document = match self.trusted_document(&stored, decrypting)? {
            Trusted::Missing => None,
            Trusted::Outdated => {
                synced.has_keys &=
                    seed_key::public(context).is_ok() && seed_key::private(context)?.is_some();
                None
            }
            Trusted::Current(document) => Some(document),
        };
        let (mut committed, mut is_decrypted) = (Entries::new(), false);
        if let Some(document) = &document {
            committed.clone_from(&document.public);
            committed.retain(|name, _| files::is_public(name));
            let ciphertext = sha256_hex(document.private.as_bytes());
            match decrypting {
                _ if ciphertext == base.ciphertext => {}
                None => synced.has_keys = false,
                Some(key) => {
                    let (private, plaintext) = document.decrypt(key)?;
                    committed.extend(private);
                    (base.ciphertext, base.plaintext) = (ciphertext, sha256_hex(&plaintext));
                    is_decrypted = true;
                }
            }
        }
        committed.retain(|name, _| files::is_shared(name));
        let mut has_news = false;
        if synced.has_keys {
            logins::capture(context, self.stage)?;
            has_news = note_changes(&mut base.files, &files::read(context)?);
        }
        let rosters = [Roster::load(context)?, committed_roster(&committed)];
        let mut rosters = Vec::from_iter(rosters.into_iter().flatten());
        let is_signed = document
            .as_ref()
            .is_some_and(|file| file.signature.is_some());
        if is_signed {
            base.is_signed = true;
            for name in std::mem::take(&mut base.unverified) {
                let is_unchanged = base.files.get(&name) == stored.files.get(&name);
                if is_unchanged && (is_decrypted || files::is_public(&name)) {
                    if name == roster::FILE {
                        rosters.clear();
                    }
                    base.files.remove(&name);
                    committed.entry(name).or_insert(Entry::ABSENT);
                }
            }
        }
        for (name, entry) in committed {
            let before = stored
                .files
                .get(&name)
                .filter(|_| base.files.contains_key(&name));
            if self.import(&mut base.files, before, &name, entry)? {
                base.unverified.extend((!is_signed).then(|| name.clone()));
                synced.imported.push(name);
            }
        }
        if is_decrypted {
            has_news |= Roster::merge(context, self.stage, &rosters)?;
        }
        let personal = key.map(|key| logins::identity(context, key)).transpose()?;
        let shared = AdminKey::find(context).ok().flatten().map(|key| key.file);
        // The personal key still logs in after another administrator has replaced the shared one.
        let (identity, fallback) = match synced.has_keys {
            true => (shared, personal),
            false => (personal, None),
        };
        // Without any identity, an outdated `ssh_config` would later be shared as a change of the hosts' keys.
        let has_config = ssh_files::config_file(context).exists();
        if let Some(identity) = identity.or_else(|| has_config.then(|| context.path("id_ed25519")))
        {
            let has_imported = !synced.imported.is_empty();
            logins::generate(context, self.stage, identity, fallback, has_imported)?;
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
        let (mut version, digest) = (entry.version, content.as_deref().map(sha256_hex));
        let local = base.get(name).cloned();
        if let Some(local) = &local {
            // The key revision only rises, also if the branch with the lower one changed it more often.
            let order = match name == rotation::REVISION {
                true => rotation::revision(self.context)?
                    .cmp(&number(content.as_deref().unwrap_or_default())),
                false => Ordering::Equal,
            };
            if order.then(local.version.cmp(&version)).is_gt() {
                return Ok(false);
            }
            version = version.max(local.version);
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
        if let Some(old) = old {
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
        let private = match old
            .as_ref()
            .filter(|_| sha256_hex(&plaintext) == base.plaintext)
        {
            Some(old) => old.private.clone(),
            None => STANDARD.encode(personal_key::encrypt(&roster.admin_keys(), &plaintext)?),
        };
        (base.ciphertext, base.plaintext) =
            (sha256_hex(private.as_bytes()), sha256_hex(&plaintext));
        let mut document = Document {
            version: VERSION,
            public,
            private,
            signature: None,
        };
        document.sign(self.context, self.stage)?;
        if document.signature.is_some() {
            (base.is_signed, base.unverified) = (true, BTreeSet::new());
        }
        if old.as_ref() == Some(&document) {
            return Ok(false);
        }
        write(
            &self.file,
            0o644,
            (serde_json::to_string_pretty(&document)? + "\n").as_bytes(),
        )?;
        Ok(true)
    }
}

fn committed_roster(committed: &Entries) -> Option<Roster> {
    let text = STANDARD.decode(committed.get(roster::FILE)?.content.as_ref()?);
    serde_json::from_slice(&text.ok()?).ok()
}

/// Raises the version of each file that differs from `base`. Returns whether there is one.
fn note_changes(base: &mut Entries, local: &BTreeMap<String, Vec<u8>>) -> bool {
    for name in local.keys() {
        base.entry(name.clone()).or_insert(Entry::ABSENT);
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
