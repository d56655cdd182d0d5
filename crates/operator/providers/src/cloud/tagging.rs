//! Adds the stage's `tags` to resources that lack them. Tags are never removed, since others may have set them.

use std::collections::BTreeMap;

use anyhow::Context;

use super::execute::explain;
use super::resource::{Kind, Observed, Property, Resource};
use super::{Cloud, parallel};
use crate::Selection;
use crate::error::Result;

const JOBS: usize = 8;

/// Values by key.
pub type TagMap = BTreeMap<String, String>;

/// How a cloud stores the tags of existing resources.
pub trait TagService: Sync {
    /// The current tags. `None` if this type of resource has none.
    fn read(&self, resource: &Resource) -> anyhow::Result<Option<TagMap>>;
    /// Adds or changes these tags, and keeps the others.
    fn merge(&self, resource: &Resource, tags: &TagMap) -> anyhow::Result<()>;
}

impl Cloud<'_> {
    /// The stage's own resources that lack one of its `tags`.
    pub(super) fn untagged(&self, observed: &Observed, hosts: &Selection) -> Result<Vec<Resource>> {
        let (wanted, service) = (&self.spec.stage.cloud.tags, self.api.tagging());
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        let mut own = self.api.images().map_err(explain)?;
        own.extend(
            observed
                .resources
                .iter()
                .filter(|r| !r.kind.is_published())
                .cloned(),
        );
        own.retain(|r| {
            !(r.kind == Kind::ReservedAddress || r.kind.is_temporary() || r.has(Property::Borrowed))
                && (!r.kind.is_per_host() || hosts.contains(&r.name))
        });
        let lacks = |actual: TagMap| {
            wanted
                .iter()
                .any(|(key, value)| actual.get(key) != Some(value))
        };
        let found = parallel::map(&own, JOBS, |resource| {
            let actual = service
                .read(resource)
                .with_context(|| format!("reading the tags of {resource}"))?;
            Ok(actual.is_some_and(lacks).then(|| resource.clone()))
        });
        Ok(found.map_err(explain)?.into_iter().flatten().collect())
    }

    /// Returns whether any resource lacked tags. `observed` is `None` if it is outdated.
    pub(super) fn add_tags(&self, observed: Option<&Observed>, hosts: &Selection) -> Result<bool> {
        let (wanted, service) = (&self.spec.stage.cloud.tags, self.api.tagging());
        let untagged = match observed {
            _ if wanted.is_empty() => return Ok(false),
            Some(observed) => self.untagged(observed, hosts)?,
            None => self.untagged(&self.observe(false)?, hosts)?,
        };
        // One at a time, because Azure locks a resource together with those that refer to it.
        for resource in &untagged {
            let step = format!("tag {resource}");
            self.local.progress.begin(&step, "");
            (service.merge(resource, wanted))
                .with_context(|| format!("cannot {step}"))
                .map_err(explain)?;
            self.local.progress.end(&step);
        }
        Ok(!untagged.is_empty())
    }
}
