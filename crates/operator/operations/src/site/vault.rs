//! Generated and operator-supplied secrets, encrypted in the site directory for version control. The key is
//! in the stage's private folder.
//!
//! A file is `hive secret 1`, and in base64 a nonce and the text, sealed with ChaCha20-Poly1305 and
//! bound to its name. From the same key follow the names of secrets in the swarm.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

use crate::context_folder::{ContextFolder, write};
use crate::error::{CommandError, Result};
use crate::site::random;

const KEY: &str = "secrets.key";
/// Exists during a rotation, when a file may be encrypted with either key.
pub const NEXT_KEY: &str = "secrets.key.new";
/// The replaced keys, one per line. They only decrypt the files of other branches and earlier commits.
const RETIRED_KEYS: &str = "secrets.key.retired";
/// The subdirectory of supplied values. No secret can have this name.
pub const SUPPLIED: &str = "_supplied";
/// The subdirectory of encrypted files.
pub const FILES: &str = "_files";
const HEAD: &str = "hive secret 1";

/// The generated secrets of a stage.
pub struct Vault {
    key: [u8; 32],
    next: Option<Box<Self>>,
    retired: Vec<Self>,
    folder: PathBuf,
    /// Held while something may be made, so that two commands make it once.
    _lock: Option<File>,
}

impl Vault {
    /// Opens it. Without `make` nothing is written: what is missing is made up for this run.
    ///
    /// # Errors
    /// The key is missing though there is something to read with it, or can't be read.
    pub fn open(private: &ContextFolder, folder: PathBuf, make: bool) -> Result<Self> {
        let lock = match make {
            true => Some(private.clone().made()?.lock()?),
            false => None,
        };
        let path = private.path(KEY);
        let key = match read_key(&path)? {
            Some(key) => key,
            None => {
                if let Some(kept) = any_file(&folder) {
                    return Err(lost(&path, &kept, &folder));
                }
                let mut key = [0; 32];
                random::fill(&mut key)?;
                if make {
                    hive_seeds::git::require_ignored(&private.path(""))?;
                    let text = format!("{}\n", STANDARD.encode(key));
                    write(&path, 0o600, text.as_bytes())?;
                }
                key
            }
        };
        let next = read_key(&private.path(NEXT_KEY))?.map(|key| Box::new(Self::with_key(key)));
        Ok(Self {
            key,
            next,
            retired: retired_keys(private)?
                .into_iter()
                .map(Self::with_key)
                .collect(),
            folder,
            _lock: lock,
        })
    }

    /// Whether the stage directory has the key.
    pub fn has_key(private: &ContextFolder) -> bool {
        private.path(KEY).exists()
    }

    fn with_key(key: [u8; 32]) -> Self {
        Self {
            key,
            next: None,
            retired: Vec::new(),
            folder: PathBuf::new(),
            _lock: None,
        }
    }

    /// Encrypts all secrets with a new key, and returns their number.
    ///
    /// # Errors
    /// A file cannot be decrypted, in which case nothing is changed, or cannot be written.
    pub fn rotate(private: &ContextFolder, folder: PathBuf) -> Result<usize> {
        let mut vault = Self::open(private, folder, true)?;
        let mut secrets = Vec::new();
        for kind in ["secret", "config", SUPPLIED, FILES] {
            let directory = vault.directory(kind);
            for name in stored_names(&directory)? {
                let value = vault.read(kind, &name)?;
                secrets.extend(
                    value.map(|value| (directory.join(&name), format!("{kind} {name}"), value)),
                );
            }
        }
        let next = match vault.next.take() {
            Some(next) => *next,
            None => {
                let mut key = [0; 32];
                random::fill(&mut key)?;
                let text = format!("{}\n", STANDARD.encode(key));
                write(&private.path(NEXT_KEY), 0o600, text.as_bytes())?;
                Self::with_key(key)
            }
        };
        for (path, bound, text) in &secrets {
            write(path, 0o644, next.sealed(text, bound)?.as_bytes())?;
        }
        let mut retired = retired_keys(private)?;
        retired.insert(vault.key);
        let lines = String::from_iter(retired.iter().map(|key| STANDARD.encode(key) + "\n"));
        write(&private.path(RETIRED_KEYS), 0o600, lines.as_bytes())?;
        fs::rename(private.path(NEXT_KEY), private.path(KEY))?;
        Ok(secrets.len())
    }

