//! GUIDs as partition tables keep them: the first three fields little-endian (UEFI 2.10, appendix A).

use std::fmt;
use std::str::FromStr;

use sha2::{Digest, Sha256};

/// A GUID, in the order of its bytes on disk.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Guid(pub [u8; 16]);

/// The text is no GUID.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0:?} is not a GUID")]
pub struct GuidError(String);

/// For each byte of the text form, its place on disk.
const ORDER: [usize; 16] = [3, 2, 1, 0, 5, 4, 7, 6, 8, 9, 10, 11, 12, 13, 14, 15];

impl Guid {
    /// No GUID: marks an unused entry.
    pub const ZERO: Self = Self([0; 16]);

    /// A random GUID (version 4, RFC 9562) of 16 random bytes.
    pub fn from_random(mut random: [u8; 16]) -> Self {
        // Version and variant lie in bytes 6 and 8 of the text form.
        random[ORDER[6]] = random[ORDER[6]] & 0x0F | 0x40;
        random[8] = random[8] & 0x3F | 0x80;
        Self(random)
    }

    /// The GUID that belongs to these words (version 8, RFC 9562: made of a hash).
    ///
    /// Derived, not drawn: what hive would write can be told from the disk alone, so work that a
    /// power cut left half done is recognised, and nobody else's partition has it by chance.
    pub fn derived(words: &[&[u8]]) -> Self {
        let mut hash = Sha256::new();
        for word in words {
            // The length keeps two words from reading as two others.
            hash.update((word.len() as u64).to_le_bytes());
            hash.update(word);
        }
        let mut guid = [0; 16];
        guid.copy_from_slice(&hash.finalize()[..16]);
        guid[ORDER[6]] = guid[ORDER[6]] & 0x0F | 0x80;
        guid[8] = guid[8] & 0x3F | 0x80;
        Self(guid)
    }

    /// A GUID from the contract's constants, which are known to be well-formed.
    pub fn known(text: &str) -> Self {
        text.parse().unwrap_or(Self::ZERO)
    }
}

impl FromStr for Guid {
    type Err = GuidError;

    fn from_str(text: &str) -> Result<Self, GuidError> {
        let bad = || GuidError(text.to_owned());
        let dashes = [8, 13, 18, 23];
        let well_formed = text.len() == 36
            && text.bytes().enumerate().all(|(i, b)| {
                if dashes.contains(&i) {
                    b == b'-'
                } else {
                    b.is_ascii_hexdigit()
                }
            });
        if !well_formed {
            return Err(bad());
        }
        let bytes = u128::from_str_radix(&text.replace('-', ""), 16)
            .map_err(|_| bad())?
            .to_be_bytes();
        let mut out = [0; 16];
        for (at, place) in ORDER.iter().enumerate() {
            out[*place] = bytes[at];
        }
        Ok(Self(out))
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, place) in ORDER.iter().enumerate() {
            if [4, 6, 8, 10].contains(&at) {
                f.write_str("-")?;
            }
            write!(f, "{:02X}", self.0[*place])?;
        }
        Ok(())
    }
}

impl fmt::Debug for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
