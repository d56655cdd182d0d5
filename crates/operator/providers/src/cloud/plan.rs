//! Compares wanted and existing resources. No I/O.

use std::fmt;

use anyhow::anyhow;

use super::resource::{Kind, Observed, Property, Resource};
use crate::error::{CommandError, Result};
use crate::{Goal, Selection};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Create,
    Update,
    Start,
    Stop,
    Delete,
}

#[derive(Debug, Clone)]
pub struct Change {
    pub action: Action,
    pub resource: Resource,
}

impl Action {
    pub fn on(self, resource: &Resource) -> Change {
        Change {
            action: self,
            resource: resource.clone(),
        }
    }
}

impl Change {
    pub fn creates_instance(&self) -> bool {
        self.action == Action::Create && self.resource.kind == Kind::Instance
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = match self.action {
            Action::Create => "create",
            Action::Update => "update",
            Action::Start => "start",
            Action::Stop => "stop",
            Action::Delete => "delete",
        };
        write!(f, "{verb} {}", self.resource)
    }
}

/// The changes that reach `goal`, in order. Publishing is not among them.
pub fn changes(
    goal: Goal,
    hosts: &Selection,
    wanted: &[Resource],
    observed: &Observed,
) -> Vec<Change> {
    match goal {
        Goal::Running => {
            // Obsolete rules go first, so that they do not count against the quota.
            let obsolete = observed
                .all(Kind::Rule)
                .filter(|rule| !wanted.iter().any(|w| w.is(Kind::Rule, &rule.name)));
            let selected = wanted
                .iter()
                .filter(|w| !w.kind.is_per_host() || hosts.contains(&w.name));
            let missing = selected.filter_map(|w| match observed.find(w.kind, &w.name) {
                None => Some(Action::Create.on(w)),
                Some(existing) if existing.ready => None,
                Some(existing) if w.kind == Kind::Instance => Some(Action::Start.on(existing)),
                Some(existing) => Some(Action::Update.on(existing)),
            });
            let mut changes: Vec<_> = obsolete
                .map(|rule| Action::Delete.on(rule))
                .chain(missing)
                .collect();
            changes.sort_by_key(|change| change.resource.kind);
            changes
        }
        Goal::Halted => {
            let running = observed
                .all(Kind::Instance)
                .filter(|i| i.ready || i.get(Property::Allocated).is_some())
                .filter(|i| hosts.contains(&i.name));
            running.map(|instance| Action::Stop.on(instance)).collect()
        }
        Goal::Destroyed => deletions(observed, |resource| match resource.kind {
            Kind::ReservedAddress => false,
            _ if hosts.is_all() => true,
            // A host that is being replaced keeps its address, which DNS records point to.
            Kind::Address if wanted.iter().any(|w| w.is(Kind::Address, &resource.name)) => false,
            kind => kind.is_per_host() && hosts.contains(&resource.name),
        }),
    }
}

/// Deletes incomplete uploads, and images that are neither `current` nor used by an instance.
pub fn prune(current: &str, observed: &Observed) -> Vec<Change> {
    let used = |name: &str| {
        name == current
            || observed
                .all(Kind::Instance)
                .any(|i| i.get(Property::Image) == Some(name))
    };
    deletions(observed, |r| {
        (Kind::Bucket..=Kind::Image).contains(&r.kind) && !(r.ready && used(&r.name))
    })
}

fn deletions(observed: &Observed, delete: impl Fn(&Resource) -> bool) -> Vec<Change> {
    let resources = observed
        .resources
        .iter()
        .filter(|resource| delete(resource));
    let mut changes: Vec<_> = resources
        .map(|resource| Action::Delete.on(resource))
        .collect();
    changes.sort_by_key(|change| std::cmp::Reverse(change.resource.kind));
    changes
}

/// Returns warnings about differences that [`changes`] leaves, because fixing them takes downtime or loses data.
///
/// # Errors
/// The stage cannot be built on what exists.
pub fn review(wanted: &[Resource], observed: &Observed) -> Result<Vec<String>> {
    if !observed.conflicts.is_empty() {
        let error = anyhow!(
            "the stage conflicts with the cloud account:\n{}",
            observed.conflicts.join("\n")
        );
        return Err(CommandError::from(error).hint(
            "hive never changes resources of hive-builder or others: back up their data and remove them with the tool that created them, or use another site name or account",
        ));
    }
    let mut warnings = observed.warnings.clone();
    for existing in observed
        .resources
        .iter()
        .filter(|r| !r.kind.is_published() && r.kind != Kind::Rule)
    {
        let Resource { kind, name, id, .. } = existing;
        if let Some(other) = observed.find(*kind, name).filter(|first| first.id != *id) {
            let error = anyhow!("{existing} exists twice: {} and {id}", other.id);
            return Err(
                CommandError::from(error).hint("delete the unused one, or remove its hive tags")
            );
        }
        let Some(wanted) = wanted.iter().find(|w| w.is(*kind, name)) else {
            if matches!(kind, Kind::Instance | Kind::Address) {
                warnings.push(format!("{existing} is no longer in the inventory; `hive build-infra -D -l {name}` deletes the host with its disks"));
            }
            continue;
        };
        for (property, value) in &wanted.properties {
            let Some(actual) = existing.get(*property).filter(|actual| actual != value) else {
                continue;
            };
            let difference = format!("{existing} has {property} {actual} instead of {value}");
            match (kind, property) {
                (Kind::Instance, Property::InstanceType) if !existing.ready => {}
                (Kind::Instance, Property::InstanceType) => warnings.push(format!(
                    "{difference}; to change it, run `hive build-infra -H -l {name}`, then `hive build-infra`"
                )),
                (_, Property::Image) => warnings.push(format!(
                    "{difference}, unless it was upgraded; `hive upgrade` installs the new image in place"
                )),
                (_, Property::Capacity) => warnings.push(format!("{difference}; resize it with the cloud's tools")),
                (Kind::Instance | Kind::Interface, _) => warnings.push(format!(
                    "{difference}; to replace the host and erase its disks, run `hive build-infra -D -l {name}`, then `hive build-infra`"
                )),
                _ => return Err(CommandError::from(anyhow!(difference)).hint(
                    "this cannot be changed in place: restore the setting, or delete the stage with `hive build-infra -D`",
                )),
            }
        }
    }
    let is_new = |w: &Resource| w.kind == Kind::Instance && observed.address(&w.name).is_none();
    if wanted.iter().any(is_new) && observed.all(Kind::Instance).any(|i| i.ready) {
        warnings.push("running hosts accept hosts that were added to the inventory only after `hive setup-hosts`".into());
    }
    Ok(warnings)
}
