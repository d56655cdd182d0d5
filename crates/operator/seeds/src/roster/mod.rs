//! The operators as an administrator last applied them, and what former administrators still know.
//!
//! Keys are encrypted to this list and not to the inventory's, so that planning an unreviewed branch discloses nothing.

mod merge;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;

use anyhow::{Context as _, anyhow};
use hive_access::key_list::{List, StageKeys};
use hive_access::operators::{Operator, Role};
use hive_builder::cache::sha256_hex;
use hive_inventory::seed::SigningKey;
use hive_site::Stage;
use serde::{Deserialize, Serialize};

use crate::context_folder::{ContextFolder, write};
use crate::error::{CommandError, Result, Usage};
use crate::rotation::{self, Key, Rotation};
use crate::{first_keys, personal_key};

pub(crate) const FILE: &str = "operators.json";
/// The first that exists is in use.
const ADMIN_KEYS: [&str; 2] = ["id_rsa", "id_ed25519"];
const SECRETS_KEY: &str = "secrets.key";
/// Opens the off-site copy, which holds all other keys.
const RECOVERY_SECRET: &str = "recovery_secret";

/// The stored record.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Roster {
    operators: Vec<Operator>,
    /// The names of those whose public keys were removed, by key.
    removed_keys: BTreeMap<String, String>,
    /// The names of former administrators who have kept a lower role, by key.
    demoted_keys: BTreeMap<String, String>,
    /// How often each key was let back in after a removal or a demotion.
    readmissions: BTreeMap<String, u64>,
    /// The administrators who lost a key or the role since the last complete rotation.
    former_admins: BTreeSet<String>,
    /// Digests of the key files that they could decrypt.
    exposed: BTreeSet<String>,
    /// Whether `exposed` includes keys that were shared before the stage had operators.
    was_shared: bool,
    /// False in the records of release 0.3.0, which did not track who has copies of the keys in all cases.
    tracks_copies: bool,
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
    /// Whether the recovery secret of the off-site copy is one.
    pub recovery_secret: bool,
}

