//! Prefers a seed that `hive setup-hosts` delivered to an outdated one from firmware or instance metadata.

use std::fs;
use std::path::Path;

use hive_inventory::disk::INITRD_SITE_ETC;
use hive_inventory::upgrade::{SEED_OVERRIDE, SeedOverride};

use crate::etc_layer::{self, EtcFile, SiteLayer};
use crate::identity::{self, Identity};
use crate::mounts::SYSROOT;

/// Replaces the identity's seed if there is a valid override for it, and returns the new seed's files.
pub fn apply(identity: &mut Identity, site: &SiteLayer) -> Option<Vec<EtcFile>> {
    let chosen = identity
        .chosen
        .as_mut()
        .filter(|chosen| !chosen.class.is_medium())?;
    let stored: SeedOverride =
        serde_json::from_slice(&fs::read(format!("{SYSROOT}{SEED_OVERRIDE}")).ok()?).ok()?;
    if !stored.replaces.contains(&chosen.seed) {
        return None;
    }
    let seed = identity::seed_key(Path::new(INITRD_SITE_ETC))
        .ok()?
        .open(&stored.text)
        .ok()?;
    let files = etc_layer::render(Some(&seed), site).ok()?;
    // The seed partition holds the delivered seed too, so it differs from the source by design.
    let conflict = format!("the seeds for {} from", seed.host);
    identity
        .notices
        .retain(|notice| !notice.starts_with(&conflict));
    (chosen.seed, chosen.text) = (seed, stored.text);
    Some(files)
}
