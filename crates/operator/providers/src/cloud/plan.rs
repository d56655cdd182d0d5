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
    Grow,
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
            Action::Grow => "grow",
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
                None if w.kind.is_disk() => None,
                None => Some(Action::Create.on(w)),
                Some(disk) if w.kind.is_disk() => {
                    let grows = disk
                        .gib()
                        .zip(w.gib())
                        .is_some_and(|(now, then)| now < then);
                    let grow = (grows && !disk.has(Property::InUse)).then(|| Action::Grow.on(disk));
                    grow.or_else(|| (!disk.ready).then(|| Action::Update.on(disk)))
                }
                Some(existing) if existing.ready => None,
                Some(existing) if w.kind == Kind::Instance => Some(Action::Start.on(existing)),
                Some(existing) => Some(Action::Update.on(existing)),
            });
            let mut changes: Vec<_> = obsolete
                .map(|rule| Action::Delete.on(rule))
                .chain(missing)
                .collect();
            // Only a new instance can join a placement group.
            if !changes.iter().any(Change::creates_instance) {
                changes.retain(|change| change.resource.kind != Kind::PlacementGroup);
            }
            // The address stays, because DNS records point to it. A listener has to release its port first.
            let (first, last): (Vec<_>, Vec<_>) = deletions(observed, |r| {
                r.kind > Kind::BalancerAddress && !wanted.iter().any(|w| w.is(r.kind, &r.name))
            })
            .into_iter()
            .partition(|change| change.resource.kind == Kind::Listener);
            changes.splice(0..0, first);
            changes.sort_by_key(|change| change.resource.kind);
            changes.extend(last);
            if !observed.unknown_hosts.is_empty() {
                changes.retain(|change| !change.resource.kind.is_balancing());
            }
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
            Kind::ReservedAddress | Kind::BootDisk | Kind::MirrorDisk => false,
            _ if resource.has(Property::Borrowed) => false,
            _ if hosts.is_all() => true,
            // A host that is being replaced keeps its address, which DNS records point to.
            Kind::Address if wanted.iter().any(|w| w.is(Kind::Address, &resource.name)) => false,
            // It also keeps its interface, with what the operator added to it.
            Kind::Interface
                if wanted.iter().any(|w| {
                    w.is(Kind::Interface, &resource.name) && w.properties == resource.properties
                }) =>
            {
                false
            }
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

/// Refuses changes that could hit a resource of others, or that one would block halfway.
///
/// # Errors
/// A resource exists twice, or one that is to be deleted contains resources of others.
pub fn guard(changes: &[Change], observed: &Observed) -> Result<()> {
    let unique = |r: &&Resource| {
        !r.kind.is_published()
            && !r.kind.is_disk()
            && !matches!(r.kind, Kind::Rule | Kind::UnusedDisk)
    };
    for existing in observed.resources.iter().filter(unique) {
        let Resource { kind, name, id, .. } = existing;
        if let Some(other) = observed.find(*kind, name).filter(|first| first.id != *id) {
            let error = anyhow!("{existing} exists twice: {} and {id}", other.id);
            return Err(
                CommandError::from(error).hint("delete the unused one, or remove its hive tags")
            );
        }
    }
    for change in changes.iter().filter(|c| c.action == Action::Delete) {
        let dependents: Vec<_> = (observed.dependents.iter())
            .filter(|(kind, _)| *kind == change.resource.kind)
            .map(|(_, dependent)| dependent.as_str())
            .collect();
        if !dependents.is_empty() {
            let error = anyhow!(
                "cannot {change}, because it contains what the inventory does not describe: {}",
                dependents.join(", ")
            );
            return Err(CommandError::from(error).hint(
                "nothing was changed; remove those with the cloud's tools, or restore them in the inventory, then run the command again",
            ));
        }
    }
    Ok(())
}

/// Returns warnings about differences that [`changes`] leaves, because fixing them takes downtime or loses data.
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
    if !observed.mismatches.is_empty() {
        let error = anyhow!(observed.mismatches.join("\n"));
        return Err(CommandError::from(error)
            .hint("correct `existing_network`, `cidr` or `subnets` in the stage"));
    }
    let mut warnings = observed.warnings.clone();
    for existing in observed
        .resources
        .iter()
        .filter(|r| !r.kind.is_published() && r.kind != Kind::Rule)
    {
        let Resource { kind, name, .. } = existing;
        let Some(wanted) = wanted.iter().find(|w| w.is(*kind, name)) else {
            if *kind == Kind::BalancerAddress {
                warnings.push(format!(
                    "{existing} is unused, and stays reserved until `hive build-infra -D`"
                ));
            } else if matches!(kind, Kind::Instance | Kind::Address) {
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
                // The sizes are compared disk by disk.
                (_, Property::Disks) if without_sizes(actual) == without_sizes(value) => {}
                (_, Property::Capacity) if kind.is_disk() => {
                    if existing.gib() > wanted.gib() {
                        warnings.push(format!("{existing} has {actual} GiB instead of {value}; disks cannot shrink"));
                    } else if existing.has(Property::InUse) {
                        warnings.push(format!(
                            "{existing} has {actual} GiB instead of {value}; to enlarge it, run `hive build-infra -H -l {name}`, then `hive build-infra`"
                        ));
                    }
                }
                (Kind::Instance, Property::InstanceType) if !existing.ready => {}
                (Kind::Instance, Property::InstanceType) if !existing.has(Property::FixedType) => warnings.push(format!(
                    "{difference}; to change it, run `hive build-infra -H -l {name}`, then `hive build-infra`"
                )),
                (_, Property::Image) => warnings.push(format!(
                    "{difference}, unless it was upgraded; `hive upgrade` installs the new image in place"
                )),
                (Kind::NfsServer, Property::DiskType) => warnings.push(format!("{difference}; the tier of an existing server cannot change")),
                (_, Property::Capacity) => warnings.push(format!("{difference}; resize it with the cloud's tools")),
                (Kind::Instance | Kind::Interface | Kind::BootDisk | Kind::MirrorDisk, _) => warnings.push(format!(
                    "{difference}; to replace the host and erase its disks, run `hive build-infra -D -l {name}`, then `hive build-infra`"
                )),
                _ => return Err(CommandError::from(anyhow!(difference)).hint(
                    "this cannot be changed in place: restore the setting, or delete the stage with `hive build-infra -D`",
                )),
            }
        }
    }
    let is_new = |w: &Resource| {
        w.kind == Kind::Instance
            && observed.address(&w.name).is_none()
            && observed.find(w.kind, &w.name).is_none()
    };
    if wanted.iter().any(is_new) && observed.all(Kind::Instance).any(|i| i.ready) {
        warnings.push("running hosts accept hosts that were added to the inventory only after `hive setup-hosts`".into());
    }
    Ok(warnings)
}

fn without_sizes(disks: &str) -> String {
    disks.replace(char::is_numeric, "")
}
