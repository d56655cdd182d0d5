//! The signed list of ssh keys, with which a host follows the removals and rotations that it missed.
//!
//! Every seed of a stage with operators holds the list, and hosts take a newer one from any peer. Each list names its
//! signer, and only that key or one of its successors can sign the next. A former administrator's copy of the seed key
//! is therefore useless once the host has seen the rotation.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use hive_inventory::disk::RUN_SEED;
use hive_inventory::seed::{Seed, SigningKey, VerifyingKey};
use hive_inventory::upgrade::RUN_LOCK;
use hive_system::LockFile;
use hive_system::atomic::{self, Durability};
use serde::{Deserialize, Serialize};

use crate::operators::{Operator, authorized_keys_file};

/// Starts the comment line with the signer, the signature and the successors.
pub(crate) const HEADER: &str = "# hive-operators ";
/// Starts the comment of an operator's key.
const COMMENT: &str = " hive-operator:";
/// The newest list of a peer. `/etc` is rebuilt from the seed at each boot.
const LEARNED: &str = "var/lib/hive/operators.json";

/// The state of the stage's own keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StageKeys {
    /// The key revision.
    pub revision: u64,
    /// The lines of the shared admin key: two during a rotation.
    pub shared: Vec<String>,
    /// The base64 parts of the replaced admin keys.
    pub revoked: Vec<String>,
    /// One [`successor`] per replaced seed key, oldest first.
    pub successors: Vec<String>,
}

/// The keys that log in as the admin user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct List {
    keys: StageKeys,
    /// The operators' lines.
    lines: Vec<String>,
    signer: String,
    signature: String,
}

/// Like all messages here, it is not JSON, so that it cannot pass for an upgrade manifest.
fn successor_message(key: &str) -> String {
    format!("# hive-seed-key {key}")
}

/// A word with which the `old` seed key names the `new` one.
pub fn successor(old: &SigningKey, new: &VerifyingKey) -> String {
    let new = new.to_text();
    format!("{new}:{}", old.sign_manifest(&successor_message(&new)))
}

/// The seed keys that follow `key` by these [`successor`]s, oldest first and starting with `key` itself.
pub fn lineage<'a>(key: &'a str, successors: &'a [String]) -> Vec<&'a str> {
    let (mut keys, mut last) = (vec![key], key);
    for (next, signature) in successors.iter().filter_map(|word| word.split_once(':')) {
        if verifies(last, &successor_message(next), signature) {
            keys.push(next);
            last = next;
        }
    }
    keys
}

/// Whether the seed key with the text `key` signed `message`.
pub fn verifies(key: &str, message: &str, signature: &str) -> bool {
    VerifyingKey::from_text(key).is_ok_and(|key| key.verifies_manifest(message, signature))
}

impl List {
    /// Renders and signs the operators' lines.
    pub fn new(operators: &[Operator], keys: StageKeys, key: &SigningKey) -> Self {
        Self::with_comment(operators, None, keys, key)
    }

    /// The same with a comment line after them, such as a [`crate::host_key_proof`].
    pub fn with_comment(
        operators: &[Operator],
        comment: Option<String>,
        keys: StageKeys,
        key: &SigningKey,
    ) -> Self {
        let lines = operators.iter().flat_map(|operator| {
            let line =
                |key: &String| format!("{}{key}{COMMENT}{}", operator.options(key), operator.name);
            operator.keys.iter().map(line)
        });
        let mut list = Self {
            keys,
            lines: lines.chain(comment).collect(),
            signer: key.verifying_key().to_text(),
            signature: String::new(),
        };
        list.signature = key.sign_manifest(&list.message());
        list
    }

    fn message(&self) -> String {
        let keys = &self.keys;
        let lists = [&keys.shared, &keys.revoked, &keys.successors, &self.lines];
        format!("{HEADER}{} {}", keys.revision, serde_json::json!(lists))
    }

    /// The seed's admin keys after the shared ones. Its key policy has the revision and the revoked keys.
    pub fn into_lines(mut self) -> Vec<String> {
        let words = [vec![self.signer, self.signature], self.keys.successors].concat();
        self.lines.insert(0, format!("{HEADER}{}", words.join(" ")));
        self.lines
    }