    /// The key of names in the swarm.
    pub fn name_key(&self) -> Vec<u8> {
        self.derived("names")
    }

    fn directory(&self, kind: &str) -> PathBuf {
        match kind {
            "secret" => self.folder.clone(),
            SUPPLIED | FILES => self.folder.join(kind),
            kind => self.folder.join(format!("{kind}s")),
        }
    }

    /// A stored value. `kind` is `secret` or `config` for a generated one, or else its subdirectory.
    pub fn read(&self, kind: &str, name: &str) -> Result<Option<Vec<u8>>> {
        let path = self.directory(kind).join(name);
        let bound = format!("{kind} {name}");
        match fs::read_to_string(&path) {
            Ok(text) if !text.is_empty() && !text.starts_with(HEAD) => {
                let error = anyhow!(
                    "{} was not written by hive: it does not begin with `{HEAD}`",
                    path.display()
                );
                Err(CommandError::from(error).hint(
                    "if it is your own file, move it or refer to it with `file:`; otherwise restore it from version control",
                ))
            }
            Ok(text) => {
                let opened = self.opened(&text, &bound).or_else(|error| {
                    let mut others = self.next.as_deref().into_iter().chain(&self.retired);
                    let opened = others.find_map(|other| other.opened(&text, &bound).ok());
                    opened.ok_or(error)
                });
                let opened = opened.with_context(|| format!("opening {}", path.display()));
                Ok(Some(opened.map_err(|error| {
                    CommandError::from(error).hint(format!(
                        "if it is from another branch, run `git pull`, or add its key as a line to {RETIRED_KEYS} in the stage's private directory"
                    )).hint(
                        "otherwise restore the file, and secrets.key in the stage's private directory; if \
                         the secret is lost, delete the file, and replace it with `hive secret rotate`, `set` or `edit`",
                    )
                })?))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => {
                let doing = format!("reading {}", path.display());
                Err(anyhow!(error).context(doing).into())
            }
        }
    }

    /// Stores or replaces a value.
    pub fn store(&self, kind: &str, name: &str, value: &[u8]) -> Result<()> {
        let sealed = self.sealed(value, &format!("{kind} {name}"))?;
        write(&self.directory(kind).join(name), 0o644, sealed.as_bytes())
    }

    fn derived(&self, purpose: &str) -> Vec<u8> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.key);
        hmac::sign(&key, purpose.as_bytes()).as_ref().to_vec()
    }

    fn cipher(&self) -> anyhow::Result<LessSafeKey> {
        let key = UnboundKey::new(&CHACHA20_POLY1305, &self.derived("encryption"));
        Ok(LessSafeKey::new(
            key.map_err(|_| anyhow!("the key has a wrong length"))?,
        ))
    }

    fn sealed(&self, text: &[u8], bound: &str) -> anyhow::Result<String> {
        let mut nonce = [0; NONCE_LEN];
        random::fill(&mut nonce)?;
        let mut bytes = text.to_vec();
        self.cipher()?
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(bound.as_bytes()),
                &mut bytes,
            )
            .map_err(|_| anyhow!("it can't be encrypted"))?;
        let whole = [nonce.as_slice(), &bytes].concat();
        Ok(format!("{HEAD}\n{}\n", STANDARD.encode(whole)))
    }

    fn opened(&self, text: &str, bound: &str) -> anyhow::Result<Vec<u8>> {
        let Some(body) = text.strip_prefix(HEAD) else {
            bail!("it does not begin with `{HEAD}`");
        };
        let whole = STANDARD.decode(body.trim()).context("it is damaged")?;
        let Some((nonce, bytes)) = whole.split_first_chunk::<NONCE_LEN>() else {
            bail!("it is too short");
        };
        let mut bytes = bytes.to_vec();
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let aad = Aad::from(bound.as_bytes());
        let opened = self
            .cipher()?
            .open_in_place(nonce, aad, &mut bytes)
            .map(|text| text.to_vec());
        opened.map_err(|_| {
            anyhow!("it was encrypted with another key or under another name, or is damaged")
        })
    }
}

/// The sorted names of the encrypted files in a directory of the store.
pub fn stored_names(directory: &Path) -> Result<Vec<String>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.with_context(|| format!("listing {}", directory.display()))?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry?;
        let (path, name) = (
            entry.path(),
            entry.file_name().to_string_lossy().into_owned(),
        );
        // The operator's own files are here too, and temporary ones after a crash.
        let pid = name
            .strip_suffix(".new")
            .and_then(|stem| stem.rsplit_once('.'));
        let is_temporary = pid.is_some_and(|(_, pid)| pid.parse::<u32>().is_ok());
        if !is_temporary && is_sealed(&path)? {
            names.push(name);
        }
    }
    names.sort();
    Ok(names)
}

