//! The lock: which packages an image is made of, each by version, size and SHA-256.
//!
//! `hive.lock` lies in the site folder and belongs into version control. It names archives, never
//! their addresses, so a site can move to another mirror without a change of the lock. Start at
//! [`Lock`]; [`resolve`] makes one with apt's own resolver (`apt`), [`archive`] knows where archives are.
//! The same file pins registry images; see [`images`].

pub mod accounts;
pub(crate) mod apt;
pub mod archive;
pub(crate) mod databases;
pub mod images;
mod last_update;
#[cfg(test)]
mod mirror_tests;
pub mod resolve;
pub mod signature;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result, bail};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

/// The version of a lock that has only packages.
pub const LOCK_VERSION: u32 = 1;
/// The version of a lock that also has images or accounts. Earlier releases refuse it, rather than deploy other images.
const WITH_IMAGES: u32 = 2;
/// The file's name in the site folder.
pub const LOCK_FILE: &str = "hive.lock";
/// The name under which packages from local files stand; their path is relative to the site folder.
pub const LOCAL: &str = "local";

/// How a set's request records that it is for arm64. Earlier releases refuse a lock with another key.
pub const ARM64: &str = "architecture/arm64";
/// The same for a kernel from Debian's backports.
pub const BACKPORTS_KERNEL: &str = "linux-image/backports";

/// The packages of the lock file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lock {
    /// [`LOCK_VERSION`].
    pub version: u32,
    /// Where packages came from, and who vouched for it.
    #[serde(default, rename = "archive")]
    pub archives: Vec<LockedArchive>,
    /// Named package sets: what was asked for.
    #[serde(default, rename = "set")]
    pub sets: Vec<LockedSet>,
    /// The packages.
    #[serde(default, rename = "package")]
    pub packages: Vec<LockedPackage>,
}

/// The whole lock file.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    version: u32,
    #[serde(default, rename = "archive", skip_serializing_if = "Vec::is_empty")]
    archives: Vec<LockedArchive>,
    #[serde(default, rename = "set", skip_serializing_if = "Vec::is_empty")]
    sets: Vec<LockedSet>,
    #[serde(default, rename = "package", skip_serializing_if = "Vec::is_empty")]
    packages: Vec<LockedPackage>,
    #[serde(default, rename = "image", skip_serializing_if = "Vec::is_empty")]
    images: Vec<images::Entry>,
    /// By package set. They outlive it, as volumes outlive a service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    accounts: BTreeMap<String, accounts::Accounts>,
}

impl Document {
    fn load(site: &Path) -> Result<Option<Self>> {
        let path = site.join(LOCK_FILE);
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(e).with_context(|| format!("reading {}", path.display())),
        };
        if let Some(index) = text.lines().position(|line| line.starts_with("<<<<<<<")) {
            bail!(
                "{} has a merge conflict at line {}; resolve it by keeping one side, then run `hive lock`",
                path.display(),
                index + 1
            );
        }
        #[derive(Deserialize)]
        struct Head {
            version: u32,
        }
        let document = toml::from_str::<Self>(&text);
        let version = match &document {
            Ok(document) => document.version,
            Err(_) => (toml::from_str::<Head>(&text).with_context(|| broken(&path))?).version,
        };
        if ![LOCK_VERSION, WITH_IMAGES].contains(&version) {
            bail!(
                "{} has version {version}, and this `hive` reads versions {LOCK_VERSION} and {WITH_IMAGES}; use the release that wrote it",
                path.display(),
            );
        }
        let document = document.with_context(|| broken(&path))?;
        images::check(&document.images)?;
        for (set, accounts) in &document.accounts {
            let invalid = || format!("{} has invalid accounts for {set}", path.display());
            accounts.check().with_context(invalid)?;
        }
        Ok(Some(document))
    }

    /// Writes it, sorted, by one rename.
    fn save(mut self, site: &Path) -> Result<()> {
        let path = site.join(LOCK_FILE);
        let writing = || format!("writing {}", path.display());
        self.version = match self.images.is_empty() && self.accounts.is_empty() {
            true => LOCK_VERSION,
            false => WITH_IMAGES,
        };
        self.archives.sort();
        self.sets.sort();
        self.packages.sort();
        self.images.sort();
        let body = toml::to_string(&self).context("writing the lock as TOML")?;
        let mut file = tempfile::NamedTempFile::new_in(site).with_context(writing)?;
        write!(file, "# Written by `hive lock`; keep it in version control. Move it with `hive lock --update`.\n{body}")
            .and_then(|()| file.as_file().sync_all())
            .with_context(writing)?;
        // Temporary files are private; the lock is for everyone who reads the site.
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o644);
        fs::set_permissions(file.path(), mode).with_context(writing)?;
        file.persist(&path).with_context(writing)?;
        Ok(())
    }
}

