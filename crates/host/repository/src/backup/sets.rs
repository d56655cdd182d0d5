//! Sets: the mirrored volumes that a service writes to are backed up and restored together.

use std::collections::BTreeSet;

use super::RestoreStep;
use super::job::{self, Job, Source};
use super::saving::coverage::Survey;
use super::services::Services;
use super::storage::record::Record;
use super::storage::store::Store;
use crate::config::Config;
use crate::error::{Result, fail, log};
use crate::host::Host;

pub type Set = BTreeSet<String>;

/// What a restore does with the other volumes of a selected volume's set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    WholeSets,
    Only,
}

/// The sets of several volumes. Services that share a volume have one set.
pub fn of(services: &Services, mirrored: &Set) -> Vec<Set> {
    let mut sets = Vec::<Set>::new();
    for service in services.values() {
        let mounts = service.mounts.iter();
        let writable = mounts.filter(|mount| mount.is_named_volume() && !mount.read_only);
        let own = &writable.map(|mount| mount.source.clone()).collect() & mirrored;
        let joined = sets.extract_if(.., |set| !set.is_disjoint(&own));
        let set = &joined.flatten().collect() | &own;
        sets.push(set);
    }
    sets.retain(|set| set.len() > 1);
    sets
}

/// The jobs of `targets` and of the volumes in their sets. A group is one set, or one other job.
pub fn select(host: &Host, config: &Config, targets: &[String]) -> Result<Vec<Vec<Job>>> {
    let sets = Survey::load(&host.root).sets;
    let set_of = |job: &Job| match &job.source {
        Source::Volume(name) => sets.iter().find(|set| set.contains(name)),
        _ => None,
    };
    let mut targets = targets.to_vec();
    if !targets.is_empty() {
        let named = job::select(&host.root, config, &targets)?;
        for set in named.iter().filter_map(set_of) {
            let members = set.intersection(&config.volumes);
            targets.extend(members.map(|name| Job::volume(config, name).target()));
        }
    }
    let mut groups = Vec::<Vec<Job>>::new();
    for job in job::select(&host.root, config, &targets)? {
        let set = set_of(&job);
        let mut earlier = groups.iter_mut();
        match earlier.find(|group| set.is_some() && set_of(&group[0]) == set) {
            Some(group) => group.push(job),
            None => groups.push(vec![job]),
        }
    }
    Ok(groups)
}

/// The name of `volume`'s backup with the timestamp of `file`.
pub fn sibling(file: &str, volume: &str) -> String {
    let rest = file.rsplit('-').next().unwrap_or_default();
    format!("backup-volume@{volume}-{rest}")
}

/// Equal for the backups that were saved together, if there are several.
pub(super) fn key(store: &Store, file: &str) -> Option<String> {
    let set = store.record(file).ok()??.set;
    Some(sibling(file, set.first().filter(|_| set.len() > 1)?))
}

/// Adds the volumes that were saved together with those of `steps`.
pub fn complete(
    config: &Config,
    steps: &mut Vec<RestoreStep>,
    mut record: impl FnMut(&str) -> Result<Option<Record>>,
) -> Result {
    for RestoreStep { target, file, .. } in steps.clone() {
        for volume in record(&file)?.into_iter().flat_map(|record| record.set) {
            let wanted = RestoreStep::new(&Job::volume(config, &volume), sibling(&file, &volume));
            match steps.iter().find(|step| step.target == wanted.target) {
                Some(step) if *step == wanted => {}
                Some(step) => fail!(
                    "{file} belongs with {}, not with {}; choose one backup with --file, or pass --only to restore these",
                    wanted.file,
                    step.file
                ),
                None if record(&wanted.file)?.is_none() => fail!(
                    "{file} belongs with {}, which is missing; choose another backup with --file, or pass --only",
                    wanted.file
                ),
                None => {
                    announce(&wanted.target, &target);
                    steps.push(wanted);
                }
            }
        }
    }
    Ok(())
}

pub fn announce(added: &str, selected: &str) {
    log(format_args!(
        "{added}: included, because it is one backup with {selected}; --only leaves it out"
    ));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::services::{Mount, Service};

    fn set(names: &str) -> Set {
        names.chars().map(String::from).collect()
    }

    #[test]
    fn writable_mirrored_volumes_join_services_into_sets() {
        // Capital letters are mounted read-only.
        let services = ["ab", "cd", "db", "ex", "fg", "AF"].map(|volumes| {
            let mount = |name: char| Mount {
                r#type: "volume".into(),
                source: name.to_ascii_lowercase().into(),
                read_only: name.is_uppercase(),
                ..Mount::default()
            };
            let mounts = volumes.chars().map(mount).collect();
            let scale = None;
            (
                volumes.to_owned(),
                Service {
                    mounts,
                    scale,
                    stack: None,
                },
            )
        });
        assert_eq!(
            of(&services.into(), &set("abcdefg")),
            [set("abcd"), set("fg")]
        );
    }

    #[test]
    fn a_restore_never_mixes_the_backups_of_a_set() {
        let config = Config::default();
        let step = |name: &str| {
            let file = format!("backup-volume@{name}.tar.gz");
            RestoreStep::new(&Job::volume(&config, &name[..1]), file)
        };
        let completed = |names: &[&str]| {
            let mut steps = Vec::from_iter(names.iter().map(|name| step(name)));
            let record = Record::new(set("ab"), None, None);
            let stored = |file: &str| Ok((!file.contains("b-3")).then(|| record.clone()));
            let outcome = complete(&config, &mut steps, stored);
            outcome.map(|()| steps).map_err(|error| error.to_string())
        };
        assert_eq!(completed(&["a-1"]).unwrap(), [step("a-1"), step("b-1")]);
        assert!(completed(&["a-1", "b-2"]).unwrap_err().contains("not with"));
        assert!(completed(&["a-3"]).unwrap_err().contains("is missing"));
    }
}
