//! `hive backup restore --abort`.

use std::collections::BTreeSet;
use std::process::Stdio;

use hive_snapshots::checkpoints::Checkpoint;

use super::apply::Restore;
use super::receiver;
use crate::backup::job::{self, Job};
use crate::backup::journal::{Entry, Progress};
use crate::backup::place::Place;
use crate::backup::services::Swarm;
use crate::backup::shell::tools;
use crate::backup::snapshots::rollback::Agents;
use crate::backup::stacks::Targets;
use crate::backup::{RestoreOptions, RestoreStep, declared, sets, volume};
use crate::error::{Result, fail, log};
use crate::host::Host;

/// Ends unfinished restores with the data as it is. A volume is released even if the record was lost with this host.
pub(crate) fn abort(host: &Host, targets: &[String]) -> Result {
    let is_part = |target: &Checkpoint, name: &str| {
        target.covers(name)
            || job::volume_of(name).is_some_and(|it| target.volumes.contains_key(it))
    };
    // Without quorum, a rollback cannot be ended, but a restore that has stopped no service can.
    let ended = Agents::connect(host).map_or(Ok(None), |agents| {
        agents
            .abort(|target| targets.is_empty() || targets.iter().any(|name| is_part(target, name)))
    })?;
    let mut rest = targets.to_vec();
    rest.retain(|name| ended.as_ref().is_none_or(|target| !is_part(target, name)));
    if rest.is_empty() && !targets.is_empty() {
        return Ok(());
    }
    let targets = &rest;
    let all = Targets::expand(host, targets)?.all;
    let mut steps = super::restore::to_resume(host, &all, sets::Scope::WholeSets)?;
    if targets.is_empty() {
        steps = super::restore::without_imports(host, steps)?;
    }
    let mut restore = Restore::open(host, &steps)?;
    let mut volumes = BTreeSet::new();
    for name in targets.iter().filter_map(|t| t.strip_prefix("volume:")) {
        crate::config::validate_volume(name)?;
        let mut entries = restore.journal.entries.iter();
        match entries.find(|entry| entry.volumes.contains(name)) {
            None => drop(volumes.insert(name.to_owned())),
            Some(entry) if !steps.contains(&entry.step) => fail!("{}", entry.message()),
            Some(_) => {}
        }
    }
    if steps.is_empty() && volumes.is_empty() {
        if ended.is_some() && targets.is_empty() {
            return Ok(());
        }
        fail!("there is no unfinished restore of these targets; see `hive status`");
    }
    let stage = declared::gather(host);
    for index in restore.indices() {
        let entry = &restore.journal.entries[index];
        if let (Some(place), Progress::Writing) = (&entry.place, entry.progress) {
            if let Ok(peer) = place.peer(&stage) {
                tools::remove_leftover(host, peer);
            }
            volumes.extend(place.volumes());
        }
    }
    let mut aborted = Vec::from_iter(
        restore
            .indices()
            .into_iter()
            .map(|index| restore.journal.entries[index].clone()),
    );
    aborted.retain(|entry| entry.progress == Progress::Writing);
    let services = Swarm::connect(host, &stage).and_then(|swarm| swarm.services());
    for name in volumes.intersection(&volume::names(&stage)) {
        if !aborted.iter().any(|entry| entry.volumes.contains(name)) {
            let step = RestoreStep::new(&Job::volume(&host.config()?, name), String::new());
            let mut entry = Entry::new(step, RestoreOptions::default());
            entry.volumes.insert(name.clone());
            entry.services.extend(
                services
                    .iter()
                    .flat_map(|all| Place::of_volume(name).users(all)),
            );
            aborted.push(entry);
        }
    }
    for entry in &aborted {
        restore
            .journal
            .aborted
            .retain(|other| !other.is_of(&entry.step));
        restore.journal.aborted.push(entry.clone());
    }
    restore.save()?;
    for name in volumes.intersection(&volume::names(&stage)) {
        let place = Place::of_volume(name);
        let peer = place.peer(&stage)?;
        receiver::remove_leftover(host, peer, name);
        let shell = tools::shell(host, peer, &place.options())?;
        let held = place.mount_points();
        shell.run(tools::RELEASE, &[&held[0]], Stdio::null())?;
    }
    restore.close(|_| true)?;
    log("ended the restore");
    for Entry { step, .. } in &aborted {
        log(format_args!(
            "{0}: the data may be incomplete, so its new backups replace no earlier ones until it is restored, or you run `hive backup accept -l {0}`",
            step.target
        ));
    }
    Ok(())
}