/// The right to change a site's lock: what was read before it was had may be old.
#[derive(Debug)]
#[must_use]
pub struct Turn {
    _folder: File,
}

/// An archive at the moment of locking.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedArchive {
    /// Name, such as `debian`.
    pub name: String,
    /// Suite, such as `trixie-updates`.
    pub suite: String,
    /// `Date` of its Release.
    pub date: String,
    /// SHA-256 of its signed Release (`InRelease`).
    pub release_sha256: String,
    /// Fingerprints (or key ids) of the keys that signed it.
    pub signed_by: Vec<String>,
}

/// A set of packages that is installed together.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedSet {
    /// `<stage>.host`, `<stage>.kernel`, `tools`, …
    pub name: String,
    /// Suite that it was resolved in.
    pub suite: String,
    /// What was asked for: packages, local files with their digests, [`ARM64`] and [`BACKPORTS_KERNEL`].
    pub request: Vec<String>,
}

impl LockedSet {
    /// Whether the request has this entry.
    pub(crate) fn has(&self, entry: &str) -> bool {
        self.request.iter().any(|name| name == entry)
    }
}

/// One package file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LockedPackage {
    /// Package name.
    pub name: String,
    /// Debian version.
    pub version: String,
    /// Name of the archive, or [`LOCAL`].
    pub archive: String,
    /// Path relative to the archive's base address.
    pub path: String,
    /// Bytes.
    pub size: u64,
    /// SHA-256, hex.
    pub sha256: String,
    /// The sets that it is in.
    pub sets: BTreeSet<String>,
}

impl Lock {
    /// Reads the lock of a site; `None` when there is none yet, or it has only images.
    ///
    /// # Errors
    /// It can't be read, is not a lock, or is of another release.
    pub fn load(site: &Path) -> Result<Option<Self>> {
        let has_packages = |it: &Document| it.images.is_empty() || !it.sets.is_empty();
        Ok(Document::load(site)?.filter(has_packages).map(|it| Self {
            version: LOCK_VERSION,
            archives: it.archives,
            sets: it.sets,
            packages: it.packages,
        }))
    }

    /// Waits for others that change the lock of a site, and keeps them waiting until the answer is dropped.
    pub fn turn(site: &Path) -> Result<Turn> {
        let doing = || {
            format!(
                "waiting for others that change {}",
                site.join(LOCK_FILE).display()
            )
        };
        let folder = File::open(site).with_context(doing)?;
        flock(&folder, FlockOperation::LockExclusive).with_context(doing)?;
        Ok(Turn { _folder: folder })
    }

    /// Writes the lock, and keeps the images that the file has.
    ///
    /// # Errors
    /// The file is invalid, or the site folder can't be written.
    pub fn save(&self, site: &Path) -> Result<()> {
        let document = Document {
            archives: self.archives.clone(),
            sets: self.sets.clone(),
            packages: self.packages.clone(),
            ..Document::load(site)?.unwrap_or_default()
        };
        document.save(site)
    }

    /// The packages of a set, by name.
    pub fn set(&self, name: &str) -> Vec<&LockedPackage> {
        let mut packages: Vec<_> = self
            .packages
            .iter()
            .filter(|p| p.sets.contains(name))
            .collect();
        packages.sort();
        packages
    }

    /// What was asked for when the set was locked, with its suite.
    pub fn request(&self, name: &str) -> Option<&LockedSet> {
        self.sets.iter().find(|s| s.name == name)
    }

    /// Puts a newly resolved set in place of what the lock had under its name.
    pub fn replace_set(&mut self, set: LockedSet, packages: Vec<LockedPackage>) {
        let name = set.name.clone();
        self.sets.retain(|s| s.name != name);
        self.sets.push(set);
        for package in &mut self.packages {
            package.sets.remove(&name);
        }
        for new in packages {
            match self
                .packages
                .iter_mut()
                .find(|p| p.sha256 == new.sha256 && p.path == new.path)
            {
                Some(known) => {
                    known.sets.insert(name.clone());
                }
                None => self.packages.push(LockedPackage {
                    sets: BTreeSet::from([name.clone()]),
                    ..new
                }),
            }
        }
        self.packages.retain(|p| !p.sets.is_empty());
    }

    /// Drops sets of stages that the site no longer has.
    pub fn retain_sets(&mut self, wanted: impl Fn(&str) -> bool) {
        self.sets.retain(|s| wanted(&s.name));
        self.archives
            .retain(|it| it.name != last_update::NAME || wanted(&it.suite));
        for package in &mut self.packages {
            package.sets.retain(|s| wanted(s));
        }
        self.packages.retain(|p| !p.sets.is_empty());
    }

