//! Backs up a set of mirrored volumes. No volume's backup is published before all of them are stored.

use super::destination::Destination;
use super::forecast;
use super::session::Session;
use crate::backup::job::{Job, Source};
use crate::backup::sets::Set;
use crate::backup::storage::catalog;
use crate::backup::storage::incremental;
use crate::backup::storage::incremental::local::Repository;
use crate::backup::storage::record::{Record, Snapshot};
use crate::backup::storage::store::{Staged, Store};
use crate::backup::volume;
use crate::config::Policy;
use crate::error::{Context as _, Result, log};
use crate::host::Host;
use crate::report::Stage;

enum Content {
    Archive(Staged),
    Snapshot(Snapshot),
}

struct Member<'a> {
    job: &'a Job,
    volume: &'a str,
    file: String,
    previous: Option<String>,
    content: Content,
}

/// The name of each job's new backup, and the warning for all of them.
pub struct SavedSet {
    pub files: Vec<String>,
    pub warning: Option<String>,
}

/// With `is_incomplete`, the new backups do not become the latest ones.
pub fn run(host: &Host, stage: &Stage, jobs: &[Job], is_incomplete: bool) -> Result<SavedSet> {
    let volumes = Vec::from_iter(jobs.iter().filter_map(|job| match &job.source {
        Source::Volume(name) => Some(name.as_str()),
        _ => None,
    }));
    let mut store = Store::open(host)?;
    store.remove_partial_files()?;
    let may_use_restic = !Policy::load(&host.root)?.volume_archives && incremental::has_restic();
    for volume in volumes.iter().filter(|_| may_use_restic) {
        Repository::of(&store, volume).check_if_due()?;
    }
    let time = store.next_time(&Vec::from_iter(jobs.iter().map(|job| &job.script)))?;

    let common = volume::common_replica(stage, &volumes);
    let mut shared = common
        .map(|peer| Session::open(host, &peer, &volumes))
        .transpose()?;
    let unfrozen = match &shared {
        Some(session) => session.taken.unfrozen.clone(),
        None => Some("they are in use on different hosts".into()),
    };
    let mut available = forecast::available(&store, &store.room()?, jobs);
    let mut members = Vec::new();
    for (job, &volume) in jobs.iter().zip(&volumes) {
        let (file, previous) = (
            catalog::dated_name(&job.script, time),
            store.latest(&job.script),
        );
        let session = match &mut shared {
            Some(session) => session,
            None => &mut Session::open(host, volume::current_replica(stage, volume)?, &[volume])?,
        };
        let content = match may_use_restic && session.taken.has_restic {
            true => {
                let destination = Destination {
                    host,
                    store: &store,
                    volume,
                    previous: previous.as_deref().and_then(|f| store.snapshot(f).ok()?),
                    expected: forecast::expected(&store, job, volume::used_bytes(stage, volume)),
                    available,
                    size: stage
                        .1
                        .get(volume)
                        .map_or(0, |record| record.size.cast_signed()),
                };
                let snapshot = destination.upload(session)?;
                if let Some(id) = &snapshot.local_id {
                    available -= snapshot.stored.cast_signed();
                    store.keep.insert(id.clone());
                }
                Content::Snapshot(snapshot)
            }
            false => Content::Archive(store.stage(&job.script, &file, &mut |sink| {
                session.archive(volume, sink)?;
                Ok(true)
            })?),
        };
        members.push(Member {
            job,
            volume,
            file,
            previous,
            content,
        });
    }
    drop(shared);
    let doubt = match members.first().filter(|_| is_incomplete) {
        Some(first) => Some(super::create::abort_warning(first.job, &first.file)),
        None => shrinkage(&store, &members)?,
    };
    let saved = publish(
        &store,
        stage,
        members,
        doubt,
        unfrozen.filter(|_| jobs.len() > 1),
    )?;
    for job in jobs.iter().filter(|_| saved.warning.is_none()) {
        store.expire(&job.script)?;
    }
    Ok(saved)
}

