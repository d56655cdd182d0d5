//! The digests of registry images in `hive.lock`.
//!
//! An entry belongs to one service, so two services with one tag may run different images. It lists the stages that
//! follow it, because stages that were deployed before they had a lock may differ too.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Result, ensure};
use serde::{Deserialize, Deserializer, Serialize};

use super::{Document, Lock};
use crate::oci::Digest;

/// How many earlier digests an entry remembers.
const MAX_REPLACED: usize = 20;
/// A stage without an entry takes that of the first of these stages.
const PRECEDENCE: [&str; 2] = ["production", "staging"];

/// What an entry pins.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// The service's name in the swarm.
    pub service: String,
    /// Whether the service's image is built from this one.
    pub base: bool,
    /// `NAME:TAG`.
    pub reference: String,
}

/// An image, and what it says about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Pin {
    /// The digest of its index, or of its manifest if it has no index.
    pub digest: String,
    /// Its version label.
    pub version: Option<String>,
    /// When it was built, as `2027-01-04T12:00:00Z`.
    pub created: Option<String>,
}

/// One `[[image]]` table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    service: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    base: bool,
    reference: String,
    /// Empty if only a bundle has the image so far.
    stages: BTreeSet<String>,
    #[serde(deserialize_with = "digest")]
    digest: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    version: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    created: Option<String>,
    /// The short digests that updates replaced, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    replaces: Vec<String>,
}

fn digest<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(Digest::deserialize(deserializer)?.to_string())
}

/// The first 12 digits of a digest, as Docker shows them.
pub fn short(digest: &str) -> &str {
    let digits = digest.strip_prefix("sha256:").unwrap_or(digest);
    digits.get(..12).unwrap_or(digits)
}

impl Entry {
    /// What it pins.
    pub fn key(&self) -> Key {
        Key {
            service: self.service.clone(),
            base: self.base,
            reference: self.reference.clone(),
        }
    }

    /// The image.
    pub fn pin(&self) -> Pin {
        Pin {
            digest: self.digest.clone(),
            version: self.version.clone(),
            created: self.created.clone(),
        }
    }

    /// The stages that follow it.
    pub fn stages(&self) -> &BTreeSet<String> {
        &self.stages
    }

    /// Whether an update led from `digest` to this entry.
    pub fn replaces(&self, digest: &str) -> bool {
        self.replaces.iter().any(|old| old == short(digest))
    }

    fn is(&self, key: &Key) -> bool {
        (&self.service, self.base, &self.reference) == (&key.service, key.base, &key.reference)
    }
}

/// The images of a site's lock.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImageLock(Vec<Entry>);

impl ImageLock {
    /// Reads them. A site without a lock has none.
    pub fn load(site: &Path) -> Result<Self> {
        let document = Document::load(site)?;
        Ok(Self(document.map(|it| it.images).unwrap_or_default()))
    }

    /// Changes them, and returns whether that had an effect. The packages are kept.
    pub fn edit(site: &Path, change: impl FnOnce(&mut Self)) -> Result<bool> {
        let _guard = Lock::turn(site)?;
        let mut document = Document::load(site)?.unwrap_or_default();
        let mut new = Self(document.images.clone());
        change(&mut new);
        let has_changed = new.0 != document.images;
        if has_changed {
            document.images = new.0;
            document.save(site)?;
        }
        Ok(has_changed)
    }

    /// All entries.
    pub fn entries(&self) -> &[Entry] {
        &self.0
    }

    /// The entry that `stage` follows.
    pub fn own(&self, key: &Key, stage: &str) -> Option<&Entry> {
        (self.0.iter()).find(|entry| entry.is(key) && entry.stages.contains(stage))
    }

    /// That entry, or else the one that `stage` takes when it first deploys the image.
    pub fn inherited(&self, key: &Key, stage: &str) -> Option<&Entry> {
        let mut stages = std::iter::once(stage).chain(PRECEDENCE);
        let preferred = stages.find_map(|stage| self.own(key, stage));
        preferred.or_else(|| self.0.iter().find(|entry| entry.is(key)))
    }

    /// Records the image that `stage` runs.
    pub fn set(&mut self, key: &Key, stage: &str, pin: Pin) {
        self.join(key, stage, pin);
    }

    /// Records the decision that `stage` moves on to another image.
    pub fn update(&mut self, key: &Key, stage: &str, pin: Pin) {
        let old = self.own(key, stage).into_iter().flat_map(|old| {
            std::iter::once(short(&old.digest).to_owned()).chain(old.replaces.clone())
        });
        let old = Vec::from_iter(old);
        let entry = self.join(key, stage, pin);
        let mut seen = BTreeSet::from([short(&entry.digest).to_owned()]);
        let all = old.into_iter().chain(std::mem::take(&mut entry.replaces));
        let distinct = all.filter(|digest| seen.insert(digest.clone()));
        entry.replaces = distinct.take(MAX_REPLACED).collect();
    }

    /// Records an image that no stage runs yet, unless the service has an entry.
    pub fn propose(&mut self, key: &Key, pin: Pin) {
        if !self.0.iter().any(|entry| entry.is(key)) {
            self.add(key, pin);
        }
    }

