//! The names of snapshots.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Separates a volume's name from the name of its snapshot. No volume has a `+` in its name.
pub(crate) const SEPARATOR: &str = "+snap.";
const MAX_NAME_LENGTH: usize = 40;
const REPLACED: &str = "hive-replaced-";

/// Why a snapshot exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Kind {
    /// The operator created it.
    Manual,
    /// It is a whole replica that was set aside, and is kept until the operator deletes it.
    Former,
    /// It protects the target of a resync, and is deleted afterwards.
    Resync,
}

/// The name of a snapshot, unique for one volume on one host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct SnapshotName(String);

/// A text that cannot name a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} cannot name a snapshot; use 1 to {MAX_NAME_LENGTH} ASCII letters, digits, `-` and `.`, starting with a letter or digit"
)]
pub struct InvalidSnapshotName(String);

impl SnapshotName {
    /// The name of a snapshot that hive takes at a Unix time.
    pub fn generated(kind: Kind, seconds: u64) -> Self {
        Self(match kind {
            Kind::Manual => format!("manual-{seconds}"),
            Kind::Former => format!("former-{seconds}"),
            Kind::Resync => format!("resync-{seconds}"),
        })
    }

    /// The name of the replica that a [switch](crate::switch) to this generation has replaced, until it is deleted.
    pub fn replaced(generation: u64) -> Self {
        Self(format!("{REPLACED}{generation}"))
    }

    /// Whether it is such a name.
    pub fn is_replaced(&self) -> bool {
        let number = self.0.strip_prefix(REPLACED).and_then(|it| it.parse().ok());
        number.is_some_and(|number: u64| number >= 1 << 40)
    }

    /// The kind that the name stands for.
    pub fn kind(&self) -> Kind {
        match self.0.split_once('-') {
            Some(("former", _)) => Kind::Former,
            Some(("resync", _)) => Kind::Resync,
            _ => Kind::Manual,
        }
    }

    /// The name of a [`Kind::Resync`] snapshot once it is kept as a former replica.
    pub fn to_former(&self) -> Self {
        // A diverged replica is kept in the same second in which its resync starts, so the time alone may be taken.
        Self(format!("former-{}", self.0))
    }

    /// The name of its logical volume.
    pub fn logical_volume(&self, volume: &str) -> String {
        format!("{volume}{SEPARATOR}{}", self.0)
    }
}

impl std::str::FromStr for SnapshotName {
    type Err = InvalidSnapshotName;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        // Without `_`, none of the suffixes that LVM reserves can occur.
        let is_allowed = |c: u8| c.is_ascii_alphanumeric() || b"-.".contains(&c);
        let is_valid = name.len() <= MAX_NAME_LENGTH
            && name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.bytes().all(is_allowed);
        match is_valid {
            true => Ok(Self(name.to_owned())),
            false => Err(InvalidSnapshotName(name.to_owned())),
        }
    }
}

impl TryFrom<String> for SnapshotName {
    type Error = InvalidSnapshotName;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        name.parse()
    }
}

impl From<SnapshotName> for String {
    fn from(name: SnapshotName) -> Self {
        name.0
    }
}

impl fmt::Display for SnapshotName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_names_are_safe_for_lvm_and_a_shell() {
        for name in ["a", "before-2.1", "former-17"] {
            assert_eq!(name.parse::<SnapshotName>().unwrap().to_string(), name);
        }
        for name in ["", "-a", "a b", "a'b", "a/b", "x_tdata", &"x".repeat(41)] {
            assert!(name.parse::<SnapshotName>().is_err(), "{name}");
        }
    }
}
