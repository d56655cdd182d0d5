//! Imports in the journal of restores.

use std::collections::BTreeMap;

use super::{Receiver, Source};
use crate::backup::declared;
use crate::backup::job::Job;
use crate::backup::journal::step::Kind;
use crate::backup::journal::{Entry, Journal, Progress};
use crate::backup::restoring::apply::Restore;
use crate::backup::{RestoreOptions, RestoreStep, volume};
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

/// Refuses an import that cannot succeed, before any service is stopped.
fn check(stage: &Stage, name: &str, source: &Source) -> Result {
    volume::current_replica(stage, name)?;
    for (peer, report) in stage.reports() {
        let status = report.status.as_ref();
        let volume = status.and_then(|status| status.volumes.as_ref()?.volumes.get(name));
        let Some(volume) = volume.filter(|volume| volume.resource.is_some()) else {
            continue;
        };
        if !report.accepts_imports {
            fail!(
                "{} runs an image that lacks rsync; run `hive lock --update`, `hive bake` and `hive upgrade`",
                peer.host
            );
        }
        if source.bytes > volume.size {
            fail!(
                "volume {name} has {} MiB, but the source needs {} MiB; increase its `size` in the inventory",
                volume.size >> 20,
                source.bytes.div_ceil(1 << 20)
            );
        }
    }
    Ok(())
}

pub fn begin(
    host: &Host,
    sources: &BTreeMap<String, Source>,
    no_undo: bool,
) -> Result<Vec<Receiver>> {
    let (stage, config) = (declared::gather(host), host.config()?);
    let mut steps = Vec::new();
    for (name, source) in sources {
        check(&stage, name, source)?;
        let kind = Kind::Import(&source.options);
        steps.push(RestoreStep::new(&Job::volume(&config, name), kind));
    }
    let mut restore = Restore::beside_backups(host, &steps)?;
    for index in restore.indices() {
        let entry = &mut restore.journal.entries[index];
        if !entry.step.is_import() {
            fail!("{}", entry.message());
        }
        entry.progress = entry.progress.min(Progress::Writing);
    }
    restore.record(RestoreOptions {
        no_undo,
        ..RestoreOptions::default()
    })?;
    let indices = restore.indices();
    let sizes = sources.values().map(|source| source.bytes).collect();
    if let Err(error) = restore.prepare(indices.clone(), sizes) {
        let is_untouched = |entry: &Entry| entry.progress == Progress::Planned;
        restore.close(is_untouched).unwrap_or_else(log);
        return Err(error).context("nothing was copied");
    }
    for (index, name) in indices.into_iter().zip(sources.keys()) {
        let entry = &mut restore.journal.entries[index];
        entry.progress = Progress::Writing;
        entry.options.no_undo = !restore.journal.undo.contains_key(name);
    }
    restore.save()?;
    let start = |name: &String| Receiver::start(host, name);
    let receivers: Result<_> = sources.keys().map(start).collect();
    receivers.context("the import is unfinished (see `hive status`)")
}

pub fn finish(host: &Host, receivers: &[Receiver]) -> Result {
    let mut restore = Restore::beside_backups(host, &[])?;
    let mut indices = Vec::new();
    for receiver in receivers {
        indices.push(position(&restore.journal, &receiver.volume)?);
        receiver.require_complete(host)?;
    }
    // Any restore closes written entries, so their volumes must be usable by then.
    for receiver in receivers {
        receiver.release(host)?;
    }
    for index in indices {
        restore.journal.entries[index].progress = Progress::Written;
    }
    restore.save()?;
    for Receiver { volume, .. } in receivers {
        log(format_args!("volume {volume}: imported"));
        if restore.journal.undo.contains_key(volume) {
            log(format_args!(
                "`hive backup restore --undo -l volume:{volume}` returns it to its state before the import"
            ));
        }
    }
    restore.close(|_| false)?;
    (restore.journal.entries.iter()).for_each(|entry| log(entry.message()));
    Ok(())
}

fn position(journal: &Journal, volume: &str) -> Result<usize> {
    let matches = |entry: &Entry| entry.step.is_import() && entry.volumes.contains(volume);
    match journal.entries.iter().position(matches) {
        Some(index) => Ok(index),
        None => fail!("another command has ended the import into volume {volume}"),
    }
}
