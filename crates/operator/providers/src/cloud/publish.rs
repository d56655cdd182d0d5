//! Publishing and pruning images.

use anyhow::{Context, ensure};
use hive_builder::bake::record::Record;
use hive_builder::bake::{Format, ImageFile};
use hive_builder::cache::sha256_file;
use serde::Serialize;

use super::api::Upload;
use super::execute::{Inputs, explain};
use super::resource::{Kind, Resource};
use super::retry::{Class, allow};
use super::{Cloud, plan};
use crate::Plan;
use crate::error::Result;

/// Concurrent upload requests.
pub const DEFAULT_JOBS: usize = 32;

/// The result of publishing.
#[derive(Debug, Serialize)]
pub struct Published {
    /// The cloud's identifier of the image.
    pub image: String,
    /// False if the image was already there.
    pub uploaded: bool,
    /// The identifiers of the resources that pruning deleted.
    pub pruned: Vec<String>,
}

impl Cloud<'_> {
    /// Uploads and registers the baked image unless it is already there. `prune` then deletes the
    /// stage's other images that none of its instances uses.
    ///
    /// # Errors
    /// The image was modified after the bake, or a request fails.
    pub fn publish(&self, jobs: usize, prune: bool) -> Result<Published> {
        let _lock = self.lock()?;
        self.check_account()?;
        let (image, uploaded) = self.ensure_image(jobs)?;
        let mut pruned = Vec::new();
        if prune {
            let mut observed = self.observe(true)?;
            pruned.extend(
                plan::prune(&image.name, &observed)
                    .into_iter()
                    .map(|change| change.resource.id),
            );
            self.converge(&mut observed, &Inputs::default(), &|now| {
                plan::prune(&image.name, now)
            })?;
        }
        Ok(Published {
            image: image.id,
            uploaded,
            pruned,
        })
    }

    /// Lists what [`Self::publish`] would do.
    pub fn plan_publish(&self, prune: bool) -> Result<Plan> {
        self.check_account()?;
        let mut changes = Vec::new();
        let name = self.baked().map(|(name, _)| name).unwrap_or_default();
        if name.is_empty() {
            changes.push("bake and publish the image".to_owned());
        } else if usable(&self.api.images().map_err(explain)?, &name).is_none() {
            changes.push(format!("publish image {name}"));
        }
        if prune {
            changes.extend(
                plan::prune(&name, &self.observe(true)?)
                    .iter()
                    .map(ToString::to_string),
            );
        }
        Ok(Plan {
            changes,
            warnings: Vec::new(),
        })
    }

    /// The last bake: its name, which is the start of its SHA-256, and its raw file.
    pub(super) fn baked(&self) -> Option<(String, ImageFile)> {
        let record = Record::load(&self.local.context.images())?;
        let raw = record
            .files
            .into_iter()
            .find(|file| file.format == Format::Raw)?;
        Some((raw.sha256.get(..16)?.to_owned(), raw))
    }

    /// Returns the image, and whether it had to be uploaded.
    pub(super) fn ensure_image(&self, jobs: usize) -> Result<(Resource, bool)> {
        if self.baked().is_none() {
            (self.local.bake)()?;
        }
        self.check_baked_architecture()?;
        let (name, raw) = self
            .baked()
            .context("the stage has no baked image; run `hive bake`")?;
        let upload = Upload {
            name: &name,
            raw: &raw,
            jobs,
            progress: self.local.progress,
        };
        let mut attempt = 1;
        loop {
            let existing = self.api.images().map_err(explain)?;
            match self.publish_once(&upload, &existing) {
                Ok(image) => return Ok((image, attempt > 1 || usable(&existing, &name).is_none())),
                Err(error) if self.pause_to_retry(&error, attempt) => attempt += 1,
                Err(error) => return Err(explain(error.context("cannot publish the image"))),
            }
        }
    }

    fn publish_once(&self, upload: &Upload<'_>, existing: &[Resource]) -> anyhow::Result<Resource> {
        let delete = |resource| {
            allow(
                Class::NotFound,
                self.api.delete(resource, &Default::default()),
            )
        };
        if let Some(image) = usable(existing, upload.name) {
            for temporary in existing
                .iter()
                .filter(|r| r.kind.is_temporary() && r.name == upload.name)
            {
                delete(temporary)?;
            }
            return Ok(image.clone());
        }
        // A seed written into the file would put a host's private keys into the shared image.
        let path = &upload.raw.path;
        let (sha256, _) = sha256_file(path)
            .with_context(|| format!("cannot read {}; run `hive bake`", path.display()))?;
        ensure!(
            sha256 == upload.raw.sha256,
            "{} was modified after the bake; run `hive bake`",
            path.display()
        );
        for failed in existing
            .iter()
            .filter(|r| r.name == upload.name && !r.ready && !r.kind.is_temporary())
        {
            match delete(failed) {
                // An abandoned snapshot is no obstacle, and may be locked until it times out.
                Err(error) if failed.kind == Kind::Snapshot => upload
                    .progress
                    .warn(&format!("{error:#}; run `hive publish --prune` later")),
                result => drop(result?),
            }
        }
        self.api.publish(upload, existing)
    }
}

fn usable<'r>(existing: &'r [Resource], name: &str) -> Option<&'r Resource> {
    existing
        .iter()
        .find(|image| image.is(Kind::Image, name) && image.ready)
}
