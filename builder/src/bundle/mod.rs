//! Bundles: one file with the packages and container images of a stage, for disconnected sites.
//!
//! A bundle is an uncompressed tar archive:
//!
//! ```text
//! bundle.json          the index: the lock, and the digest and size of every blob
//! bundle.sha256        the digest of the index, which is the bundle's checksum
//! blobs/sha256/HEX     each package, layer, configuration and manifest once, sorted
//! ```
//!
//! The index determines every other byte, so [`Reader`] verifies the whole file in one pass.

mod imported;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::{BTreeMap, BTreeSet};

use hive_inventory::architecture::Architecture;
use serde::{Deserialize, Serialize};

use crate::bake::container::PackageLayer;
use crate::lock::Lock;
use crate::oci::{Descriptor, Digest};
pub use imported::Imported;
pub use reader::Reader;
pub use writer::Writer;

const VERSION: u32 = 1;
const INDEX: &str = "bundle.json";
const CHECKSUM: &str = "bundle.sha256";
/// The step's name in progress reports.
const STEP: &str = "bundle";

/// The contents of a bundle.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Index {
    version: u32,
    /// Name of the site.
    pub site: String,
    /// Name of the stage.
    pub stage: String,
    /// The stage's part of `hive.lock`.
    pub lock: Lock,
    /// Images from a registry or archive, by the reference that the inventory uses.
    pub images: BTreeMap<String, Descriptor>,
    /// Images from the lock. Their configuration comes from the inventory.
    pub layers: Vec<PackageLayer>,
    /// Size of every blob.
    blobs: BTreeMap<Digest, u64>,
}

impl Index {
    fn architecture(&self) -> Architecture {
        crate::bake::packages::architecture(&self.lock, &self.stage)
    }

    /// Checks that the bundle is for hosts of this architecture.
    pub fn check_architecture(&self, expected: Architecture) -> anyhow::Result<()> {
        let found = self.architecture();
        anyhow::ensure!(
            found == expected,
            "the bundle is for {found}, but `image.architecture` is {expected}; create it again with this inventory"
        );
        Ok(())
    }

    /// Total size of the blobs in bytes.
    pub fn size(&self) -> u64 {
        self.blobs
            .values()
            .fold(0, |sum, size| sum.saturating_add(*size))
    }

    /// Names the package sets that `lock` pins differently from the bundle.
    pub fn conflicts(&self, lock: &Lock) -> Vec<&str> {
        let pins = |lock: &Lock, set: &str| -> BTreeSet<String> {
            lock.set(set)
                .iter()
                .map(|package| package.sha256.clone())
                .collect()
        };
        let sets = self.lock.sets.iter().map(|set| set.name.as_str());
        sets.filter(|set| lock.request(set).is_some() && pins(lock, set) != pins(&self.lock, set))
            .collect()
    }
}
