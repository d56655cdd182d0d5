//! The operators as an administrator last applied them, and what former administrators still know.
//!
//! Keys are encrypted to this list and not to the inventory's, so that planning an unreviewed branch discloses nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;

use anyhow::Context as _;
use hive_access::key_list::{List, StageKeys};
use hive_access::operators::{Operator, Role};
use hive_builder::cache::sha256_hex;
use hive_inventory::seed::SigningKey;
use hive_site::Stage;
use serde::{Deserialize, Serialize};

use crate::context_folder::{ContextFolder, write};
use crate::error::Result;
use crate::personal_key;
use crate::rotation::{self, Key, Rotation};

const FILE: &str = "operators.json";
const SECRETS_KEY: &str = "secrets.key";

/// The stored record.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Roster {
    operators: Vec<Operator>,
    /// The names of those whose public keys were removed, by key.
    removed_keys: BTreeMap<String, String>,
    /// The administrators who lost a key or the role since the last complete rotation.
    former_admins: BTreeSet<String>,
    /// Digests of the key files that they could decrypt.
    exposed: BTreeSet<String>,
}

/// The keys in use that former administrators could decrypt.
#[derive(Debug)]
#[non_exhaustive]
pub struct Exposure {
    /// Their names.
    pub admins: Vec<String>,
    /// Keys that hosts get through their seeds.
    pub keys: BTreeSet<Key>,
    /// Whether `secrets.key` is one.
    pub secrets: bool,
}

/// Each key that can be rotated, with the file that identifies it.
fn key_files(stage: &Stage) -> Vec<(Key, String)> {
    let of_stage = [
        (Key::Ca, "ca/cakey.pem"),
        (Key::Seed, "seed-key.pk8"),
        (Key::Admin, "id_rsa"),
        (Key::Admin, "id_ed25519"),
    ];
    let hosts = stage.hosts().iter().map(|host| host.short_name());
    let of_hosts = hosts.map(|name| (Key::Host(name.to_owned()), format!("hosts/{name}/key.pem")));
    of_stage
        .into_iter()
        .map(|(key, file)| (key, file.to_owned()))
        .chain(of_hosts)
        .collect()
}

fn digest(context: &ContextFolder, file: &str) -> Option<String> {
    Some(sha256_hex(&fs::read(context.path(file)).ok()?))
}

fn keys(operators: &[Operator], role: Role) -> BTreeMap<String, String> {
    let operators = operators.iter().filter(|operator| operator.role >= role);
    let pairs = operators.flat_map(|operator| {
        operator
            .keys
            .iter()
            .map(|key| (key.clone(), operator.name.clone()))
    });
    pairs.collect()
}

