//! Seed keys that `hive keys rotate seed` installed in place of the image's.

use std::fs;
use std::path::Path;

use hive_fat::Volume;
use hive_gpt::blockdev::{Disk, FileDisk, Window};
use hive_inventory::disk::{ETC_SEED_KEY, INITRD_SITE_ETC, NAME_ESP};
use hive_inventory::seed::VerifyingKey;
use hive_inventory::upgrade::ESP_SEED_KEYS;

use crate::block_scan::DiskInfo;
use crate::seed_source::{Class, Source};

/// The keys on a disk's ESP, if it has any.
pub fn installed(disk: &dyn Disk) -> Option<VerifyingKey> {
    let table = hive_gpt::read(disk).ok()?.table;
    let esp = table.named(NAME_ESP)?;
    let mut volume = Volume::open(Window::new(disk, esp.offset(), esp.bytes())).ok()?;
    let text = String::from_utf8(volume.read_file(ESP_SEED_KEYS).ok()?).ok()?;
    VerifyingKey::from_text(&text).ok()
}

/// Puts the boot disk's keys into the site layer, from where they also reach `/etc`.
pub(crate) fn adopt(boot_disk: &DiskInfo) -> Option<VerifyingKey> {
    replace(installed(&FileDisk::read_only(&boot_disk.path()).ok()?)?)
}

/// Puts these keys into the site layer.
pub(crate) fn replace(keys: VerifyingKey) -> Option<VerifyingKey> {
    let path = Path::new(INITRD_SITE_ETC).join(ETC_SEED_KEY);
    fs::write(path, keys.to_text() + "\n").ok()?;
    Some(keys)
}

/// Firmware and instance metadata keep the seed of the replaced key, which must not block the boot disk's.
pub(crate) fn drop_superseded(sources: &mut Vec<Source>, keys: &VerifyingKey) {
    let is_valid = |source: &Source| {
        let mut texts = source.documents.iter().flat_map(|document| &document.text);
        texts.any(|text| keys.open(text).is_ok())
    };
    if sources
        .iter()
        .any(|source| source.class == Class::BootDisk && is_valid(source))
    {
        sources.retain(|source| source.class.is_medium() || is_valid(source));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seed_choice::world::{World, one};

    #[test]
    fn metadata_with_the_replaced_key_yields_to_the_boot_disk() {
        let (old, new) = (World::new(), World::new());
        let keys = new.key.clone().unwrap();
        let mut sources = vec![one(Class::FwCfg, old.text("a", None))];
        drop_superseded(&mut sources, &keys);
        assert_eq!(sources.len(), 1);
        sources.push(one(Class::BootDisk, new.text("a", None)));
        drop_superseded(&mut sources, &keys);
        assert_eq!(new.chosen(&sources).class, Class::BootDisk);
    }
}
