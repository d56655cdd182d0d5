//! Decrypts ansible-vault's formats 1.1 and 1.2.

use std::num::NonZeroU32;

use ctr::cipher::{KeyIvInit, StreamCipher};
use hive_system::text::without_bom;
use ring::{hmac, pbkdf2};

use crate::{Error, ErrorKind, Surroundings};

/// How every encrypted text begins.
pub const HEADER: &str = "$ANSIBLE_VAULT";

const ITERATIONS: NonZeroU32 = NonZeroU32::new(10_000).unwrap();
const SET_PASSWORD: &str = "run `hive set vault_password_file FILE` or set ANSIBLE_VAULT_PASSWORD_FILE; \
    `ansible-vault decrypt` removes the encryption";

/// Whether `text` is encrypted.
pub fn is_encrypted(text: &str) -> bool {
    without_bom(text).trim_start().starts_with(HEADER)
}

/// Decrypts `text` with the first password that matches. `what` names it in errors.
///
/// # Errors
/// No password is set or matches, or the text is damaged.
pub fn decrypt(what: &str, text: &str, surroundings: &dyn Surroundings) -> Result<String, Error> {
    let plaintext = String::from_utf8(open(what, text, surroundings)?);
    plaintext
        .inspect(|text| crate::redact::remember(text))
        .map_err(|_| {
            failure(
                what,
                "its content is not UTF-8",
                "encode it as Base64 before encrypting it",
            )
        })
}

/// The content of a file as Ansible's `copy` gives it: decrypted if it is encrypted, and otherwise unchanged.
///
/// # Errors
/// As [`decrypt`], except that the content may be binary.
pub fn content(
    what: &str,
    bytes: Vec<u8>,
    surroundings: &dyn Surroundings,
) -> Result<Vec<u8>, Error> {
    match std::str::from_utf8(&bytes) {
        Ok(text) if is_encrypted(text) => open(what, text, surroundings),
        _ => Ok(bytes),
    }
}

fn failure(what: &str, cause: &str, next: &str) -> Error {
    Error::new(
        ErrorKind::Encrypted,
        format!("{what} is encrypted by ansible-vault, but {cause}"),
    )
    .with_next_step(next)
}

fn open(what: &str, text: &str, surroundings: &dyn Surroundings) -> Result<Vec<u8>, Error> {
    let error = |cause: &str, next: &str| failure(what, cause, next);
    let passwords = surroundings
        .vault_passwords()
        .map_err(|cause| error(&cause.to_string(), SET_PASSWORD))?;
    if passwords.is_empty() {
        return Err(error(
            "no vault password is set (`vault_identity_list` of ansible.cfg is not read)",
            SET_PASSWORD,
        ));
    }
    let envelope = Envelope::parse(text).ok_or_else(|| {
        error(
            "it is damaged or not in format 1.1 or 1.2",
            "restore it or encrypt it again",
        )
    })?;
    let plaintext = passwords
        .iter()
        .find_map(|password| envelope.open(password));
    plaintext.ok_or_else(|| {
        error(
            "the password is wrong or the text was altered",
            SET_PASSWORD,
        )
    })
}

struct Envelope {
    salt: Vec<u8>,
    tag: Vec<u8>,
    ciphertext: Vec<u8>,
}

impl Envelope {
    fn parse(text: &str) -> Option<Self> {
        let (header, body) = text.split_once(HEADER)?.1.split_once(['\n', '\r'])?;
        let ["", "1.1" | "1.2", "AES256", ..] = Vec::from_iter(header.trim().split(';'))[..] else {
            return None;
        };
        let body = hex::decode(String::from_iter(body.split_whitespace())).ok()?;
        let mut fields = body.splitn(3, |byte| *byte == b'\n');
        let mut field = || hex::decode(fields.next()?).ok();
        Some(Self {
            salt: field()?,
            tag: field()?,
            ciphertext: field()?,
        })
    }

    fn open(&self, password: &[u8]) -> Option<Vec<u8>> {
        let mut keys = [0; 80];
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            ITERATIONS,
            &self.salt,
            password,
            &mut keys,
        );
        let (cipher_key, hmac_key, counter) = (&keys[..32], &keys[32..64], &keys[64..]);
        hmac::verify(
            &hmac::Key::new(hmac::HMAC_SHA256, hmac_key),
            &self.ciphertext,
            &self.tag,
        )
        .ok()?;
        let mut text = self.ciphertext.clone();
        ctr::Ctr128BE::<aes::Aes256>::new_from_slices(cipher_key, counter)
            .ok()?
            .apply_keystream(&mut text);
        // PKCS #7 padding.
        text.truncate(text.len().checked_sub(usize::from(*text.last()?))?);
        Some(text)
    }
}
