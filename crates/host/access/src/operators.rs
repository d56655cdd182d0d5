//! Operators, and their lines in the admin user's `authorized_keys`.
//!
//! The lines travel as a seed's admin keys, which every release writes verbatim. A release without the [`crate::gate`]
//! fails to run the forced command, so it grants a restricted key nothing.

use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_inventory::seed::{SigningKey, VerifyingKey};
use serde::{Deserialize, Serialize};

/// Starts the comment line that holds the revision and the signature.
const HEADER: &str = "# hive-operators ";
/// Starts the comment of an operator's key.
const COMMENT: &str = " hive-operator:";
/// The number of base64 characters that identify a key in its forced command.
const KEY_END: usize = 32;
/// The key types that age can encrypt to.
const DECRYPTING: [&str; 2] = ["ssh-ed25519", "ssh-rsa"];
const LOGIN_ONLY: [&str; 5] = [
    "ecdsa-sha2-nistp256",
    "ecdsa-sha2-nistp384",
    "ecdsa-sha2-nistp521",
    "sk-ssh-ed25519@openssh.com",
    "sk-ecdsa-sha2-nistp256@openssh.com",
];

/// What an operator may do. Each role includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Sees status, tasks and logs.
    Viewer,
    /// Changes the image tags of some services.
    Deployer,
    /// Is root on every host.
    Admin,
}

impl Role {
    /// The role of this name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Viewer, Self::Deployer, Self::Admin]
            .into_iter()
            .find(|role| role.to_string() == name)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Viewer => "viewer",
            Self::Deployer => "deployer",
            Self::Admin => "admin",
        })
    }
}

/// A person or a pipeline. Its name and services satisfy [`is_name`], and its keys come from [`public_key`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operator {
    /// Shown in the lock and the history.
    pub name: String,
    /// What it may do.
    pub role: Role,
    /// Its ssh public keys, without comments.
    pub keys: Vec<String>,
    /// The services that a deployer may release.
    pub services: Vec<String>,
}

/// Whether `text` is safe as a word in a forced command and in a URL.
pub fn is_name(text: &str) -> bool {
    text.len() <= 64
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"._-@".contains(&byte))
}

/// The type and data of an OpenSSH public key line, or `None` if it is something else.
pub fn public_key(line: &str) -> Option<String> {
    let mut words = Some(line.trim())
        .filter(|line| !line.contains('\n'))?
        .split_whitespace();
    let (kind, data) = (words.next()?, words.next()?);
    let (blob, mut fields) = (STANDARD.decode(data).ok()?, Vec::new());
    let mut rest = &blob[..];
    while !rest.is_empty() {
        fields.push(take_string(&mut rest)?);
    }
    let is_known = DECRYPTING.contains(&kind) || LOGIN_ONLY.contains(&kind);
    (is_known && fields.len() > 1 && fields[0] == kind.as_bytes()).then(|| format!("{kind} {data}"))
}

/// Removes a length-prefixed string (RFC 4251, section 5) from the start of `bytes`.
pub fn take_string<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (string, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
    *bytes = rest;
    Some(string)
}

/// Whether the stage's keys can be encrypted to a public key of this type.
pub fn can_decrypt(key: &str) -> bool {
    key.split(' ')
        .next()
        .is_some_and(|kind| DECRYPTING.contains(&kind))
}

impl Operator {
    /// The options of the line of `key`. They include its end, so that a session notices when only the key is replaced.
    pub(crate) fn options(&self, key: &str) -> String {
        let end = key.get(key.len().saturating_sub(KEY_END)..).unwrap_or(key);
        let words = [self.name.clone(), self.role.to_string(), end.to_owned()].into_iter();
        let arguments = Vec::from_iter(words.chain(self.services.clone())).join(" ");
        match self.role {
            Role::Admin => String::new(),
            _ => format!("restrict,command=\"hived access serve {arguments}\" "),
        }
    }
}

/// The admin user's `authorized_keys` below `root`.
pub fn authorized_keys_file(root: &Path) -> io::Result<PathBuf> {
    let admin = fs::read_to_string(root.join("etc/hive/admin"))?;
    Ok(root.join("etc/ssh/authorized_keys.d").join(admin.trim()))
}

