//! Writes the images that a stage runs to `hive.lock`.
//!
//! The lock follows the swarm, so an interrupted command records nothing that was not deployed.

use std::collections::BTreeSet;
use std::path::Path;

use hive_builder::lock::images::{Entry, ImageLock, Key, Pin};
use hive_deploy::images::HostImages;
use hive_deploy::split_image;

use super::choice::Origin;
use super::{Running, Selection, copies, describe, host_images};
use crate::error::Result;
use crate::output;
use crate::workloads::deployment::connected::Connected;
use crate::workloads::release::running_images;

/// Images that a stage runs, and for which it has no entry.
pub(crate) type Unrecorded = Vec<(Key, Pin)>;

/// Edits the lock. A failure is only a warning, since the next deployment keeps what runs.
pub(crate) fn edit(site: &Path, change: impl FnOnce(&mut ImageLock)) {
    match ImageLock::edit(site, change) {
        Ok(true) => output::say("hive.lock has changed; keep it in version control"),
        Ok(false) => {}
        Err(error) => output::warn(&format!("the images were not recorded: {error:#}")),
    }
}

/// Adds entries for a stage that was deployed without them.
pub(crate) fn adopt(site: &Path, stage: &str, images: &Unrecorded) {
    if images.is_empty() {
        return;
    }
    edit(site, |lock| {
        for (key, pin) in images {
            if lock.own(key, stage).is_none() {
                let is_earlier_tag = |old: Key| old.service == key.service && !old.base;
                lock.forget(stage, |entry| !key.base && is_earlier_tag(entry.key()));
                lock.set(key, stage, pin.clone());
            }
        }
    });
}

fn pin(hosts: &HostImages, key: &Key, digest: &str) -> Pin {
    describe::of_hosts(hosts, &format!("{}@{digest}", key.reference))
}

/// The digest of the image that a service's specification pins under the key's tag.
fn pinned_digest(running: &Running, key: &Key) -> Option<String> {
    let image = copies::original(running.get(&key.service)?, &key.reference);
    let (name, digest) = split_image(&image);
    digest.filter(|_| name == key.reference)
}

impl Selection {
    pub fn unrecorded(&self) -> Unrecorded {
        let all = self.services.values();
        all.filter(|it| it.origin == Origin::Registry)
            .filter(|it| self.lock.own(&it.key, self.stage).is_none())
            .filter_map(|it| {
                let digest = it.running_digest.as_ref()?;
                Some((it.key.clone(), pin(&self.hosts, &it.key, digest)))
            })
            .collect()
    }

    /// Records what the services run now. An existing entry moves only if the service's tag was pulled and it is among
    /// the `deployed` ones. The entries of `removed` services are deleted.
    pub async fn record(
        &mut self,
        site: &Path,
        connected: &mut Connected<'_>,
        deployed: &BTreeSet<String>,
        removed: &BTreeSet<String>,
    ) -> Result<()> {
        let running = running_images(&mut connected.swarm).await?;
        let (mut moved, mut obsolete) = (Vec::new(), BTreeSet::new());
        for (name, service) in &self.services {
            let key = &service.key;
            let digest = pinned_digest(&running, key);
            let has_tag = digest.is_some()
                || running
                    .get(name)
                    .is_some_and(|it| split_image(it).0 == key.reference);
            if !has_tag || service.is_substitute || service.origin == Origin::Imported {
                continue;
            }
            let is_refreshed = self.refreshed.contains(name) && deployed.contains(name);
            let is_loaded =
                is_refreshed && digest.is_none() && self.hosts.is_loaded(&key.reference);
            let is_pinned = service.origin == Origin::Registry && !is_loaded;
            let own = self.own_entries(name).map(Entry::key);
            obsolete.extend(own.filter(|old| !is_pinned || old != key));
            let is_unchanged = running.get(name) == self.running.get(name);
            let digest = digest.or(service.running_digest.clone().filter(|_| is_unchanged));
            if let Some(digest) = digest.filter(|_| is_pinned)
                && (self.lock.own(key, self.stage))
                    .is_none_or(|own| is_refreshed && own.pin().digest != digest)
            {
                moved.push((key.clone(), digest));
            }
        }
        let all = self.lock.entries().iter().map(Entry::key);
        obsolete.extend(all.filter(|key| {
            removed.contains(&key.service) && !self.services.contains_key(&key.service)
        }));
        if moved.is_empty() && obsolete.is_empty() {
            return Ok(());
        }
        let change = |lock: &mut ImageLock| {
            lock.forget(self.stage, |entry| obsolete.contains(&entry.key()));
            for (key, digest) in &moved {
                lock.update(key, self.stage, pin(&self.hosts, key, digest));
            }
        };
        edit(site, change);
        let mut lock = self.lock.clone();
        change(&mut lock);
        self.lock = lock;
        Ok(())
    }

    /// The stage's entries for the images that a service runs or ran.
    pub(super) fn own_entries(&self, service: &str) -> impl Iterator<Item = &Entry> {
        self.lock.entries().iter().filter(move |entry| {
            let key = entry.key();
            key.service == service && !key.base && entry.stages().contains(self.stage)
        })
    }
}

/// Moves the stage's entries of the selected services to the digests that they run. Returns the entries that moved, with
/// their old image.
pub(crate) async fn keep_running(
    site: &Path,
    stage: &str,
    connected: &mut Connected<'_>,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Vec<(Key, Pin, Pin)>> {
    let running = running_images(&mut connected.swarm).await?;
    let mut moved = Vec::new();
    for entry in ImageLock::load(site)?.entries() {
        let (key, old) = (entry.key(), entry.pin());
        if entry.stages().contains(stage)
            && !key.base
            && is_selected(&key.service)
            && let Some(digest) = pinned_digest(&running, &key).filter(|it| *it != old.digest)
        {
            moved.push((key, old, digest));
        }
    }
    if moved.is_empty() {
        return Ok(Vec::new());
    }
    // The version and the date are optional, and a rollback must work while a host hangs.
    let hosts = host_images(connected).await.unwrap_or_default();
    let moved = moved.into_iter().map(|(key, old, digest)| {
        let new = pin(&hosts, &key, &digest);
        (key, old, new)
    });
    let moved = Vec::from_iter(moved);
    ImageLock::edit(site, |lock| {
        for (key, _, new) in &moved {
            lock.set(key, stage, new.clone());
        }
    })?;
    Ok(moved)
}
