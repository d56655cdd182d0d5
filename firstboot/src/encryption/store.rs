//! What an encrypted host keeps in its state partition instead of on the seed partition and the ESP, which anyone
//! at the machine can read and write.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use hive_inventory::disk::SEED_FILE;
use hive_inventory::encryption::{DIRECTORY, RECOVERY_KEYS};
use hive_inventory::seed::{Seed, SignedSeed, VerifyingKey};

use crate::seed_source::{Class, Document, Source};
use crate::state::write_lasting;

/// The name of the stored seed's source in messages.
pub(super) const PLACE: &str = "the encrypted state partition";
const SEED_KEYS: &str = "seed-keys";

/// The seed, the seed keys and the recovery keys.
#[derive(Debug)]
pub struct Store(PathBuf);

impl Store {
    /// The store of the system whose `/` is `root`.
    pub fn new(root: impl AsRef<Path>) -> Self {
        Self(root.as_ref().join(DIRECTORY.trim_start_matches('/')))
    }

    /// Whether the host's state partition is encrypted.
    pub fn exists(&self) -> bool {
        self.0.is_dir()
    }

    fn read(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.0.join(name)).ok()
    }

    /// An unchanged file is not written, so that a host with a full `/var` boots without complaint.
    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        match self.read(name).as_deref() == Some(text) {
            true => Ok(()),
            false => write_lasting(&self.0.join(name), 0o600, text.as_bytes()),
        }
    }

    /// The signed seed.
    pub fn seed_text(&self) -> Option<String> {
        self.read(SEED_FILE)
    }

    /// The seed keys that replace the image's.
    pub fn seed_keys(&self) -> Option<VerifyingKey> {
        VerifyingKey::from_text(&self.read(SEED_KEYS)?).ok()
    }

    /// Replaces the seed keys.
    pub fn save_seed_keys(&self, text: &str) -> io::Result<()> {
        self.write(SEED_KEYS, text)
    }

    /// The recovery keys, newest first.
    pub fn recovery_keys(&self) -> Vec<String> {
        let text = self.read(RECOVERY_KEYS).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Refuses a seed whose author has recovery keys, but not the one in use.
    pub fn check_recovery_key(&self, seed: &Seed) -> Result<(), String> {
        let (new, stored) = (seed.key_policy().recovery_keys, self.recovery_keys());
        if new.is_empty() || stored.first().is_none_or(|current| new.contains(current)) {
            return Ok(());
        }
        let (stage, host) = (&seed.stage, seed.short_name());
        Err(format!(
            "the stage directory lacks the recovery key of {host}; restore it with `hive -s {stage} ssh -t {host} -- \
             sudo cat {DIRECTORY}/{RECOVERY_KEYS} > .hive/{stage}/hosts/{host}/{RECOVERY_KEYS}`"
        ))
    }

    /// Stores a verified seed, and its recovery keys if they include the one in use.
    pub fn save(&self, seed: &Seed, text: &str) -> io::Result<()> {
        let keys = seed.key_policy().recovery_keys;
        if !keys.is_empty() && self.check_recovery_key(seed).is_ok() {
            self.write(RECOVERY_KEYS, &(keys.join("\n") + "\n"))?;
        }
        self.write(SEED_FILE, text)
    }

    /// Refuses a seed that would change the host's name or restore revoked keys.
    pub(crate) fn check_successor(&self, new: &Seed) -> Result<(), String> {
        let stored = self.seed_text().and_then(|text| {
            Seed::from_json(&serde_json::from_str::<SignedSeed>(&text).ok()?.seed).ok()
        });
        match stored {
            Some(old) if old.host != new.host => {
                Err(format!("the encrypted disk belongs to {}", old.host))
            }
            Some(old) if old.key_policy().revision > new.key_policy().revision => {
                Err("its keys have been rotated since".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// Adds the stored seed, to rank after the seed partition's. Drops firmware sources that would block it.
    pub(crate) fn add_source(&self, sources: &mut Vec<Source>, keys: Option<&VerifyingKey>) {
        let is_current = |document: &Document| {
            let text = document.text.as_ref().ok();
            let seed = keys.zip(text).and_then(|(keys, text)| keys.open(text).ok());
            seed.is_some_and(|seed| self.check_successor(&seed).is_ok())
        };
        sources
            .retain(|source| source.class.is_medium() || source.documents.iter().any(is_current));
        sources.extend(self.seed_text().map(|text| Source {
            class: Class::BootDisk,
            name: PLACE.to_owned(),
            documents: vec![Document {
                file: Some(SEED_FILE.to_owned()),
                text: Ok(text),
            }],
        }));
    }
}