/// The operators' lines, signed so that a host can take a newer list from any peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct List {
    /// The stage's key revision.
    pub revision: u64,
    signature: String,
    lines: Vec<String>,
}

impl List {
    /// Renders and signs the lines.
    pub fn new(operators: &[Operator], revision: u64, key: &SigningKey) -> Self {
        let lines = operators.iter().flat_map(|operator| {
            let line =
                |key: &String| format!("{}{key}{COMMENT}{}", operator.options(key), operator.name);
            operator.keys.iter().map(line)
        });
        let mut list = Self {
            revision,
            signature: String::new(),
            lines: lines.collect(),
        };
        list.signature = key.sign_manifest(&list.message());
        list
    }

    /// Not JSON, so that it cannot pass for an upgrade manifest.
    fn message(&self) -> String {
        format!("{HEADER}{}\n{}", self.revision, self.lines.join("\n"))
    }

    /// Whether the stage's seed key signed it.
    pub fn is_signed_by(&self, key: &VerifyingKey) -> bool {
        key.verifies_manifest(&self.message(), &self.signature)
    }

    /// The lines for `authorized_keys`.
    pub fn into_lines(mut self) -> Vec<String> {
        self.lines
            .insert(0, format!("{HEADER}{} {}", self.revision, self.signature));
        self.lines
    }

    /// The list within the text of `authorized_keys`.
    pub fn find(text: &str) -> Option<Self> {
        let header = text.lines().find_map(|line| line.strip_prefix(HEADER))?;
        let (revision, signature) = header.split_once(' ')?;
        let lines = text.lines().filter(|line| line.contains(COMMENT));
        Some(Self {
            revision: revision.parse().ok()?,
            signature: signature.to_owned(),
            lines: lines.map(str::to_owned).collect(),
        })
    }

    /// An older `authorized_keys` without the operators' lines that this list lacks; `None` if it needs no change.
    pub fn prune(&self, text: &str) -> Option<String> {
        Self::find(text).filter(|older| older.revision < self.revision)?;
        let is_kept =
            |line: &&str| !line.contains(COMMENT) || self.lines.iter().any(|kept| kept == line);
        let pruned = String::from_iter(text.lines().filter(is_kept).flat_map(|line| [line, "\n"]));
        (pruned != text).then_some(pruned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(byte: u8) -> String {
        let blob = [b"\0\0\0\x0bssh-ed25519\0\0\0\x20".as_slice(), &[byte; 32]].concat();
        format!("ssh-ed25519 {}", STANDARD.encode(blob))
    }

    #[test]
    fn only_a_bare_public_key_is_one() {
        let key = key(1);
        assert_eq!(
            public_key(&format!(" {key} me@laptop\n")).as_ref(),
            Some(&key)
        );
        for text in [
            format!("command=\"sh\" {key}"),
            format!("{key}\n{key}"),
            key.replace("ssh-ed25519", "ssh-rsa"),
            key[..key.len() - 4].to_owned(),
            String::new(),
        ] {
            assert_eq!(public_key(&text), None, "{text}");
        }
    }

    #[test]
    fn only_a_newer_list_prunes_and_it_adds_nobody() {
        let (signer, _) = SigningKey::generate().unwrap();
        let operator = |name: &str, byte| Operator {
            name: name.into(),
            role: Role::Viewer,
            keys: vec![key(byte)],
            services: Vec::new(),
        };
        let old = List::new(&[operator("stays", 1), operator("leaves", 2)], 1, &signer);
        let text = format!(
            "{} shared\n{}\n",
            key(0),
            old.clone().into_lines().join("\n")
        );
        assert_eq!(List::find(&text), Some(old));
        let next = [operator("stays", 1), operator("joins", 3)];
        assert_eq!(List::new(&next, 1, &signer).prune(&text), None);
        let mut new = List::new(&next, 2, &signer);
        let pruned = new.prune(&text).unwrap();
        let has = |name| pruned.contains(name);
        assert_eq!(
            ["shared", "stays", "leaves", "joins"].map(has),
            [true, true, false, false]
        );
        assert_eq!(new.prune(&pruned), None);
        assert!(new.is_signed_by(&signer.verifying_key()));
        new.lines.pop();
        assert!(!new.is_signed_by(&signer.verifying_key()));
    }
}
