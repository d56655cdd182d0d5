//! A stack as one target: its services' backups and its mirrored volumes.

use std::collections::{BTreeMap, BTreeSet};

use super::declared;
use super::job::{self, Job};
use super::saving::coverage::{self, Survey};
use super::services::Services;
use super::sets::Set;
use super::storage::store::Store;
use crate::error::{Result, fail, log};
use crate::host::Host;

/// The targets that belong to each stack of the swarm.
pub fn of(services: &Services, mirrored: &Set) -> BTreeMap<String, BTreeSet<String>> {
    let mut stacks = BTreeMap::<String, BTreeSet<String>>::new();
    for (name, service) in services {
        let Some(stack) = &service.stack else {
            continue;
        };
        // A volume that it only reads may belong to another application.
        let mounts = service.mounts.iter().filter(|mount| !mount.read_only);
        let volumes = mounts.filter(|it| it.is_named_volume() && mirrored.contains(&it.source));
        let targets = stacks.entry(stack.clone()).or_default();
        targets.extend(volumes.map(|mount| job::volume_target(&mount.source)));
        targets.insert(name.clone());
    }
    stacks
}

/// What `-l` selects.
#[derive(Debug, Default)]
pub struct Targets {
    /// Without the names of stacks; empty for everything.
    pub all: Vec<String>,
    /// Those that only a stack has selected.
    pub implied: BTreeSet<String>,
}

impl Targets {
    /// Replaces each stack by those of its targets that are backed up. A service of the same name takes precedence.
    pub fn expand(host: &Host, given: &[String]) -> Result<Self> {
        Self::among(host, given, &[])
    }

    /// The same, and also by the removed services whose backups are still there.
    pub fn expand_with_removed(host: &Host, given: &[String]) -> Result<Self> {
        let removed = job::removed(&host.root, &host.config()?, &Store::open(host)?.catalog()?);
        Self::among(host, given, &removed)
    }

    fn among(host: &Host, given: &[String], more: &[Job]) -> Result<Self> {
        let configured = || -> Result<BTreeSet<String>> {
            let jobs = job::all(&host.root, &host.config()?);
            Ok(jobs.iter().map(Job::target).collect())
        };
        let mut known = configured()?;
        let is_other = |name: &&String| !known.contains(*name) && job::volume_of(name).is_none();
        let others = Vec::from_iter(given.iter().filter(is_other));
        if !others.is_empty() {
            coverage::refresh(host, &declared::gather(host)).unwrap_or_else(log);
            known = configured()?;
        }
        known.extend(more.iter().map(Job::target));
        let (stacks, mut targets) = (Survey::load(&host.root).stacks, Self::default());
        for name in given {
            let Some(members) = stacks.get(name).filter(|_| others.contains(&name)) else {
                targets.all.push(name.clone());
                continue;
            };
            if members.is_disjoint(&known) {
                fail!("stack {name} has no backup; see `hive backup list`");
            }
            let members = members.intersection(&known);
            (targets.implied).extend(members.filter(|it| !given.contains(it)).cloned());
            // A backup that was removed may have had the stack's name.
            if known.contains(name) {
                targets.all.push(name.clone());
            }
        }
        targets.all.extend(targets.implied.iter().cloned());
        Ok(targets)
    }
}
