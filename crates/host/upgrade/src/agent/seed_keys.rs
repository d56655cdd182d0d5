//! Replaces the key that signs seeds and upgrades. Being root is the only authorization, so a lost key can be replaced.

use anyhow::{Context, Result, ensure};
use hive_fat::Volume;
use hive_firstboot::encryption::Store;
use hive_firstboot::state::write_lasting;
use hive_gpt::blockdev::{Disk, FileDisk, Window};
use hive_inventory::disk::{ETC_SEED_KEY, NAME_SEED, SEED_FILE};
use hive_inventory::seed::VerifyingKey;
use hive_inventory::upgrade::ESP_SEED_KEYS;

use super::Agent;
use crate::protocol::KeyState;
use crate::slots::esp::Esp;
use crate::uki;

/// On the ESP: the images that ran during a rotation, and so are known to read [`ESP_SEED_KEYS`].
const ESP_IMAGES: &str = "loader/hive-seed-images.txt";

fn stored_seed(disk: &dyn Disk) -> Option<String> {
    let table = hive_gpt::read(disk).ok()?.table;
    let partition = table.named(NAME_SEED)?;
    let mut volume = Volume::open(Window::new(disk, partition.offset(), partition.bytes())).ok()?;
    String::from_utf8(volume.read_file(SEED_FILE).ok()?).ok()
}

fn lines(esp: &mut Esp<'_>, path: &str) -> Result<Vec<String>> {
    let text = String::from_utf8(esp.read(path)?.unwrap_or_default())?;
    Ok(text.lines().map(str::to_owned).collect())
}

/// Refuses an installed image that might reject the host's seed.
pub(super) fn check_image(esp: &mut Esp<'_>, version: &str) -> Result<()> {
    let keys = lines(esp, ESP_SEED_KEYS)?;
    let settings = uki::describe(&esp.uki(version)?)?.settings;
    let baked = settings.get(ETC_SEED_KEY).map_or("", |key| key.trim());
    ensure!(
        keys.is_empty()
            || keys.iter().any(|key| key == baked)
            || lines(esp, ESP_IMAGES)?.iter().any(|image| image == version),
        "image {version} has a seed key that was replaced; bake the image you want and run `hive upgrade`"
    );
    Ok(())
}

impl Agent {
    pub(super) fn key_state(&self) -> Result<KeyState> {
        let text = self.text(&format!("/etc/{ETC_SEED_KEY}"))?;
        let seed_keys: Vec<String> = text.lines().map(str::to_owned).collect();
        let seed = match Store::new(&self.root).seed_text() {
            Some(text) => text,
            None => stored_seed(&self.disk(FileDisk::read_only)?.0).unwrap_or_default(),
        };
        let has_signed =
            |key: &&String| VerifyingKey::from_text(key).is_ok_and(|key| key.open(&seed).is_ok());
        Ok(KeyState {
            machine_id: self.text("/etc/machine-id")?.trim().to_owned(),
            signer: seed_keys.iter().find(has_signed).cloned(),
            seed_keys,
        })
    }

    pub(super) fn add_seed_key(&self, key: &str) -> Result<()> {
        let _lock = self.lock()?;
        let mut keys = self.key_state()?.seed_keys;
        keys.retain(|known| known != key);
        keys.push(key.to_owned());
        self.install_seed_keys(&keys.join("\n"))
    }

    /// Drops all other keys.
    pub(super) fn keep_seed_key(&self, key: &str) -> Result<()> {
        let _lock = self.lock()?;
        ensure!(
            self.key_state()?.signer.as_deref() == Some(key),
            "the stored seed is not signed with this key, so the host would not boot with it"
        );
        self.install_seed_keys(key)
    }

    /// `/etc` comes last: the CLI repeats a request until it sees the result there.
    fn install_seed_keys(&self, keys: &str) -> Result<()> {
        let text = VerifyingKey::from_text(keys)?.to_text() + "\n";
        let (disk, running) = self.disk(FileDisk::read_write)?;
        let mut esp = Esp::open(&disk)?;
        let mut images = lines(&mut esp, ESP_IMAGES)?;
        if !images.contains(&running) {
            images.push(running);
            esp.volume
                .write_atomically(ESP_IMAGES, images.join("\n").as_bytes())?;
        }
        esp.volume
            .write_atomically(ESP_SEED_KEYS, text.as_bytes())?;
        disk.flush()?;
        let store = Store::new(&self.root);
        if store.exists() {
            store
                .save_seed_keys(&text)
                .context("storing the seed keys")?;
        }
        write_lasting(
            &self.path("/etc").join(ETC_SEED_KEY),
            0o644,
            text.as_bytes(),
        )
        .context("installing the seed keys")
    }
}
