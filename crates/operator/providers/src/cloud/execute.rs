//! Executes plans.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use anyhow::Context;

use super::api::{Api, Launch};
use super::plan::{Action, Change};
use super::resource::{Kind, Observed, Property, Resource};
use super::retry::{Class, allow, class};
use super::{Cloud, Spec, parallel};
use crate::error::{CommandError, Result};

/// Concurrent changes to resources of one type.
const JOBS: usize = 8;
/// Consecutive attempts without progress before giving up.
const ATTEMPTS: u32 = 3;
/// Lists are eventually consistent: time for a new resource to appear in them.
const SETTLE: Duration = Duration::from_secs(2);

/// What creating and starting instances takes.
#[derive(Default)]
pub struct Inputs {
    pub image: Option<Resource>,
    /// By short host name.
    pub seeds: BTreeMap<String, String>,
}

impl Cloud<'_> {
    /// Executes `plan` and keeps `observed` current. A request with an unknown outcome is not simply
    /// repeated, which could create a duplicate: the stage is observed and planned again.
    pub(super) fn converge(
        &self,
        observed: &mut Observed,
        inputs: &Inputs,
        plan: &dyn Fn(&Observed) -> Vec<Change>,
    ) -> Result<()> {
        let (mut fewest, mut attempt) = (usize::MAX, 0);
        loop {
            let changes = plan(observed);
            attempt = if changes.len() < fewest {
                1
            } else {
                attempt + 1
            };
            fewest = fewest.min(changes.len());
            match self.execute(&changes, observed, inputs) {
                Err(error) if self.pause_to_retry(&error, attempt) => {
                    *observed = self.observe(true)?
                }
                result => return result.map_err(explain),
            }
        }
    }

    /// Returns true, after a pause, if observing again may resolve the error.
    pub(super) fn pause_to_retry(&self, error: &anyhow::Error, attempt: u32) -> bool {
        let retry =
            attempt < ATTEMPTS && matches!(class(error), Some(Class::Uncertain | Class::Exists));
        if retry {
            self.local.progress.warn(&format!(
                "{error:#}; checking whether the request took effect"
            ));
            sleep(SETTLE * attempt);
        }
        retry
    }

    fn execute(
        &self,
        changes: &[Change],
        observed: &mut Observed,
        inputs: &Inputs,
    ) -> anyhow::Result<()> {
        let (api, spec, progress) = (&*self.api, self.spec, self.local.progress);
        for batch in
            changes.chunk_by(|a, b| (a.action, a.resource.kind) == (b.action, b.resource.kind))
        {
            let results = parallel::map(batch, JOBS, |change| {
                let step = change.to_string();
                progress.begin(&step, "");
                let result = perform(api, spec, change, observed, inputs)
                    .with_context(|| format!("cannot {step}"))?;
                progress.end(&step);
                Ok(result)
            })?;
            observed
                .resources
                .retain(|resource| batch.iter().all(|change| change.resource != *resource));
            observed.resources.extend(results.into_iter().flatten());
        }
        Ok(())
    }
}

/// Makes one change and returns the resource as it is afterwards.
fn perform(
    api: &dyn Api,
    spec: &Spec<'_>,
    change: &Change,
    observed: &Observed,
    inputs: &Inputs,
) -> anyhow::Result<Option<Resource>> {
    const CHANGED: &str = "the instance changed during this run; run the command again";
    let resource = &change.resource;
    let seed = || inputs.seeds.get(&resource.name).context(CHANGED);
    if let Some(balancer) = api.balancer().filter(|_| resource.kind.is_balancing()) {
        return match change.action {
            Action::Delete => {
                allow(Class::NotFound, balancer.remove(resource, observed)).map(|_| None)
            }
            _ => Ok(Some(balancer.apply(resource, observed)?.ready(true))),
        };
    }
    Ok(Some(match change.action {
        Action::Create if resource.kind == Kind::Instance => {
            let launch = Launch {
                machine: spec.machine(&resource.name)?,
                image: inputs.image.as_ref().context(CHANGED)?,
                seed: seed()?,
            };
            resource.clone().id(&api.launch(&launch, observed)?)
        }
        Action::Create => api.create(resource, observed)?,
        Action::Update => api.update(resource, observed)?.ready(true),
        Action::Grow => {
            let gib = spec.machine(&resource.name)?.gib(resource.kind);
            api.grow(resource, gib.context(CHANGED)?)?;
            resource.clone().with(Property::Capacity, gib)
        }
        Action::Start => {
            // A seed that was removed from the user data does not return.
            let seed = api.has_seed(resource)?.then_some(seed()?.as_str());
            api.start(resource, spec.machine(&resource.name)?, seed)?;
            resource.clone().ready(true)
        }
        Action::Stop => {
            api.stop(resource)?;
            resource.clone().ready(false)
        }
        Action::Delete => {
            allow(Class::NotFound, api.delete(resource, observed))?;
            return Ok(None);
        }
    }))
}

/// Adds the next step to an API error.
pub fn explain(error: anyhow::Error) -> CommandError {
    let step = match class(&error) {
        Some(Class::Quota) => "request a higher quota or release unused resources",
        Some(Class::Expired) => "renew the credentials and check this machine's clock",
        Some(Class::Denied) => {
            "check the credentials and the permissions listed in hive's guide for this cloud"
        }
        Some(Class::Untrusted) => {
            "name the server's CA in AWS_CA_BUNDLE, in `cacert` of clouds.yaml or in SSL_CERT_FILE"
        }
        Some(Class::Uncertain) => "check the network connection and the stage's `region`",
        Some(_) => "fix the cause",
        None => return error.into(),
    };
    CommandError::from(error).hint(format!(
        "{step}, then run the command again; it continues where it stopped"
    ))
}
