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
use serde::{Deserialize, Serialize};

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
    /// The operator with one key, from that key and its [`Self::options`].
    pub(crate) fn of_line(name: &str, line: &str) -> Self {
        let (options, key) = line.rsplit_once("\" ").unwrap_or(("", line));
        let arguments = options.split_once(" serve ").map(|(_, words)| words);
        let mut words = arguments.into_iter().flat_map(|words| words.split(' '));
        Self {
            name: name.to_owned(),
            role: words.nth(1).and_then(Role::named).unwrap_or(Role::Admin),
            keys: vec![key.to_owned()],
            services: words.skip(1).map(str::to_owned).collect(),
        }
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    fn key(byte: u8) -> String {
        let blob = [b"\0\0\0\x0bssh-ed25519\0\0\0\x20".as_slice(), &[byte; 32]].concat();
        format!("ssh-ed25519 {}", STANDARD.encode(blob))
    }

    #[test]
    fn a_line_reads_back() {
        for (role, services) in [
            (Role::Admin, vec![]),
            (Role::Viewer, vec![]),
            (Role::Deployer, vec!["serve".into(), "web".into()]),
        ] {
            let operator = Operator {
                name: "serve".into(),
                role,
                keys: vec![key(1)],
                services,
            };
            let line = operator.options(&key(1)) + &key(1);
            assert_eq!(Operator::of_line("serve", &line), operator);
        }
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
}
