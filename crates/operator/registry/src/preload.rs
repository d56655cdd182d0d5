//! Images for install media, which `hive-preload-images.service` loads at first boot.
//!
//! Services pin images by digest, and `docker load` records no digest in the overlay2 image store.
//! The media therefore also carry the engine's initial reference table.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context, Result};
use hive_builder::oci::archive;

use crate::{Name, Pulled};

/// Writes `images.tar` and `repositories.json` into `dir`. Keys are references as deployed.
///
/// # Errors
/// A reference is invalid, a blob is damaged, or writing fails.
pub fn write(images: &BTreeMap<String, Pulled>, dir: &Path) -> Result<()> {
    let mut tagged = Vec::new();
    let mut table: BTreeMap<String, BTreeMap<String, &str>> = BTreeMap::new();
    for (reference, Pulled { image, digest }) in images {
        let name = Name::parse(reference)?;
        let repository = name.familiar();
        tagged.push((
            format!("{}/{}:{}", name.registry(), name.0.repository(), name.tag()),
            image.clone(),
        ));
        let pinned = format!("{repository}@{digest}");
        table
            .entry(repository)
            .or_default()
            .insert(pinned, image.id());
    }
    let write = || {
        let table = serde_json::to_vec(&BTreeMap::from([("Repositories", &table)]))?;
        fs::write(dir.join("repositories.json"), table)?;
        archive::write(&tagged, File::create(dir.join("images.tar"))?)
    };
    write().with_context(|| format!("writing images to {}", dir.display()))
}
