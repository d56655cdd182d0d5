//! The recovery secret and the keys derived from it. Hosts get only ciphertext and a restic password.
//!
//! A kit is the line `hive site 1`, a nonce, and a tar.gz archive sealed with ChaCha20-Poly1305.

use std::fs;

use anyhow::{Context as _, anyhow, bail};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

use crate::context_folder::{self, ContextFolder};
use crate::error::Result;
use crate::site::random;

/// In the context directory.
pub const FILE: &str = "recovery_secret";
const PREFIX: &str = "hive-recovery-";
const LETTERS: usize = 40;
const HEAD: &[u8] = b"hive site 1\n";

/// A recovery secret. It is random, so its keys need no stretching.
pub struct Secret(String);

impl Secret {
    /// Parses a secret as the operator typed it.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let text = hive_system::text::without_bom(text).trim();
        match text.strip_prefix(PREFIX) {
            Some(letters) if letters.len() == LETTERS => Ok(Self(text.to_owned())),
            _ => bail!("a recovery secret is `{PREFIX}` followed by {LETTERS} letters and digits"),
        }
    }

    /// The stage's secret, generated if it has none.
    pub fn of(private: &ContextFolder) -> Result<Self> {
        let (_guard, path) = (private.clone().made()?.lock()?, private.path(FILE));
        if !path.exists() {
            Self::generate(private)?;
        }
        let read = || Self::parse(&fs::read_to_string(&path)?);
        Ok(read().with_context(|| format!("reading {}", path.display()))?)
    }

    /// Stores a new secret in place of the stage's.
    pub(super) fn generate(private: &ContextFolder) -> Result<()> {
        let text = [PREFIX.as_bytes(), &random::letters(LETTERS)?, b"\n"].concat();
        context_folder::write(&private.path(FILE), 0o600, &text)
    }

    /// The secret as text.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    fn derive(&self, purpose: &str, data: &[u8]) -> hmac::Tag {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.0.as_bytes());
        let mut context = hmac::Context::with_key(&key);
        for part in [purpose.as_bytes(), b"\0", data] {
            context.update(part);
        }
        context.sign()
    }

    fn hex(&self, purpose: &str, data: &[u8]) -> String {
        let tag = self.derive(purpose, data);
        hex::encode(tag)
    }

    /// The password of the off-site repository, derived from the secret.
    pub fn restic_password(&self) -> String {
        self.hex("restic", b"")
    }

    /// Identifies an archive without allowing guesses about its content.
    pub fn digest(&self, archive: &[u8]) -> String {
        self.hex("digest", archive)
    }

    fn cipher(&self) -> anyhow::Result<LessSafeKey> {
        let key = UnboundKey::new(&CHACHA20_POLY1305, self.derive("encryption", b"").as_ref());
        Ok(LessSafeKey::new(key.map_err(|_| anyhow!("invalid key"))?))
    }

    /// Encrypts an archive.
    pub fn seal(&self, mut archive: Vec<u8>) -> anyhow::Result<Vec<u8>> {
        let mut nonce = [0; NONCE_LEN];
        random::fill(&mut nonce)?;
        let unique = Nonce::assume_unique_for_key(nonce);
        self.cipher()?
            .seal_in_place_append_tag(unique, Aad::from(HEAD), &mut archive)
            .map_err(|_| anyhow!("encryption failed"))?;
        Ok([HEAD, &nonce, &archive].concat())
    }

    /// Decrypts the result of [`Self::seal`].
    pub fn open(&self, kit: &[u8]) -> anyhow::Result<Vec<u8>> {
        let body = kit.strip_prefix(HEAD).and_then(<[u8]>::split_first_chunk);
        let (nonce, sealed) = body.context("it has an unknown format; use a newer hive")?;
        let (mut sealed, nonce) = (sealed.to_vec(), Nonce::assume_unique_for_key(*nonce));
        match self
            .cipher()?
            .open_in_place(nonce, Aad::from(HEAD), &mut sealed)
        {
            Ok(archive) => Ok(archive.to_vec()),
            Err(_) => bail!("it was encrypted with another recovery secret"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_secret_opens_an_unchanged_kit() {
        let secret = |letter: &str| Secret::parse(&format!("{PREFIX}{}\n", letter.repeat(LETTERS)));
        let (ours, other) = (secret("a").unwrap(), secret("b").unwrap());
        let mut kit = ours.seal(b"keys".to_vec()).unwrap();
        assert_eq!(ours.open(&kit).unwrap(), b"keys");
        assert!(other.open(&kit).is_err() && secret("ab").is_err());
        // Repositories hold a key with this password, so its derivation cannot change.
        assert_eq!(
            ours.restic_password(),
            "8154f2a341cc68f30384c63f73bfcbe295180af7b2940f14e220f30fce347a9f"
        );
        kit[HEAD.len() + NONCE_LEN] ^= 1;
        assert!(ours.open(&kit).is_err());
    }
}
