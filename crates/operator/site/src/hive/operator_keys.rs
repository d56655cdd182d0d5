//! Reads an operator's public keys as people paste them, and names what is wrong without quoting it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hive_access::operators::{public_key, take_string};

use crate::yaml::tree::{Node, Value};

const QUOTE: &str = "put the whole line in quotes, or remove its comment";
const COPY: &str = "write the line of a file such as id_ed25519.pub";
const NEW_KEY: &str = "create a key with `ssh-keygen -t ed25519`";
/// sshd refuses smaller keys.
const MIN_RSA_BITS: usize = 1024;

/// Why a value is not a key.
pub(super) struct Mistake {
    /// Follows "a key of operator NAME".
    pub cause: &'static str,
    pub help: &'static str,
}

fn is_key_type(word: &str) -> bool {
    ["ssh-", "ecdsa-sha2-", "sk-ssh-", "sk-ecdsa-"]
        .iter()
        .any(|start| word.starts_with(start))
}

/// The keys in one value: one per line, as in a forge's `USER.keys`. `follows_key` is true after a key in the same list.
pub(super) fn read(node: &Node, follows_key: bool) -> Result<Vec<String>, Mistake> {
    let fail = |cause, help| Err(Mistake { cause, help });
    let text = match (&node.value, node.as_text()) {
        (_, Some(text)) => hive_system::text::without_bom(text),
        (Value::Map(entries), _) if entries.iter().any(|entry| is_key_type(&entry.key)) => {
            return fail("has a comment that YAML split at `: `", QUOTE);
        }
        (Value::List(items), _) => {
            let keys: Result<Vec<_>, _> = items.iter().map(|item| read(item, false)).collect();
            return keys.map(|keys| keys.concat());
        }
        (Value::Null, _) => "",
        _ => return fail("is not an ssh public key", COPY),
    };
    if text.contains("PRIVATE KEY") || text.contains("PuTTY-User-Key-File") {
        return fail(
            "is a private key",
            "remove it and write the public key; if it was committed, replace the key pair",
        );
    } else if text.contains("BEGIN SSH2 PUBLIC KEY") {
        return fail(
            "is in the format of RFC 4716",
            "convert it with `ssh-keygen -i -f FILE`",
        );
    } else if text.contains("BEGIN PUBLIC KEY") {
        return fail(
            "is in PEM format",
            "convert it with `ssh-keygen -i -m PKCS8 -f FILE`",
        );
    } else if text.contains("BEGIN RSA PUBLIC KEY") {
        return fail(
            "is in PEM format",
            "convert it with `ssh-keygen -i -m PEM -f FILE`",
        );
    }
    let mut keys = Vec::new();
    let lines = text.lines().map(str::trim);
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        keys.push(read_line(line, follows_key)?);
    }
    match keys.is_empty() {
        true => fail("is empty", COPY),
        false => Ok(keys),
    }
}

fn read_line(line: &str, follows_key: bool) -> Result<String, Mistake> {
    let fail = |cause, help| Err(Mistake { cause, help });
    let words = line.split(|c: char| c.is_whitespace() || c == ',');
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));
    let starts_key = |pair: &&[&str]| is_key_type(pair[0]) && pair[1].starts_with("AAAA");
    let count = words.windows(2).filter(starts_key).count();
    let first = words.first().copied().unwrap_or_default();
    match public_key(line) {
        _ if count > 1 => fail(
            "has several keys on one line",
            "write a list with one key in each item",
        ),
        Some(key) if rsa_bits(&key).is_some_and(|bits| bits < MIN_RSA_BITS) => {
            fail("is an RSA key that is too short for sshd", NEW_KEY)
        }
        Some(key) if is_complete(&key) => Ok(key),
        _ if first.ends_with("-cert-v01@openssh.com") => fail(
            "is a certificate",
            "write the public key that it was issued for",
        ),
        _ if first == "ssh-dss" => fail("is a DSA key, which OpenSSH no longer accepts", NEW_KEY),
        _ if is_key_type(first) => fail(
            "has damaged or incomplete data",
            "copy the whole line again, without line breaks",
        ),
        _ if count == 1 => fail(
            "has options or a host name before the key's type",
            "remove them; `role` limits what an operator may do",
        ),
        _ if first.starts_with("AAAA") => fail("lacks its type, such as ssh-ed25519", COPY),
        _ if first.starts_with("SHA256:") => fail("is a fingerprint", COPY),
        _ if line.ends_with(".pub") => fail(
            "is the name of a file",
            "write the file's content, or \"{{ lookup('file', 'keys/NAME.pub') }}\"",
        ),
        _ if follows_key => fail("seems to be a comment that YAML split at `,`", QUOTE),
        _ => fail("is not an ssh public key", COPY),
    }
}

/// The fields after the type of a key from [`public_key`].
fn fields(key: &str) -> Vec<Vec<u8>> {
    let data = key.split(' ').nth(1).unwrap_or_default();
    let blob = STANDARD.decode(data).unwrap_or_default();
    let mut rest = &blob[..];
    let fields = std::iter::from_fn(|| take_string(&mut rest).map(<[u8]>::to_vec));
    fields.skip(1).collect()
}

/// Data that was cut between two fields still decodes.
fn is_complete(key: &str) -> bool {
    let fields = fields(key);
    match key.split(' ').next().unwrap_or_default() {
        "ssh-ed25519" => matches!(&fields[..], [point] if point.len() == 32),
        "sk-ecdsa-sha2-nistp256@openssh.com" => fields.len() == 3,
        _ => fields.len() == 2,
    }
}

/// The size of an RSA key.
pub(super) fn rsa_bits(key: &str) -> Option<usize> {
    let fields = fields(key.starts_with("ssh-rsa ").then_some(key)?);
    let modulus = fields.get(1)?;
    let start = modulus.iter().position(|byte| *byte != 0)?;
    Some((modulus.len() - start) * 8 - modulus[start].leading_zeros() as usize)
}
