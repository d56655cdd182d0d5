//! Checks of the site's stacks that need the other services of the swarm.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::anyhow;
use bollard::Docker;
use bollard::models::ServiceSpec;
use hive_access::release::{Target, repository};
use hive_deploy::actual::Actual;
use hive_deploy::desired::Owner;
use hive_deploy::plan::{Action, Plan};
use hive_deploy::split_image;
use hive_site::stacks::{ONE_SHOT_LABEL, UNSUPPORTED_LABEL};

use crate::error::{CommandError, Result};
use crate::output;

/// Specifications by service name.
pub(crate) type Specs<'s> = BTreeMap<&'s String, &'s ServiceSpec>;

pub(crate) fn label<'s>(spec: &'s ServiceSpec, name: &str) -> Option<&'s str> {
    spec.labels.as_ref()?.get(name).map(String::as_str)
}

/// The stack of a service, if the site declares it.
pub(crate) fn stack_of(spec: &ServiceSpec) -> Option<&str> {
    let site = Owner::site();
    label(spec, &Owner::stack("").label).filter(|_| label(spec, &site.label) == Some(&site.value))
}

/// The name that the Compose file gives a service of `stack`.
pub(crate) fn key<'n>(service: &'n str, stack: &str) -> &'n str {
    service
        .strip_prefix(&format!("{stack}_"))
        .unwrap_or(service)
}

/// Refuses to create a service whose file has a key that Swarm lacks. One that exists keeps being deployed.
pub(crate) fn refuse_unsupported(plan: &Plan) -> Result<()> {
    let mut lines = Vec::new();
    for step in plan
        .steps
        .iter()
        .filter(|step| matches!(step.action, Action::Create { .. }))
    {
        let Some((stack, keys)) = step
            .spec()
            .and_then(|spec| stack_of(spec).zip(label(spec, UNSUPPORTED_LABEL)))
        else {
            continue;
        };
        let paths = Vec::from_iter(
            keys.split(' ')
                .map(|name| format!("{}.{name}", key(&step.name, stack))),
        );
        lines.push(format!(
            "service {}: to run it without them, add `ignore: [{}]` to stack {stack}",
            step.name,
            paths.join(", ")
        ));
    }
    match lines.is_empty() {
        true => Ok(()),
        false => Err(anyhow!(lines.join("\n"))
            .context("new services have keys that Swarm lacks; no service was changed")
            .into()),
    }
}

/// A name within a stack that may resolve to a service outside it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HiddenName {
    /// The service that looks it up.
    pub service: String,
    name: String,
    intended: String,
    other: String,
    network: String,
}

impl HiddenName {
    pub fn help(&self) -> String {
        format!(
            "rename service {}, or remove its alias or `hostname`",
            self.other
        )
    }
}

impl fmt::Display for HiddenName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            service,
            name,
            intended,
            other,
            network,
        } = self;
        write!(
            f,
            "in service {service}, `{name}` may resolve to service {other} on {network} instead of {intended}"
        )
    }
}

/// Docker searches all networks of a container for a name. `networks` has their names by ID.
pub(crate) fn hidden_names(
    specs: &Specs<'_>,
    networks: &BTreeMap<String, String>,
) -> BTreeSet<HiddenName> {
    // For each network, the names on it and their services.
    let mut offered = BTreeMap::<&str, BTreeSet<(String, &String)>>::new();
    let mut attached = BTreeMap::<&String, Vec<&str>>::new();
    for (&service, spec) in specs {
        let Some(task) = &spec.task_template else {
            continue;
        };
        let hostname = task
            .container_spec
            .iter()
            .flat_map(|container| &container.hostname);
        for attachment in task.networks.iter().flatten() {
            let target = attachment.target.as_deref().unwrap_or_default();
            let network = networks.get(target).map_or(target, String::as_str);
            let names = attachment
                .aliases
                .iter()
                .flatten()
                .chain(hostname.clone())
                .chain([service]);
            let names = names.filter(|name| !name.is_empty() && !name.contains("{{"));
            offered
                .entry(network)
                .or_default()
                .extend(names.map(|name| (name.to_lowercase(), service)));
            attached.entry(service).or_default().push(network);
        }
    }
    let mut hidden = BTreeSet::new();
    for (&service, networks) in &attached {
        let Some(stack) = stack_of(specs[service]) else {
            continue;
        };
        let visible = networks.iter().flat_map(|network| {
            offered[network]
                .iter()
                .map(move |(name, owner)| (name, *owner, *network))
        });
        let (own, foreign): (Vec<_>, Vec<_>) =
            visible.partition(|(_, owner, _)| stack_of(specs[owner]) == Some(stack));
        for (name, other, network) in foreign {
            let intended = own
                .iter()
                .find(|(own, owner, _)| *own == name && *owner != service);
            hidden.extend(intended.map(|(_, intended, _)| HiddenName {
                service: service.clone(),
                name: name.clone(),
                intended: (*intended).clone(),
                other: other.clone(),
                network: network.to_owned(),
            }));
        }
    }
    hidden
}

/// Refuses a change to the specifications `after` that hides a name. `hive check` reports those that are hidden already.
pub(crate) fn refuse_hidden_names(after: &Specs<'_>, actual: &Actual) -> Result<()> {
    let before = Specs::from_iter(
        actual
            .services
            .iter()
            .map(|(name, found)| (name, &found.spec)),
    );
    let [before, after] = [&before, after].map(|specs| hidden_names(specs, &actual.network_names));
    match after.difference(&before).next() {
        None => Ok(()),
        Some(hidden) => {
            Err(CommandError::from(anyhow!("{hidden}; no service was changed")).hint(hidden.help()))
        }
    }
}

/// Warns of each one-shot service that shares its image with a released service of its stack, but is not released.
pub(crate) async fn warn_of_unreleased_one_shots(manager: &Docker, targets: &[Target]) {
    fn image(spec: &ServiceSpec) -> Option<String> {
        Some(
            split_image(
                spec.task_template
                    .as_ref()?
                    .container_spec
                    .as_ref()?
                    .image
                    .as_ref()?,
            )
            .0,
        )
    }
    // The release itself reports a manager that does not respond.
    let services = manager.list_services(None).await.unwrap_or_default();
    let specs = Specs::from_iter(services.iter().filter_map(|service| {
        let spec = service.spec.as_ref()?;
        Some((spec.name.as_ref()?, spec))
    }));
    let warning = |name: &String, spec: &ServiceSpec, target: &Target| {
        let (released, own) = (specs.get(&target.service().to_owned())?, image(spec)?);
        let (text, theirs) = (String::from(target.clone()), image(released)?);
        let (_, tag) = text.split_once('=')?;
        let is_behind = stack_of(spec) == stack_of(released)
            && repository(&own) == repository(&theirs)
            && !own.ends_with(&format!(":{tag}"));
        is_behind.then(|| format!("the one-shot service {name} keeps {own} and does not run; to run it first, add {name}={tag}"))
    };
    for (name, spec) in &specs {
        if label(spec, ONE_SHOT_LABEL).is_some()
            && targets.iter().all(|target| target.service() != *name)
            && let Some(warning) = targets
                .iter()
                .find_map(|target| warning(name, spec, target))
        {
            output::warn(&warning);
        }
    }
}