/// Frees the space of the snapshots that expired or were never published, and returns to the budget.
pub fn clean_up(host: &Host, jobs: &[Job]) -> Result {
    let (store, config) = (Store::open(host)?, host.config()?);
    for repository in Repository::all(&store)? {
        let source = Source::Volume(repository.volume.clone());
        if jobs.iter().any(|job| job.source == source) {
            repository.collect()?;
        } else if !config.volumes.contains(&repository.volume) {
            repository.collect().unwrap_or_else(log);
        }
    }
    store.make_room(0).map(drop)
}

/// With the warning `doubt`, the previous backups remain the latest ones.
fn publish(
    store: &Store,
    stage: &Stage,
    members: Vec<Member<'_>>,
    doubt: Option<String>,
    unfrozen: Option<String>,
) -> Result<SavedSet> {
    let set = Set::from_iter(members.iter().map(|member| member.volume.to_owned()));
    let mut published = Vec::new();
    for member in members {
        let Member { job, file, .. } = member;
        if let Some(previous) = &member.previous {
            // Without a link, the new file would count as the latest at once.
            store.link_latest(&job.script, previous)?;
        }
        let snapshot = match member.content {
            Content::Archive(staged) => store.commit(&file, staged).map(|()| None)?,
            Content::Snapshot(snapshot) => Some(snapshot),
        };
        let used = volume::used_bytes(stage, member.volume);
        store.save_record(&file, &Record::new(set.clone(), used, snapshot))?;
        published.push((job, file));
    }
    for (job, file) in &published {
        if doubt.is_none() {
            let linked = store.link_latest(&job.script, file);
            linked.context("updating the latest link")?;
        }
        log(format_args!("{}: saved {file}", job.target()));
    }
    let mut warnings = Vec::from_iter(doubt);
    warnings.extend(unfrozen.map(|cause| {
        let names = Vec::from_iter(set.iter().map(String::as_str)).join(", ");
        format!("volumes {names} were not saved at one instant, so nothing expires: {cause}")
    }));
    for volume in set.iter().filter(|_| incremental::has_restic()) {
        warnings.extend(Repository::of(store, volume).finish_repair()?);
    }
    Ok(SavedSet {
        files: published.into_iter().map(|(_, file)| file).collect(),
        warning: (!warnings.is_empty()).then(|| warnings.join("; ")),
    })
}

/// The warning if the set has lost half of its size, or a volume has become empty. A volume with a database's log
/// may halve by itself.
fn shrinkage(store: &Store, members: &[Member<'_>]) -> Result<Option<String>> {
    let mut sizes = Vec::new();
    for member in members {
        let Some(previous) = &member.previous else {
            continue;
        };
        let compressed = |snapshot: &Snapshot| snapshot.stored.min(snapshot.bytes);
        let archived = || crate::backup::storage::archive::content_size(&store.path(previous)?);
        let (before, after) = match (store.snapshot(previous), &member.content) {
            (Ok(Some(old)), Content::Snapshot(new)) => (old.bytes, new.bytes),
            (Ok(Some(old)), Content::Archive(new)) => (compressed(&old), new.content_size()?),
            (Ok(None), Content::Snapshot(new)) if new.bytes == 0 => (archived().unwrap_or(0), 0),
            // An archive of tiny files is larger than they are.
            (Ok(None), Content::Snapshot(new)) => (archived().unwrap_or(0), new.bytes + new.stored),
            (Ok(None), Content::Archive(new)) => (archived().unwrap_or(0), new.content_size()?),
            (Err(_), _) => continue,
        };
        sizes.push((member, previous, before, after));
    }
    let before: u64 = sizes.iter().map(|(.., before, _)| before).sum();
    let has_halved = sizes.iter().map(|(.., after)| after * 2).sum::<u64>() < before;
    let mut sizes = sizes.into_iter();
    let culprit =
        sizes.find(|&(.., before, after)| after * 2 < before && (has_halved || after == 0));
    Ok(culprit.map(|(member, previous, ..)| {
        super::create::shrinkage_warning(member.job, &member.file, previous)
    }))
}
