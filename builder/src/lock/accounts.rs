//! The user and group IDs of images that are built from packages.
//!
//! Package scripts allocate them again in each build, while the files on a volume keep their owners.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

use super::{Document, Lock};

/// The IDs that Debian allocates dynamically (Debian Policy 9.2.2). The others are the same everywhere.
const DYNAMIC: Range<u32> = 100..60_000;

type Ids = BTreeMap<String, u32>;

/// The dynamically allocated IDs of one image, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Accounts {
    users: Ids,
    groups: Ids,
}

/// The IDs that have to change, each with its replacement.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Renumbering {
    pub users: BTreeMap<u32, u32>,
    pub groups: BTreeMap<u32, u32>,
}

/// Adds the accounts whose name and ID are both unused.
fn add(ids: &mut Ids, new: impl IntoIterator<Item = (String, u32)>) {
    for (name, id) in new {
        if ids.values().all(|used| *used != id) {
            ids.entry(name).or_insert(id);
        }
    }
}

fn parse(text: &str) -> Ids {
    let account = |line: &str| {
        let mut fields = line.split(':');
        Some((fields.next()?.to_owned(), fields.nth(1)?.parse().ok()?))
    };
    let accounts = text.lines().filter_map(account);
    let mut ids = Ids::new();
    add(&mut ids, accounts.filter(|(_, id)| DYNAMIC.contains(id)));
    ids
}

/// A new account never gets the ID of a removed one, whose files may still exist.
fn renumbering(recorded: &Ids, built: &Ids) -> Result<BTreeMap<u32, u32>> {
    let reserved = BTreeSet::from_iter(recorded.values());
    let allocated = BTreeSet::from_iter(built.values());
    let mut free = DYNAMIC.filter(|id| !reserved.contains(id) && !allocated.contains(id));
    let mut changes = BTreeMap::new();
    for (name, &id) in built {
        let wanted = match recorded.get(name) {
            Some(&wanted) => wanted,
            None if reserved.contains(&id) => free.next().context("no ID is free")?,
            None => id,
        };
        changes.extend((wanted != id).then_some((id, wanted)));
    }
    Ok(changes)
}

impl Accounts {
    /// Reads the text of `/etc/passwd` and `/etc/group`.
    pub(crate) fn parse(passwd: &str, group: &str) -> Self {
        Self {
            users: parse(passwd),
            groups: parse(group),
        }
    }

    /// What the lock has for a package set.
    pub fn load(site: &Path, set: &str) -> Result<Option<Self>> {
        Ok(Document::load(site)?.and_then(|mut document| document.accounts.remove(set)))
    }

    /// Adds those that the lock lacks for a package set, and returns whether it has changed.
    pub fn record(self, site: &Path, set: &str) -> Result<bool> {
        let _guard = Lock::turn(site)?;
        let mut document = Document::load(site)?.unwrap_or_default();
        let before = document.accounts.clone();
        let recorded = document.accounts.entry(set.to_owned()).or_default();
        add(&mut recorded.users, self.users);
        add(&mut recorded.groups, self.groups);
        let has_changed = document.accounts != before;
        if has_changed {
            document.save(site)?;
        }
        Ok(has_changed)
    }

    /// What gives the accounts of a new build these IDs.
    pub(crate) fn renumbering(&self, built: &Self) -> Result<Renumbering> {
        Ok(Renumbering {
            users: renumbering(&self.users, &built.users)?,
            groups: renumbering(&self.groups, &built.groups)?,
        })
    }

    /// Refuses what a merge of two branches or an edit can leave.
    pub(super) fn check(&self) -> Result<()> {
        for ids in [&self.users, &self.groups] {
            let mut seen = BTreeSet::new();
            for (name, id) in ids {
                ensure!(
                    DYNAMIC.contains(id) && seen.insert(id),
                    "the ID {id} of {name} is used twice, or is not from 100 to 59999; enter the one that owns its files, or delete the line"
                );
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::with_cases(100) })]

        /// Each build allocates IDs in the order of its packages.
        #[test]
        fn no_id_ever_changes_or_is_reused(builds in prop::collection::vec(prop::collection::vec("[a-h]", 0..6), 1..12)) {
            let (mut recorded, mut history) = (Ids::new(), BTreeSet::new());
            for names in builds {
                let mut built = Ids::new();
                add(&mut built, names.into_iter().zip(DYNAMIC));
                let changes = renumbering(&recorded, &built).unwrap();
                let image = Vec::from_iter(built.iter().map(|(name, id)| (name.clone(), *changes.get(id).unwrap_or(id))));
                history.extend(image.clone());
                add(&mut recorded, image);
                prop_assert_eq!(renumbering(&recorded, &built).unwrap(), changes);
            }
            prop_assert_eq!(history, BTreeSet::from_iter(recorded));
        }
    }

    #[test]
    fn the_lock_keeps_accounts_and_refuses_an_id_that_is_used_twice() {
        let site = tempfile::tempdir().unwrap();
        let (site, set) = (site.path(), "private.image.db");
        let accounts = Accounts::parse(
            "root:x:0:0\npostgres:x:100:101\nnobody:x:65534:1",
            "mail:x:8:",
        );
        assert!(accounts.clone().record(site, set).unwrap());
        assert!(!accounts.clone().record(site, set).unwrap());
        Lock::default().save(site).unwrap();
        assert_eq!(Accounts::load(site, set).unwrap(), Some(accounts));

        let file = site.join("hive.lock");
        let text = std::fs::read_to_string(&file).unwrap();
        assert!(
            text.contains("version = 2") && !text.contains("nobody"),
            "{text}"
        );
        std::fs::write(
            file,
            text.replace("postgres = 100", "postgres = 100\nweb = 100"),
        )
        .unwrap();
        let error = format!("{:#}", Accounts::load(site, set).unwrap_err());
        assert!(error.contains("the ID 100 of web is used twice"), "{error}");
    }
}
