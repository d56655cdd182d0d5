//! Installed images with which a thief could unlock disks that are bound to Secure Boot.

use anyhow::{Result, ensure};
use hive_gpt::blockdev::{Disk as _, FileDisk};
use hive_inventory::encryption::{DIRECTORY, ETC_DISK_ENCRYPTION};
use hive_inventory::upgrade::RUN_LOCK;
use hive_system::LockFile;

use super::Agent;
use crate::changes::{self, Weakness};
use crate::slots::esp::{Esp, UKIS, uki_path};
use crate::uki;

/// Caches [`Agent::notices`] until the installed images change.
pub(super) const NOTICES: &str = "/run/hive/image-notices.json";

struct UnsafeImage {
    path: String,
    version: String,
    weakness: Weakness,
}

fn find(esp: &mut Esp<'_>, running: &str) -> Result<Vec<UnsafeImage>> {
    let mut found = Vec::new();
    for (path, _) in esp.own_files(UKIS)? {
        // Boot loaders and incomplete files have no description.
        if path != uki_path(running)
            && let Ok(description) = uki::describe(&esp.volume.read_file(&path)?)
            && description.image.image_version != running
            && let Some(weakness) = changes::weakness(&description.settings)
        {
            found.push(UnsafeImage {
                path,
                version: description.image.image_version,
                weakness,
            });
        }
    }
    Ok(found)
}

fn notice(image: &UnsafeImage) -> String {
    let reason = match image.weakness {
        Weakness::Unbound => "was baked without `disks: secure-boot`",
        Weakness::ImportsCredentials => "takes systemd credentials from SMBIOS strings",
    };
    format!(
        "image {} in the boot menu {reason}, so whoever has the machine can unlock its disks; when you need no rollback, run `sudo hived upgrade prune-images` on the host",
        image.version
    )
}

impl Agent {
    fn has_bound_disks(&self) -> bool {
        let setting = self.text(&format!("/etc/{ETC_DISK_ENCRYPTION}"));
        setting.is_ok_and(|text| changes::is_bound(&text)) && self.path(DIRECTORY).exists()
    }

    /// One status notice per unsafe image. It does not wait for another agent.
    pub fn notices(&self) -> Vec<String> {
        if !self.has_bound_disks() {
            return Vec::new();
        }
        let check = || -> Result<Vec<String>> {
            let lock = LockFile::create(self.path(RUN_LOCK))?;
            if lock.try_lock().is_err() {
                return Ok(Vec::new());
            }
            let (disk, running) = self.disk(FileDisk::read_only)?;
            let notices =
                Vec::from_iter(find(&mut Esp::open(&disk)?, &running)?.iter().map(notice));
            self.store(NOTICES, &notices)?;
            Ok(notices)
        };
        self.load(NOTICES)
            .or_else(|_| check())
            .unwrap_or_else(|error| vec![format!("cannot check the installed images: {error:#}")])
    }

    /// Erases the unsafe images with a selected weakness, and returns their versions. The caller holds the lock.
    pub(super) fn prune_images(&self, selects: fn(Weakness) -> bool) -> Result<Vec<String>> {
        if !self.has_bound_disks() {
            return Ok(Vec::new());
        }
        let state = self.state()?;
        ensure!(
            state.is_accepted() && !state.is_restarting,
            "the running image is on trial, or the host is restarting; try again when the upgrade is done"
        );
        let (disk, running) = self.disk(FileDisk::read_write)?;
        let mut esp = Esp::open(&disk)?;
        let mut images = find(&mut esp, &running)?;
        images.retain(|image| selects(image.weakness));
        self.remove(NOTICES)?;
        for image in &images {
            // The ESP holds one other image, so no entry names a remaining one.
            esp.accept(&running, None)?;
            esp.volume.remove_atomically(&image.path)?;
        }
        // A removed file could be recovered, and its signature is still valid.
        esp.volume.wipe_unused()?;
        disk.flush()?;
        Ok(images.into_iter().map(|image| image.version).collect())
    }
}