/// Each key that can be rotated, with the file that identifies it.
fn key_files(stage: &Stage) -> Vec<(Key, String)> {
    let of_stage = [
        (Key::Ca, "ca/cakey.pem"),
        (Key::Seed, "seed-key.pk8"),
        (Key::Admin, ADMIN_KEYS[0]),
        (Key::Admin, ADMIN_KEYS[1]),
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

    /// The public keys that have lost the role of administrator but still log in, with their owners.
    pub fn demoted_keys(&self) -> &BTreeMap<String, String> {
        &self.demoted_keys
    }

    /// The operators.
    pub fn operators(&self) -> &[Operator] {
        &self.operators
    }

    /// The administrators who have left since the last complete rotation.
    pub fn former_admins(&self) -> Vec<&str> {
        self.former_admins.iter().map(String::as_str).collect()
    }

    /// Whether people whom it never listed may have copies of the keys.
    pub fn may_be_shared(&self) -> bool {
        self.was_shared || !self.tracks_copies
    }

    /// Whether no rotation is due.
    pub fn is_settled(&self) -> bool {
        self.exposed.is_empty()
    }

    /// The keys to which the inventory gives back access that was taken from them, with their owners.
    fn returning_keys(&self, stage: &Stage) -> BTreeMap<String, String> {
        let admins = keys(&stage.operators, Role::Admin);
        let mut all = keys(&stage.operators, Role::Viewer);
        all.retain(|key, _| {
            self.removed_keys.contains_key(key)
                || self.demoted_keys.contains_key(key) && admins.contains_key(key)
        });
        all
    }

    /// The operators to whom the inventory gives back access that was taken from them.
    pub fn returning(&self, stage: &Stage) -> BTreeSet<String> {
        self.returning_keys(stage).into_values().collect()
    }

    fn refuse_returning(&self, stage: &Stage) -> Result<()> {
        let names = Vec::from_iter(self.returning(stage));
        if names.is_empty() {
            return Ok(());
        }
        let error = anyhow!(
            "`operators` gives back access that was taken from {}; nothing was changed",
            names.join(", ")
        );
        Err(CommandError::from(error).hint(readmission_hint(&names.join(","))))
    }

    /// Notes that the keys in use, and those of unfinished rotations, are known to outsiders.
    fn expose(&mut self, context: &ContextFolder, stage: &Stage) -> Result<()> {
        for (key, file) in key_files(stage) {
            self.exposed.extend(digest(context, &file));
            let next = Rotation::load(context, &key)?;
            self.exposed
                .extend(next.and_then(|next| next.new_file(&file).map(sha256_hex)));
        }
        for file in [SECRETS_KEY, "secrets.key.new", RECOVERY_SECRET] {
            self.exposed.extend(digest(context, file));
        }
        Ok(())
    }

    /// Whether an exposed ssh key logs in and is not being replaced, so that keys generated meanwhile can be read too.
    fn gives_root(&self, context: &ContextFolder) -> Result<bool> {
        let mut digests = ADMIN_KEYS.iter().filter_map(|file| digest(context, file));
        Ok(digests
            .next()
            .is_some_and(|digest| self.exposed.contains(&digest))
            && Rotation::load(context, &Key::Admin)?.is_none())
    }

    /// The record as [`Self::accept_readmitting`] would store it.
    pub fn next(context: &ContextFolder, stage: &Stage, readmitted: &[String]) -> Result<Self> {
        let mut roster = Self::load(context)?.unwrap_or_else(|| Self {
            tracks_copies: !first_keys::may_be_shared(context),
            ..Self::default()
        });
        for name in readmitted {
            if stage.operators.iter().all(|listed| listed.name != *name) {
                return Err(Usage(format!("`operators` does not list `{name}`")).into());
            }
        }
        for (key, name) in roster.returning_keys(stage) {
            if readmitted.contains(&name) {
                roster.removed_keys.remove(&key);
                roster.demoted_keys.remove(&key);
                *roster.readmissions.entry(key).or_default() += 1;
            }
        }
        roster.refuse_returning(stage)?;
        let (mut former, admins) = (
            keys(&roster.operators, Role::Admin),
            keys(&stage.operators, Role::Admin),
        );
        former.retain(|key, _| !admins.contains_key(key));
        if !former.is_empty() || !roster.tracks_copies || roster.gives_root(context)? {
            roster.expose(context, stage)?;
            roster.was_shared |= !roster.tracks_copies && !roster.is_settled();
        }
        roster.former_admins.extend(former.values().cloned());
        roster.demoted_keys.extend(former);
        let current = keys(&stage.operators, Role::Viewer);
        let mut removed = keys(&roster.operators, Role::Viewer);
        removed.retain(|key, _| !current.contains_key(key));
        roster.removed_keys.extend(removed);
        (roster.demoted_keys).retain(|key, _| current.contains_key(key));
        roster.operators.clone_from(&stage.operators);
        roster.tracks_copies = true;
        Ok(roster)
    }

    /// Records the inventory's operators. Call before delivering seeds. A change raises the key revision, so that
    /// hosts refuse the seeds of checkouts that predate it. A key that was removed or demoted is refused.
    pub fn accept(context: &ContextFolder, stage: &Stage) -> Result<()> {
        Self::accept_readmitting(context, stage, &[])
    }

    /// The same, but the `readmitted` operators may get back what was taken from them.
    pub fn accept_readmitting(
        context: &ContextFolder,
        stage: &Stage,
        readmitted: &[String],
    ) -> Result<()> {
        let old = Self::load(context)?;
        if old.is_none() && stage.operators.is_empty() {
            return Ok(());
        }
        let roster = Self::next(context, stage, readmitted)?;
        if old.as_ref() == Some(&roster) {
            return Ok(());
        }
        // A key that age refuses must not get into the record.
        if !roster.is_empty() {
            personal_key::encrypt(&roster.admin_keys(), b"")?;
        }
        rotation::set_revision(context, revision(context, stage)?)?;
        roster.save(context)
    }

    fn save(&self, context: &ContextFolder) -> Result<()> {
        let text = serde_json::to_vec_pretty(self)?;
        write(&context.path(FILE), 0o600, &text)
    }

    /// Records that only the administrators have copies of the keys. It does not excuse a former administrator.
    pub fn declare_unshared(context: &ContextFolder) -> Result<()> {
        match Self::load(context)? {
            Some(roster) if roster.was_shared && roster.former_admins.is_empty() => {
                roster.settled().save(context)
            }
            _ => Ok(()),
        }
    }

    fn settled(self) -> Self {
        Self {
            former_admins: BTreeSet::new(),
            exposed: BTreeSet::new(),
            was_shared: false,
            ..self
        }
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
        let (secrets, recovery_secret) = (is_exposed(SECRETS_KEY), is_exposed(RECOVERY_SECRET));
        Ok(
            (secrets || recovery_secret || !keys.is_empty()).then(|| Exposure {
                admins: self.former_admins.iter().cloned().collect(),
                keys,
                secrets,
                recovery_secret,
            }),
        )
    }

    /// Forgets the former administrators once nothing is exposed, so that later rotations are not attributed to them.
    pub fn settle(context: &ContextFolder, stage: &Stage) -> Result<()> {
        match Self::load(context)?.filter(|roster| !roster.is_settled()) {
            Some(roster) if roster.exposure(context, stage)?.is_none() => {
                roster.settled().save(context)
            }
            _ => Ok(()),
        }
    }

    /// Whether the inventory removes an administrator or one of their keys.
    pub fn loses_admin(&self, stage: &Stage) -> bool {
        let admins = keys(&stage.operators, Role::Admin);
        self.admin_keys()
            .iter()
            .any(|key| !admins.contains_key(key))
    }
}

/// What to do about operators who are [`Roster::returning`]. Their `names` are separated by commas.
pub fn readmission_hint(names: &str) -> String {
    format!(
        "if this branch predates that change, merge the one that has it; to give the access back, run `hive operators sync --readmit {names}`"
    )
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
    host_key_proof: Option<String>,
    key: &SigningKey,
) -> Result<Vec<String>> {
    match Roster::load(context)? {
        None if stage.operators.is_empty() => return Ok(Vec::new()),
        // A plan shows this as a conflict.
        Some(roster) if !context.is_preview() => roster.refuse_returning(stage)?,
        _ => {}
    }
    let keys = StageKeys {
        revision: revision(context, stage)?,
        shared: shared.to_vec(),
        revoked: rotation::revoked_admin_keys(context)?,
        successors: rotation::seed_key_successors(context)?,
    };
    Ok(List::with_comment(&stage.operators, host_key_proof, keys, key).into_lines())
}
