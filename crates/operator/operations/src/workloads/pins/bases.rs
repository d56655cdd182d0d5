//! Pins the registry images from which the site builds its own.

use hive_builder::lock::images::{Entry, ImageLock, Key, Pin};
use hive_roles::image::{BasePin, BasePins, Builder, Job};
use hive_site::service::built_name;

use super::describe;
use super::record::{self, Unrecorded};
use crate::error::Result;
use crate::site::phase_context::Context;

/// The builds of a run, each with its service.
pub(crate) struct Bases<'a> {
    context: &'a Context<'a>,
    builder: &'a Builder<'a>,
    jobs: Vec<(&'a str, &'a Job)>,
}

/// The key of a base, unless it names a digest or the site builds it.
fn key(service: &str, job: &Job, reference: &str) -> Option<Key> {
    let registry = job.repository.strip_suffix(&job.name)?;
    let is_built = reference.starts_with(&format!("{registry}{}", built_name("")));
    (!is_built && !reference.contains('@')).then(|| Key {
        base: true,
        ..super::key(service, reference)
    })
}

impl<'a> Bases<'a> {
    pub fn new(
        context: &'a Context<'a>,
        builder: &'a Builder<'a>,
        services: impl IntoIterator<Item = &'a str>,
        jobs: &'a [Job],
    ) -> Self {
        Self {
            context,
            builder,
            jobs: services.into_iter().zip(jobs).collect(),
        }
    }

    /// The bases of a job's last build.
    async fn used(&self, service: &str, job: &Job) -> Result<Vec<(Key, Pin)>> {
        let used = self.builder.used_bases(job).await?.into_iter();
        let used = used.filter(|base| job.bases().contains(&base.reference));
        let pins = used.filter_map(|base| {
            let image = base.image.unwrap_or_default();
            let labels = image.config.and_then(|config| config.labels);
            let pin = describe::pin_at(&base.digest, labels, image.created.as_deref());
            Some((key(service, job, &base.reference)?, pin))
        });
        Ok(pins.collect())
    }

    /// The pins for the builds, and the bases that images were built from before the stage had entries for them.
    pub async fn pins(&self) -> Result<(BasePins, Unrecorded)> {
        let stage = self.context.stage.name.name();
        let mut lock = ImageLock::load(&self.context.folder.root)?;
        let (mut pins, mut unrecorded) = (BasePins::new(), Unrecorded::new());
        for &(service, job) in &self.jobs {
            let keys = job.bases().iter();
            let keys = keys.filter_map(|base| Some((base, key(service, job, base)?)));
            let keys = Vec::from_iter(keys);
            if keys.iter().any(|(_, key)| lock.own(key, stage).is_none()) {
                for (key, pin) in self.used(service, job).await? {
                    if lock.own(&key, stage).is_none() {
                        lock.set(&key, stage, pin.clone());
                        unrecorded.push((key, pin));
                    }
                }
            }
            for (reference, key) in keys {
                let pin = lock.inherited(&key, stage).map(|entry| BasePin {
                    digest: entry.pin().digest,
                    is_required: entry.stages().contains(stage),
                });
                pins.extend(pin.map(|pin| ((job.name.clone(), reference.clone()), pin)));
            }
        }
        Ok((pins, unrecorded))
    }

    /// Records the bases of the images as they are now. An entry moves only if the job is in `forced`.
    pub async fn record(&self, forced: &[String]) -> Result<()> {
        let (site, stage) = (&self.context.folder.root, self.context.stage.name.name());
        let mut all = Vec::new();
        for &(service, job) in &self.jobs {
            all.push((service, job, self.used(service, job).await?));
        }
        record::edit(site, |lock| {
            for (service, job, used) in all {
                let is_forced = forced.contains(&job.name);
                let is_kept = |locked: &Key| match is_forced {
                    true => used.iter().any(|(key, _)| key == locked),
                    false => (job.bases().iter())
                        .any(|it| key(service, job, it).as_ref() == Some(locked)),
                };
                lock.forget(stage, |entry: &Entry| {
                    let key = entry.key();
                    key.base && key.service == service && !is_kept(&key)
                });
                for (key, pin) in used {
                    if is_forced || lock.own(&key, stage).is_none() {
                        lock.update(&key, stage, pin);
                    }
                }
            }
        });
        Ok(())
    }
}
