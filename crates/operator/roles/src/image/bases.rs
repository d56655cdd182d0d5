//! Gives a build the base images that are pinned for it, and records which ones it used.
//!
//! A Dockerfile names its bases by tag, so the engine's tag is pointed at the pinned image before the build.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use anyhow::{Context, Result};
use bollard::models::ImageInspect;
use hive_context::output;
use hive_deploy::split_image;

use super::{Builder, Job};

/// Label: the IDs of the base images by reference, as a JSON object.
const IDS: &str = "hive.build.bases";
/// Label: the same with digests, for the bases that came from a registry.
const DIGESTS: &str = "hive.build.base-digests";

type Labels = HashMap<String, String>;

/// The image to use for a base's tag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BasePin {
    /// Its digest.
    pub digest: String,
    /// Whether an image that was built from another one is outdated. Otherwise the pin only applies to the next build.
    pub is_required: bool,
}

/// Pins by job name and base reference.
pub type BasePins = BTreeMap<(String, String), BasePin>;

/// A registry image that a build used.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct UsedBase {
    /// As the definition names it.
    pub reference: String,
    /// Its digest.
    pub digest: String,
    /// `None` if the engine no longer has it.
    pub image: Option<ImageInspect>,
}

fn pin<'p>(pins: &'p BasePins, job: &Job, reference: &str) -> Option<&'p BasePin> {
    pins.get(&(job.name.clone(), reference.to_owned()))
}

/// Whether two of the jobs need different images under one tag, and so cannot run at the same time.
pub(super) fn conflict(jobs: &[&Job], pins: &BasePins) -> bool {
    let mut digests = BTreeMap::<String, BTreeSet<Option<&String>>>::new();
    for job in jobs {
        for reference in job.bases() {
            let digest = pin(pins, job, reference).map(|pin| &pin.digest);
            let all = digests.entry(split_image(reference).0).or_default();
            all.insert(digest);
        }
    }
    digests.values().any(|all| all.len() > 1)
}

fn repository(reference: &str) -> String {
    let name = split_image(reference).0;
    name.rsplit_once(':').unwrap_or_default().0.to_owned()
}

/// The digests under which the repository of `reference` has the image.
fn digests(image: &ImageInspect, reference: &str) -> Vec<String> {
    let all = image.repo_digests.iter().flatten();
    let own = all.filter(|known| repository(known) == repository(reference));
    own.filter_map(|known| split_image(known).1).collect()
}

fn table(labels: &Labels, name: &str) -> Option<BTreeMap<String, String>> {
    serde_json::from_str(labels.get(name)?).ok()
}

impl Builder<'_> {
    /// The registry images that the job's last build used.
    pub async fn used_bases(&self, job: &Job) -> Result<Vec<UsedBase>> {
        let labels = self.labels(job).await?;
        let mut recorded = table(&labels, DIGESTS).unwrap_or_default();
        let mut used = Vec::new();
        for (reference, id) in table(&labels, IDS).unwrap_or_default() {
            let image = self.engine.inspect(&id).await?;
            // Release 0.4.0 recorded only the ID.
            let found = || digests(image.as_ref()?, &reference).into_iter().next();
            if let Some(digest) = recorded.remove(&reference).or_else(found) {
                used.push(UsedBase {
                    reference,
                    digest,
                    image,
                });
            }
        }
        Ok(used)
    }

    /// Whether the image with these labels was built from the bases that a build would use now.
    pub(super) async fn has_current_bases(
        &self,
        job: &Job,
        pins: &BasePins,
        labels: &Labels,
    ) -> Result<bool> {
        let Some(ids) = table(labels, IDS) else {
            return Ok(false);
        };
        let recorded = table(labels, DIGESTS).unwrap_or_default();
        for reference in job.bases() {
            let has_id = |image: ImageInspect| image.id.as_ref() == ids.get(reference);
            let is_current = match pin(pins, job, reference).filter(|pin| pin.is_required) {
                Some(pin) if recorded.get(reference) == Some(&pin.digest) => true,
                Some(pin) => {
                    let pinned = format!("{}@{}", repository(reference), pin.digest);
                    self.engine.inspect(&pinned).await?.is_some_and(has_id)
                }
                // A base that the engine lacks counts as unchanged, so an air-gapped site needs none.
                None => self.engine.inspect(reference).await?.is_none_or(has_id),
            };
            if !is_current {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes each base available under its tag. Returns the labels that record them.
    pub(super) async fn prepare_bases(&self, job: &Job, pins: &BasePins) -> Result<Labels> {
        let (mut ids, mut used) = (BTreeMap::new(), BTreeMap::new());
        for reference in job.bases() {
            let pinned = self.provide(reference, pin(pins, job, reference)).await?;
            let image = self.engine.inspect(reference).await?;
            let image = image.with_context(|| format!("the engine has no image {reference}"))?;
            let digest = pinned.or_else(|| digests(&image, reference).into_iter().next());
            used.extend(digest.map(|digest| (reference, digest)));
            ids.extend(image.id.map(|id| (reference, id)));
        }
        Ok(Labels::from([
            (IDS.to_owned(), serde_json::to_string(&ids)?),
            (DIGESTS.to_owned(), serde_json::to_string(&used)?),
        ]))
    }

    /// Returns the digest if the pin was used.
    async fn provide(&self, reference: &str, pin: Option<&BasePin>) -> Result<Option<String>> {
        let present = self.engine.inspect(reference).await?;
        let is_loaded = (present.as_ref()).is_some_and(|it| digests(it, reference).is_empty());
        let pin = pin.filter(|pin| !is_loaded || pin.is_required && !self.force);
        if self.force || present.is_none() && pin.is_none() {
            match self.engine.pull(reference).await {
                Ok(()) => return Ok(None),
                Err(error) if pin.is_some() => {
                    output::warn(&format!("{error:#}; using the image in hive.lock"));
                }
                Err(error) if present.is_some() => {
                    output::warn(&format!("{error:#}; using the host's copy"));
                }
                Err(error) => return Err(error),
            }
        }
        let Some(BasePin { digest, .. }) = pin else {
            return Ok(None);
        };
        let pinned = format!("{}@{digest}", repository(reference));
        if self.engine.inspect(&pinned).await?.is_none() {
            self.engine.pull(&pinned).await.with_context(|| {
                format!("the base image that hive.lock pins for {reference} is unavailable (`hive build-images --force` takes the tag's current image)")
            })?;
        }
        self.engine.tag(&pinned, &split_image(reference).0).await?;
        Ok(Some(digest.clone()))
    }
}