    /// Removes `stage` from the entries that `is_obsolete` selects, and deletes those that only it followed.
    pub fn forget(&mut self, stage: &str, is_obsolete: impl Fn(&Entry) -> bool) {
        self.0.retain_mut(|entry| {
            let has_left = is_obsolete(entry) && entry.stages.remove(stage);
            !(has_left && entry.stages.is_empty())
        });
    }

    fn join(&mut self, key: &Key, stage: &str, pin: Pin) -> &mut Entry {
        let is_other = |entry: &Entry| entry.is(key) && entry.digest != pin.digest;
        self.forget(stage, is_other);
        self.0
            .retain(|entry| !(is_other(entry) && entry.stages.is_empty()));
        let found = (self.0.iter()).position(|entry| entry.is(key) && entry.digest == pin.digest);
        let index = found.unwrap_or_else(|| self.add(key, pin));
        self.0[index].stages.insert(stage.to_owned());
        &mut self.0[index]
    }

    fn add(&mut self, key: &Key, pin: Pin) -> usize {
        self.0.push(Entry {
            service: key.service.clone(),
            base: key.base,
            reference: key.reference.clone(),
            stages: BTreeSet::new(),
            digest: pin.digest,
            version: pin.version,
            created: pin.created,
            replaces: Vec::new(),
        });
        self.0.len() - 1
    }
}

/// Refuses two entries for one stage, which a merge of two branches can leave.
pub(super) fn check(entries: &[Entry]) -> Result<()> {
    let mut seen = BTreeSet::new();
    for entry in entries {
        for stage in &entry.stages {
            ensure!(
                seen.insert((entry.key(), stage)),
                "hive.lock has two entries for image {} of service {} in stage {stage}; delete one of them",
                entry.reference,
                entry.service
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::LOCK_FILE;
    use super::*;

    const RELEASED: &str = include_str!("../../fixtures/ee73908/hive.lock");

    fn key() -> Key {
        Key {
            service: "db".into(),
            base: false,
            reference: "postgres:latest".into(),
        }
    }

    fn pin(number: u32) -> Pin {
        Pin {
            digest: format!("sha256:{number:012}{}", "0".repeat(52)),
            ..Pin::default()
        }
    }

    #[test]
    fn packages_and_images_are_saved_independently() {
        let site = tempfile::tempdir().unwrap();
        let (site, file) = (site.path(), site.path().join(LOCK_FILE));
        let add = || ImageLock::edit(site, |lock| lock.set(&key(), "private", pin(1))).unwrap();
        assert!(add() && !add());
        assert_eq!(Lock::load(site).unwrap(), None);

        fs::write(&file, RELEASED).unwrap();
        let packages = Lock::load(site).unwrap().unwrap();
        assert!(add());
        assert_eq!(Lock::load(site).unwrap().unwrap(), packages);
        packages.save(site).unwrap();
        assert!(!add());
        let text = fs::read_to_string(&file).unwrap();
        assert!(text.contains("\nversion = 2\n"), "{text}");

        // Earlier releases read a lock without images.
        ImageLock::edit(site, |lock| lock.forget("private", |_| true)).unwrap();
        let text = fs::read_to_string(&file).unwrap();
        assert_eq!(toml::from_str::<Lock>(&text).unwrap(), packages);
    }

    #[test]
    fn stages_share_an_entry_until_one_moves() {
        let mut lock = ImageLock::default();
        lock.propose(&key(), pin(9));
        assert_eq!(lock.inherited(&key(), "staging").unwrap().pin(), pin(9));
        lock.set(&key(), "staging", pin(1));
        lock.set(&key(), "production", pin(1));
        assert_eq!(lock.entries().len(), 1);
        for number in 2..100 {
            lock.update(&key(), "staging", pin(number));
        }
        let staging = lock.own(&key(), "staging").unwrap();
        assert!(staging.replaces(&pin(98).digest) && !staging.replaces(&pin(99).digest));
        assert_eq!(staging.replaces.len(), MAX_REPLACED);
        assert_eq!(lock.inherited(&key(), "private").unwrap().pin(), pin(1));

        lock.update(&key(), "production", pin(99));
        let [entry] = lock.entries() else {
            panic!("{lock:?}")
        };
        assert!(entry.replaces(&pin(1).digest) && entry.stages.len() == 2);
    }

    #[test]
    fn a_bad_merge_or_digest_is_refused() {
        let site = tempfile::tempdir().unwrap();
        let entry = |digest: &str| {
            format!(
                "[[image]]\nservice = 'db'\nreference = 'db:1'\nstages = ['private']\ndigest = '{digest}'\n"
            )
        };
        for (entries, expected) in [
            (
                entry(&pin(1).digest) + &entry(&pin(2).digest),
                "two entries for image db:1 of service db",
            ),
            (entry("sha256:12"), "line 6"),
        ] {
            fs::write(
                site.path().join(LOCK_FILE),
                format!("version = 2\n{entries}"),
            )
            .unwrap();
            let error = format!("{:#}", ImageLock::load(site.path()).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }
}