    /// A seed's list, if its stage has operators.
    pub fn of_seed(seed: &Seed) -> Option<Self> {
        let lines = &seed.admin_keys;
        let at = lines.iter().position(|line| line.starts_with(HEADER))?;
        let mut words = lines[at][HEADER.len()..].split(' ').map(str::to_owned);
        let policy = seed.key_policy();
        Some(Self {
            signer: words.next()?,
            signature: words.next()?,
            keys: StageKeys {
                revision: policy.revision,
                shared: lines[..at].to_vec(),
                revoked: policy.revoked_admin_keys,
                successors: words.collect(),
            },
            lines: lines[at + 1..].to_vec(),
        })
    }

    /// All steps of a rotation have the same revision.
    fn version(&self) -> (u64, usize, usize) {
        let keys = &self.keys;
        (keys.revision, keys.revoked.len(), keys.successors.len())
    }

    /// Whether it is newer than `known`, and signed by that list's signer or a successor.
    fn succeeds(&self, known: &Self) -> bool {
        self.version() > known.version()
            && lineage(&known.signer, &self.keys.successors).last() == Some(&self.signer.as_str())
            && verifies(&self.signer, &self.message(), &self.signature)
    }

    /// The operators that it lets in.
    pub fn operators(&self) -> Vec<Operator> {
        let mut operators: Vec<Operator> = Vec::new();
        for (line, name) in self
            .lines
            .iter()
            .filter_map(|line| line.split_once(COMMENT))
        {
            let operator = Operator::of_line(name, line);
            match operators.last_mut().filter(|last| last.name == name) {
                Some(last) => last.keys.extend(operator.keys),
                None => operators.push(operator),
            }
        }
        operators
    }

    /// An older `authorized_keys` with this list's shared keys, and without the operators' lines that it lacks.
    /// Operators who have joined get their lines with the next seed.
    fn apply(&self, text: &str) -> String {
        let is_kept = |line: &&str| match line.contains(COMMENT) {
            true => self.lines.iter().any(|kept| kept == line),
            false => !self.keys.revoked.iter().any(|key| line.contains(key)),
        };
        let mut lines = Vec::from_iter(text.lines().filter(is_kept));
        for key in &self.keys.shared {
            if !lines.contains(&key.trim()) {
                lines.push(key.trim());
            }
        }
        lines.join("\n") + "\n"
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        result => result,
    }
}

fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    // sshd would take a temporary file without the dot for another user's keys.
    let temporary = path.with_file_name(format!(".key-list.{}", std::process::id()));
    atomic::replace(path, &temporary, 0o644, content, Durability::Synced)
}

/// Updates `authorized_keys` below `root` from the newest list: the one learned earlier, or the one that a peer has
/// `offered`. Returns its revision if the file changed. Does nothing while the seed may be changing.
pub fn follow(root: &Path, offered: Option<&[u8]>) -> io::Result<Option<u64>> {
    let lock = LockFile::create(root.join(RUN_LOCK.trim_start_matches('/')))?;
    match lock.try_lock() {
        Ok(()) => update(root, offered),
        Err(_) => Ok(None),
    }
}

/// [`follow`] without the lock, for the start of sshd: no seed can be delivered before.
pub(crate) fn update(root: &Path, offered: Option<&[u8]>) -> io::Result<Option<u64>> {
    let path = |path: &str| root.join(path.trim_start_matches('/'));
    let parse = |text: &[u8]| serde_json::from_slice::<List>(text).ok();
    let seed = serde_json::from_slice(&read(&path(RUN_SEED))?).ok();
    let Some(own) = seed.as_ref().and_then(List::of_seed) else {
        return Ok(None);
    };
    let learned = parse(&read(&path(LEARNED))?).filter(|list| list.succeeds(&own));
    let known = learned.as_ref().unwrap_or(&own);
    let offered = offered.and_then(parse).filter(|list| list.succeeds(known));
    let Some(newest) = offered.as_ref().or(learned.as_ref()) else {
        return Ok(None);
    };
    // First, so that a full /var does not keep a key valid.
    let file = authorized_keys_file(root)?;
    let before = fs::read_to_string(&file)?;
    let after = newest.apply(&before);
    if after != before {
        write(&file, after.as_bytes())?;
    }
    if offered.is_some() {
        write(&path(LEARNED), &serde_json::to_vec(newest)?)?;
    }
    Ok((after != before).then_some(newest.keys.revision))
}

#[cfg(test)]
mod tests;
