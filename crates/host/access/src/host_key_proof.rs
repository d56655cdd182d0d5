//! Proves a replaced ssh host key to a clone that predates the rotation.
//!
//! The proof is the seed key's signature of the host key, in a comment of the host's `authorized_keys`. The header of
//! the [`crate::key_list`] beside it leads from any earlier seed key to the signer.

use hive_inventory::seed::SigningKey;

use crate::key_list::{self, HEADER};

/// Prints both lines. It is a plain command, so that administrators can also run it on hosts of earlier releases.
pub const REQUEST: &str = "grep -h '^# hive-' /etc/ssh/authorized_keys.d/*";
const PREFIX: &str = "# hive-host-key ";

/// A host's ssh key.
pub struct HostKey<'a> {
    /// The host's full name.
    pub host: &'a str,
    /// The type and data of the public key.
    pub key: &'a str,
}

/// The response to [`REQUEST`].
pub(crate) fn lines(authorized_keys: &str) -> impl Iterator<Item = &str> {
    let lines = authorized_keys.lines();
    lines.filter(|line| line.starts_with(HEADER) || line.starts_with(PREFIX))
}

impl HostKey<'_> {
    fn message(&self, revision: u64) -> String {
        format!("{PREFIX}{revision} {} {}", self.host, self.key)
    }

    /// The comment line for a key that was generated at key revision `revision`.
    pub fn proof(&self, revision: u64, seed_key: &SigningKey) -> String {
        let signature = seed_key.sign_manifest(&self.message(revision));
        format!("{PREFIX}{revision} {signature}")
    }

    /// Whether `response` proves it to a clone with this public `seed_key` and key `revision`.
    ///
    /// The clone already knows each valid key up to its own revision, so the proof of a key that has since been
    /// replaced is useless against it.
    pub fn is_proven(&self, response: &str, seed_key: &str, revision: u64) -> bool {
        let rest = |prefix| response.lines().find_map(|line| line.strip_prefix(prefix));
        let check = || {
            let successors = Vec::from_iter(rest(HEADER)?.split(' ').skip(2).map(str::to_owned));
            let signer = *key_list::lineage(seed_key, &successors).last()?;
            let (generated, signature) = rest(PREFIX)?.split_once(' ')?;
            let generated = generated.parse().ok().filter(|number| *number > revision)?;
            Some(key_list::verifies(
                signer,
                &self.message(generated),
                signature,
            ))
        };
        check().unwrap_or(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key_list::{List, StageKeys, successor};

    #[test]
    fn only_a_later_key_from_the_clones_own_stage_is_proven() {
        let [first, second, third, foreign] = [(); 4].map(|()| SigningKey::generate().unwrap().0);
        let key = HostKey {
            host: "a.example",
            key: "ssh-ed25519 NEW",
        };
        let respond = |signer: &SigningKey| {
            let successors = [(&first, &second), (&second, &third)]
                .map(|(old, new)| successor(old, &new.verifying_key()));
            let keys = StageKeys {
                successors: successors.into(),
                ..StageKeys::default()
            };
            let list = List::with_comment(&[], Some(key.proof(5, signer)), keys, signer);
            Vec::from_iter(lines(&list.into_lines().join("\n"))).join("\n")
        };
        let public = |key: &SigningKey| key.verifying_key().to_text();
        let response = respond(&third);
        for known in [&first, &second, &third] {
            assert!(key.is_proven(&response, &public(known), 4));
        }
        assert!(!key.is_proven(&response, &public(&third), 5));
        assert!(!key.is_proven(&response, &public(&foreign), 0));
        assert!(!key.is_proven(&respond(&first), &public(&second), 0));
        assert!(!key.is_proven("", &public(&third), 0));
        for (host, key) in [("b.example", key.key), (key.host, "ssh-ed25519 OTHER")] {
            assert!(!HostKey { host, key }.is_proven(&response, &public(&third), 0));
        }
    }
}