impl Roster {
    /// `None` if the stage never had operators.
    pub fn load(context: &ContextFolder) -> Result<Option<Self>> {
        let path = context.path(FILE);
        let reading = || format!("reading {}", path.display());
        match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            text => Ok(serde_json::from_slice(&text.with_context(reading)?).with_context(reading)?),
        }
    }

    /// Whether it lists nobody.
    pub fn is_empty(&self) -> bool {
        self.operators.is_empty()
    }

    /// The administrators' public keys.
    pub(crate) fn admin_keys(&self) -> Vec<String> {
        keys(&self.operators, Role::Admin).into_keys().collect()
    }

    /// The public keys that no longer log in, with their owners.
    pub fn removed_keys(&self) -> &BTreeMap<String, String> {
        &self.removed_keys
    }

    /// Records the inventory's operators. Call before delivering seeds. A change raises the key revision, so that
    /// hosts refuse the seeds of checkouts that predate it.
    pub fn accept(context: &ContextFolder, stage: &Stage) -> Result<()> {
        let old = Self::load(context)?;
        if old.as_ref().map_or(&[][..], |old| &old.operators) == stage.operators {
            return Ok(());
        }
        // A key that age refuses must not get into the record.
        if !stage.operators.is_empty() {
            personal_key::encrypt(
                &Vec::from_iter(keys(&stage.operators, Role::Admin).into_keys()),
                b"",
            )?;
        }
        let revision = revision(context, stage)?;
        let mut roster = old.unwrap_or_default();
        let (mut former, admins) = (
            keys(&roster.operators, Role::Admin),
            keys(&stage.operators, Role::Admin),
        );
        former.retain(|key, _| !admins.contains_key(key));
        if !former.is_empty() {
            roster.former_admins.extend(former.into_values());
            for (key, file) in key_files(stage) {
                roster.exposed.extend(digest(context, &file));
                let next = Rotation::load(context, &key)?;
                roster
                    .exposed
                    .extend(next.and_then(|next| next.new_file(&file).map(sha256_hex)));
            }
            for file in [SECRETS_KEY, "secrets.key.new"] {
                roster.exposed.extend(digest(context, file));
            }
        }
        let current = keys(&stage.operators, Role::Viewer);
        roster
            .removed_keys
            .extend(keys(&roster.operators, Role::Viewer));
        roster
            .removed_keys
            .retain(|key, _| !current.contains_key(key));
        roster.operators.clone_from(&stage.operators);
        rotation::set_revision(context, revision)?;
        write(
            &context.path(FILE),
            0o600,
            &serde_json::to_vec_pretty(&roster)?,
        )
    }

    /// What remains to be rotated, if anything.
    pub fn exposure(&self, context: &ContextFolder, stage: &Stage) -> Result<Option<Exposure>> {
        let is_exposed =
            |file: &str| digest(context, file).is_some_and(|digest| self.exposed.contains(&digest));
        let mut keys = BTreeSet::new();
        for (key, file) in key_files(stage) {
            let old_is_accepted =
                Rotation::load(context, &key)?.is_some() && !self.exposed.is_empty();
            if is_exposed(&file) || old_is_accepted {
                keys.insert(key);
            }
        }
        let secrets = is_exposed(SECRETS_KEY);
        Ok((secrets || !keys.is_empty()).then(|| Exposure {
            admins: self.former_admins.iter().cloned().collect(),
            keys,
            secrets,
        }))
    }

    /// Forgets the former administrators once nothing is exposed, so that later rotations are not attributed to them.
    pub fn settle(context: &ContextFolder, stage: &Stage) -> Result<()> {
        let Some(mut roster) = Self::load(context)?.filter(|roster| !roster.exposed.is_empty())
        else {
            return Ok(());
        };
        if roster.exposure(context, stage)?.is_none() {
            roster.former_admins.clear();
            roster.exposed.clear();
            write(
                &context.path(FILE),
                0o600,
                &serde_json::to_vec_pretty(&roster)?,
            )?;
        }
        Ok(())
    }

    /// Whether the inventory removes an administrator or one of their keys.
    pub fn loses_admin(&self, stage: &Stage) -> bool {
        let admins = keys(&stage.operators, Role::Admin);
        self.admin_keys()
            .iter()
            .any(|key| !admins.contains_key(key))
    }
}

/// The key revision once the inventory's operators are accepted.
pub(crate) fn revision(context: &ContextFolder, stage: &Stage) -> Result<u64> {
    let is_changed =
        Roster::load(context)?.is_some_and(|roster| roster.operators != stage.operators);
    Ok(rotation::revision(context)? + u64::from(is_changed))
}

/// The operators' lines of `authorized_keys`, which follow the `shared` ones; none for a stage that never had any.
pub(crate) fn authorized_keys(
    context: &ContextFolder,
    stage: &Stage,
    shared: &[String],
    key: &SigningKey,
) -> Result<Vec<String>> {
    if stage.operators.is_empty() && Roster::load(context)?.is_none() {
        return Ok(Vec::new());
    }
    let keys = StageKeys {
        revision: revision(context, stage)?,
        shared: shared.to_vec(),
        revoked: rotation::revoked_admin_keys(context)?,
        successors: rotation::seed_key_successors(context)?,
    };
    Ok(List::new(&stage.operators, keys, key).into_lines())
}