    /// What changed from `before` to this lock, a line each.
    pub fn changes_since(&self, before: &Lock) -> Vec<Change> {
        let versions = |lock: &Lock| {
            let mut map: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
            for p in &lock.packages {
                // A package file of the site can become another one without a new version.
                let version = if p.archive == LOCAL {
                    format!("{} ({:.8})", p.version, p.sha256)
                } else {
                    p.version.clone()
                };
                map.entry(p.name.clone()).or_default().insert(version);
            }
            map
        };
        let (old, new) = (versions(before), versions(self));
        let names: BTreeSet<_> = old.keys().chain(new.keys()).collect();
        names
            .into_iter()
            .filter(|name| old.get(*name) != new.get(*name))
            .map(|name| Change {
                name: name.clone(),
                from: old.get(name).map(joined),
                to: new.get(name).map(joined),
            })
            .collect()
    }
}

fn joined(versions: &BTreeSet<String>) -> String {
    versions.iter().cloned().collect::<Vec<_>>().join(", ")
}

fn broken(path: &Path) -> String {
    format!(
        "{} is not a valid lock file; correct it, or restore it from version control",
        path.display()
    )
}

/// A package that moved between two locks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Change {
    /// Package name.
    pub name: String,
    /// Version before; `None`: it is new.
    pub from: Option<String>,
    /// Version now; `None`: it is gone.
    pub to: Option<String>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.from, &self.to) {
            (Some(from), Some(to)) => write!(f, "{}: {from} → {to}", self.name),
            (None, Some(to)) => write!(f, "{}: added, {to}", self.name),
            (Some(from), None) => write!(f, "{}: removed, was {from}", self.name),
            (None, None) => write!(f, "{}", self.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn package(name: &str, version: &str) -> LockedPackage {
        LockedPackage {
            name: name.into(),
            version: version.into(),
            archive: "debian".into(),
            path: format!("pool/{name}_{version}.deb"),
            size: 1,
            sha256: format!("{name}{version}"),
            sets: BTreeSet::new(),
        }
    }

    fn set(name: &str) -> LockedSet {
        LockedSet {
            name: name.into(),
            suite: "trixie".into(),
            request: vec!["a".into()],
        }
    }

    #[test]
    fn a_package_in_two_sets_stands_once() {
        let mut lock = Lock {
            version: LOCK_VERSION,
            ..Lock::default()
        };
        lock.replace_set(set("one"), vec![package("a", "1"), package("b", "1")]);
        lock.replace_set(set("two"), vec![package("a", "1")]);
        assert_eq!(lock.packages.len(), 2);
        lock.replace_set(set("one"), vec![package("a", "2")]);
        let names: Vec<_> = lock.set("one").iter().map(|p| p.version.as_str()).collect();
        assert_eq!(names, ["2"]);
        assert_eq!(lock.set("two").len(), 1);
        assert_eq!(lock.packages.len(), 2);
    }

    #[test]
    fn it_reads_back_what_it_wrote_and_a_change_is_told() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Lock::load(dir.path()).unwrap(), None);
        let mut lock = Lock {
            version: LOCK_VERSION,
            ..Lock::default()
        };
        lock.replace_set(set("one"), vec![package("b", "1"), package("a", "1")]);
        lock.save(dir.path()).unwrap();
        let read = Lock::load(dir.path()).unwrap().unwrap();
        let mut moved = read.clone();
        moved.replace_set(set("one"), vec![package("a", "2"), package("c", "1")]);
        let lines: Vec<_> = moved
            .changes_since(&read)
            .iter()
            .map(ToString::to_string)
            .collect();
        assert_eq!(lines, ["a: 1 → 2", "b: removed, was 1", "c: added, 1"]);
    }

    #[test]
    fn a_package_file_with_other_content_is_a_change() {
        let local = |sha256: &str| {
            let mut lock = Lock::default();
            let mut package = package("drbd-dkms", "9.2.18-1");
            (package.archive, package.sha256) = (LOCAL.into(), sha256.into());
            lock.replace_set(set("one"), vec![package]);
            lock
        };
        let changes = local("0123456789").changes_since(&local("abcdefabcdef"));
        let lines: Vec<_> = changes.iter().map(ToString::to_string).collect();
        assert_eq!(
            lines,
            ["drbd-dkms: 9.2.18-1 (abcdefab) → 9.2.18-1 (01234567)"]
        );
    }

    #[test]
    fn a_broken_lock_names_the_way_back() {
        let dir = tempfile::tempdir().unwrap();
        for (line, advice) in [
            ("[[", "restore it from version control"),
            ("<<<<<<< HEAD", "conflict at line 2; resolve it"),
        ] {
            fs::write(dir.path().join(LOCK_FILE), format!("version = 1\n{line}\n")).unwrap();
            let error = format!("{:#}", Lock::load(dir.path()).unwrap_err());
            assert!(error.contains(advice), "{error}");
        }
    }
}