fn is_sealed(path: &Path) -> std::io::Result<bool> {
    let mut start = Vec::new();
    if path.is_file() {
        File::open(path)?
            .take(HEAD.len() as u64)
            .read_to_end(&mut start)?;
    }
    Ok(start == HEAD.as_bytes())
}

fn lost(key: &Path, kept: &Path, store: &Path) -> CommandError {
    let error = anyhow!(
        "the key of the generated secrets is missing: {}; {} and the other secrets cannot be decrypted",
        key.display(),
        kept.display()
    );
    let stage = store.file_name().unwrap_or_default().display();
    CommandError::from(error).hint(format!(
        "{}, or restore the key from a backup; if it is permanently lost, delete these files, \
         replace the values with `hive secret rotate`, `set` and `edit`, then update everything that used the old ones",
        hive_seeds::first_keys::advice(stage)
    ))
}

fn read_key(path: &Path) -> Result<Option<[u8; 32]>> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        other => other.with_context(|| format!("reading {}", path.display()))?,
    };
    parse_key(&text, path.display()).map(Some)
}

fn parse_key(text: &str, place: impl std::fmt::Display) -> Result<[u8; 32]> {
    let bytes = STANDARD.decode(text.trim()).unwrap_or_default();
    let invalid = |_| anyhow!("{place} is not a valid key: expected 32 bytes in base64");
    Ok(<[u8; 32]>::try_from(bytes).map_err(invalid)?)
}

/// Includes the keys that another administrator's rotation replaced, since release 0.3.0 kept them nowhere else.
fn retired_keys(private: &ContextFolder) -> Result<BTreeSet<[u8; 32]>> {
    let replaced = fs::read_dir(private.path("replaced")).into_iter().flatten();
    let replaced = replaced.flatten().map(|entry| entry.path());
    let is_key = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default();
        name.as_encoded_bytes().starts_with(KEY.as_bytes())
    };
    let mut keys = BTreeSet::new();
    for path in replaced.filter(is_key) {
        let text = fs::read_to_string(path).unwrap_or_default();
        keys.extend(text.lines().flat_map(|line| parse_key(line, "")));
    }
    let path = private.path(RETIRED_KEYS);
    if path.exists() {
        let text =
            fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
        for (number, line) in (1..)
            .zip(text.lines())
            .filter(|(_, line)| !line.trim().is_empty())
        {
            keys.insert(parse_key(line, format!("{}:{number}", path.display()))?);
        }
    }
    Ok(keys)
}

