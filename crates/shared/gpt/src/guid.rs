//! GUIDs as partition tables keep them: the first three fields little-endian (UEFI 2.10, appendix A).

use std::fmt;
use std::str::FromStr;

use sha2::{Digest, Sha256};
use uuid::fmt::Hyphenated;
use uuid::{Builder, Uuid, Variant, Version};

/// A GUID, in the order of its bytes on disk.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Guid(pub [u8; 16]);

impl Guid {
    /// No GUID: marks an unused entry.
    pub const ZERO: Self = Self([0; 16]);

    /// A random GUID (version 4, RFC 9562) of 16 random bytes.
    pub fn from_random(random: [u8; 16]) -> Self {
        Self::with_version(random, Version::Random)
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
        Self::with_version(crate::field(&hash.finalize(), 0), Version::Custom)
    }

    /// A GUID from the contract's constants, which are known to be well-formed.
    pub fn known(text: &str) -> Self {
        text.parse().unwrap_or(Self::ZERO)
    }

    fn with_version(bytes: [u8; 16], version: Version) -> Self {
        let builder = Builder::from_bytes_le(bytes).with_variant(Variant::RFC4122);
        Self(builder.with_version(version).as_uuid().to_bytes_le())
    }
}

impl FromStr for Guid {
    type Err = uuid::Error;

    fn from_str(text: &str) -> Result<Self, uuid::Error> {
        Ok(Self(text.parse::<Hyphenated>()?.as_uuid().to_bytes_le()))
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}", Uuid::from_bytes_le(self.0))
    }
}

impl fmt::Debug for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirrored::LVM;

    #[test]
    fn text_and_bytes_agree() {
        let text = "E6D6D379-F507-44C2-A23C-238F2A3DF928";
        assert_eq!((text.parse(), LVM.to_string()), (Ok(LVM), text.into()));
        assert!(text[1..].parse::<Guid>().is_err());
    }

    #[test]
    fn random_ones_are_version_4() {
        let text = Guid::from_random([0xFF; 16]).to_string();
        assert_eq!(text, "FFFFFFFF-FFFF-4FFF-BFFF-FFFFFFFFFFFF");
    }

    /// Existing disks are recognized by this derivation.
    #[test]
    fn derived_ones_never_change() {
        let one = Guid::derived(&[b"a", b"bc"]);
        assert_eq!(one.to_string(), "A1CC8A9A-C6B6-8EC0-BD3F-BC756AED625D");
        assert_ne!(one, Guid::derived(&[b"ab", b"c"]));
    }
}