/// An encrypted file in the folder or below it. The operator's own files need no key.
fn any_file(folder: &Path) -> Option<PathBuf> {
    let entries = fs::read_dir(folder).ok()?.flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    paths.into_iter().find_map(|path| match path.is_dir() {
        true => any_file(&path),
        false => is_sealed(&path).unwrap_or(true).then_some(path),
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const KINDS: [&str; 4] = ["secret", "config", SUPPLIED, FILES];

    struct Place {
        dir: tempfile::TempDir,
    }

    impl Place {
        fn open(&self, make: bool) -> Result<Vault> {
            let private = ContextFolder::at(self.dir.path().join("private"));
            Vault::open(&private, self.secrets(), make)
        }

        fn secrets(&self) -> PathBuf {
            self.dir.path().join("secrets")
        }
    }

    fn place() -> Place {
        let dir = tempfile::tempdir().unwrap();
        Place { dir }
    }

    #[test]
    fn a_rotation_keeps_the_values_and_resumes() {
        let place = place();
        let private = ContextFolder::at(place.dir.path().join("private"));
        let values = || {
            let vault = place.open(true)?;
            KINDS
                .iter()
                .map(|kind| vault.read(kind, "db"))
                .collect::<Result<Vec<_>>>()
        };
        for kind in KINDS {
            place
                .open(true)
                .unwrap()
                .store(kind, "db", kind.as_bytes())
                .unwrap();
        }
        let before = values().unwrap();
        assert_eq!(before, KINDS.map(|kind| Some(kind.as_bytes().to_vec())));
        let saved = [private.path(KEY), place.secrets().join("db")]
            .map(|path| (fs::read(&path).unwrap(), path));
        fs::write(place.secrets().join("README"), "not a secret").unwrap();
        assert_eq!(Vault::rotate(&private, place.secrets()).unwrap(), 4);
        assert_eq!(values().unwrap(), before);

        let new_key = fs::read(private.path(KEY)).unwrap();
        fs::write(private.path(KEY), &saved[0].0).unwrap();
        assert!(values().is_err() && Vault::rotate(&private, place.secrets()).is_err());
        assert!(!private.path(NEXT_KEY).exists());

        // Interrupted after the first file.
        fs::write(&saved[1].1, &saved[1].0).unwrap();
        fs::write(private.path(NEXT_KEY), &new_key).unwrap();
        assert_eq!(values().unwrap(), before);
        Vault::rotate(&private, place.secrets()).unwrap();
        assert_eq!(
            (values().unwrap(), fs::read(private.path(KEY)).unwrap()),
            (before, new_key)
        );
    }

    #[test]
    fn a_secret_of_another_branch_outlives_rotations() {
        let place = place();
        let private = ContextFolder::at(place.dir.path().join("private"));
        let value = || Ok::<_, CommandError>(place.open(false)?.read(SUPPLIED, "x")?.unwrap());
        place
            .open(true)
            .unwrap()
            .store(SUPPLIED, "x", b"v")
            .unwrap();
        let file = place.secrets().join(SUPPLIED).join("x");
        let (branch, first_key) = (
            fs::read(&file).unwrap(),
            fs::read(private.path(KEY)).unwrap(),
        );
        fs::remove_file(&file).unwrap();
        for _ in 0..2 {
            Vault::rotate(&private, place.secrets()).unwrap();
        }
        fs::write(&file, &branch).unwrap();
        assert_eq!(value().unwrap(), b"v");

        // After a rotation by release 0.3.0, which retired no key.
        fs::remove_file(private.path(RETIRED_KEYS)).unwrap();
        assert!(value().unwrap_err().text().contains(RETIRED_KEYS));
        for name in [RETIRED_KEYS, "replaced/secrets.key.0123456789ab"] {
            write(&private.path(name), 0o600, &first_key).unwrap();
            assert_eq!(value().unwrap(), b"v");
            fs::remove_file(private.path(name)).unwrap();
        }

        write(&private.path(RETIRED_KEYS), 0o600, &first_key).unwrap();
        assert_eq!(Vault::rotate(&private, place.secrets()).unwrap(), 1);
        fs::remove_file(private.path(RETIRED_KEYS)).unwrap();
        assert_eq!(value().unwrap(), b"v");
    }

    #[test]
    fn a_value_is_kept_encrypted() {
        let place = place();
        let made = random::letters(40).unwrap();
        place
            .open(true)
            .unwrap()
            .store("secret", "db", &made)
            .unwrap();
        assert_eq!(made.len(), 40);
        assert!(made.iter().all(u8::is_ascii_alphanumeric));
        let again = place.open(false).unwrap();
        assert_eq!(again.read("secret", "db").unwrap().unwrap(), made);
        let text = fs::read_to_string(place.secrets().join("db")).unwrap();
        assert!(text.starts_with("hive secret 1\n"));
        assert!(!text.contains(std::str::from_utf8(&made).unwrap()));
        let key = place.dir.path().join("private/secrets.key");
        assert_eq!(
            fs::metadata(key).unwrap().permissions().mode() & 0o777,
            0o600
        );
    }

    #[test]
    fn looking_writes_nothing() {
        let place = place();
        assert_eq!(
            place.open(false).unwrap().read("secret", "db").unwrap(),
            None
        );
        assert_eq!(fs::read_dir(place.dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_lost_key_and_a_foreign_file_are_told_plainly() {
        let place = place();
        let vault = place.open(true).unwrap();
        vault.store("secret", "db", b"v").unwrap();
        drop(vault);
        fs::rename(place.secrets().join("db"), place.secrets().join("other")).unwrap();
        let vault = place.open(false).unwrap();
        let told = vault.read("secret", "other").unwrap_err().text();
        assert!(told.contains("another key or under another name"), "{told}");
        fs::remove_file(place.dir.path().join("private/secrets.key")).unwrap();
        let told = place.open(true).err().unwrap().text();
        assert!(
            told.contains("the key of the generated secrets is missing"),
            "{told}"
        );
        assert!(
            told.contains("from another operator, or restore the key"),
            "{told}"
        );
    }
}
