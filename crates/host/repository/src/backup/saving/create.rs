//! A backup run. A job that fails does not stop the others.

use std::fs::File;
use std::process::Stdio;

use super::upload;
use super::{coverage, schedule, set_backup};
use crate::backup::declared;
use crate::backup::dump;
use crate::backup::job::{self, Job, Source};
use crate::backup::journal::{self, Journal};
use crate::backup::sets;
use crate::backup::shell::stream::Sink;
use crate::backup::shell::tools;
use crate::backup::shell::{self, Shell};
use crate::backup::stacks::Targets;
use crate::backup::state::Lock;
use crate::backup::storage::history::History;
use crate::backup::storage::offsite;
use crate::backup::storage::scratch;
use crate::backup::storage::store::{Doubt, Expectation, Saved, Store};
use crate::config::{Config, Policy};
use crate::error::{Context as _, Error, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

/// Prints what changes whenever file `$2` below the root directory `$1` is written, or nothing if it is absent.
const VERSION: &str = concat!(
    include_str!("../shell/prelude.sh"),
    r#"stat -c '%i %s %y %z' "$1$(resolve "$1" "$2")" 2>/dev/null || true"#
);

pub fn run(host: &Host, targets: &[String]) -> Result {
    super::scope::join_batch(&host.root).unwrap_or_else(log);
    run_with(host, &Targets::expand(host, targets)?.all, false)
}

/// The run of `hive-backup.service`.
pub fn run_scheduled(host: &Host) -> Result {
    host.require_repository()?;
    run_with(host, &[], Policy::load(&host.root)?.schedule.is_some())
}

fn run_with(host: &Host, targets: &[String], skips_recent: bool) -> Result {
    let mut lock = Lock::acquire(&host.root)?;
    scratch::remove_scratch(host).unwrap_or_else(log);
    let mut stage = declared::gather(host);
    coverage::refresh(host, &stage).unwrap_or_else(log);
    let config = host.config()?;
    let mut groups = sets::select(host, &config, targets)?;
    groups.retain(|group| group[0].has_nightly_work());
    let journal = Journal::load(&host.root)?;
    let (mut failed, mut may_prune) = (Vec::new(), true);
    if groups.is_empty() {
        log("nothing to back up; define `dump` or backup_scripts and run `hive apply`");
    }
    for (index, group) in groups.iter().enumerate() {
        let job = &group[0];
        if skips_recent && lock.is_recent(&job.script.name, schedule::pause(&job.source)) {
            continue;
        }
        // Tasks can move while an earlier job runs.
        if index > 0 {
            stage = declared::gather(host);
        }
        if let Source::Service(service) = &job.source
            && targets.is_empty()
            && stage
                .services()
                .is_some_and(|services| !services.contains_key(service))
        {
            log(format_args!(
                "{service}: skipped, because it is not deployed"
            ));
            continue;
        }
        let names = || group.iter().map(|job| job.script.name.as_str());
        names().for_each(|name| lock.begin(name));
        let restore =
            (journal.entries.iter()).find(|entry| group.iter().any(|job| entry.blocks(job)));
        let is_incomplete = group.iter().any(|job| journal.is_incomplete(job));
        let rollback = stage.rollback().filter(|scope| {
            group.iter().any(|job| match &job.source {
                Source::Volume(name) => scope.volumes.contains(name),
                Source::Service(name) => scope.services.contains(name),
                Source::Registry | Source::Zabbix => false,
            })
        });
        let unfinished =
            (restore.map(journal::Entry::message)).or(rollback.map(|it| it.message.clone()));
        let outcome = match (unfinished, &job.source) {
            (Some(message), _) => Err(Error::Failed(message)),
            (None, Source::Volume(_)) => back_up_set(host, &stage, group, is_incomplete, &mut lock),
            (None, _) => back_up(host, &stage, job, is_incomplete, &mut lock),
        };
        may_prune &= !is_unfinished(&outcome);
        failed.extend(names().filter(|name| !lock.end(name, &outcome)));
    }
    coverage::update_forecast(host, &stage).unwrap_or_else(log);
    if let Some(restic) = &config.restic {
        lock.begin(offsite::NAME);
        let copied = offsite::copy(host, restic, may_prune);
        let outcome = copied.map(|warning| lock.set_warning(offsite::NAME, warning));
        if !lock.end(offsite::NAME, &outcome) {
            failed.push(offsite::NAME);
        }
    }
    if !failed.is_empty() {
        fail!("failed backups: {}", failed.join(", "));
    }
    Ok(())
}

fn is_unfinished(outcome: &Result) -> bool {
    let error = outcome.as_ref().err();
    error.is_some_and(|error| error.to_string().ends_with(upload::UNFINISHED))
}

fn back_up_set(
    host: &Host,
    stage: &Stage,
    jobs: &[Job],
    is_incomplete: bool,
    lock: &mut Lock,
) -> Result {
    let outcome = set_backup::run(host, stage, jobs, is_incomplete).map(|saved| {
        for (job, file) in jobs.iter().zip(saved.files) {
            lock.saved(&job.script.name, file, saved.warning.clone());
        }
    });
    if is_unfinished(&outcome) {
        return outcome;
    }
    let cleaned = set_backup::clean_up(host, jobs);
    outcome.and(cleaned.context("it was saved, but removing old backups failed"))
}

pub(crate) fn shrinkage_warning(job: &Job, file: &str, previous: &str) -> String {
    format!(
        "{file} is empty or far smaller than {previous}, which remains the latest backup, and nothing expires; if that is intended, run `hive backup accept -l {}`",
        job.target()
    )
}

pub(crate) fn abort_warning(job: &Job, file: &str) -> String {
    format!(
        "{file} has the data that an aborted restore left, so it replaces no earlier backup; restore again, or if the data is right, run `hive backup accept -l {}`",
        job.target()
    )
}

fn back_up(host: &Host, stage: &Stage, job: &Job, is_incomplete: bool, lock: &mut Lock) -> Result {
    let (mut store, script, target) = (Store::open(host)?, &job.script, job.target());
    store.remove_partial_files()?;
    let expectation = match job.source {
        _ if is_incomplete => Expectation::Incomplete,
        // It shrinks whenever images are pruned.
        Source::Registry => Expectation::AnySize,
        _ => Expectation::SimilarSize,
    };
    if job.source == Source::Registry {
        store.yield_to_other_backups()?;
    }
    let mut add = |produce: &mut dyn FnMut(Sink<'_>) -> Result<bool>| -> Result {
        let Saved { file, doubt } = store.add(script, expectation, produce)?;
        log(format_args!("{target}: saved {file}"));
        let warning = doubt.map(|doubt| match doubt {
            Doubt::Changed => format!(
                "{}, so {file} may be inconsistent and nothing expires; use a backup_command or a mirrored volume's snapshot for live data",
                tools::CHANGED
            ),
            Doubt::Shrunk(previous) => shrinkage_warning(job, &file, &previous),
            Doubt::Aborted => abort_warning(job, &file),
        });
        lock.saved(&script.name, file, warning);
        Ok(())
    };
    let shell = Shell::open(host, stage, &job.source)?;
    // Failed maintenance is reported, but is no reason to go without a backup.
    let mut maintenance = Ok(());
    for (index, command) in script.batch_scripts.iter().enumerate() {
        let outcome = shell.command(command, Stdio::null());
        maintenance =
            maintenance.and(outcome.context(format_args!("item {} of batch_scripts", index + 1)));
    }
    if let Some(engine) = script.dump {
        add(&mut |sink| dump::save(&shell, engine, sink).map(|()| true))?;
    } else if let Some(directory) = &script.directory {
        // The registry's garbage collection needs an exclusive lock on the directory.
        let registry = (job.source == Source::Registry).then(|| File::open(directory));
        let registry = registry.transpose()?;
        registry.iter().try_for_each(File::lock_shared)?;
        let (shell, root) = Shell::for_files(host, stage, &job.source)?;
        add(&mut |sink| {
            let messages = shell.messages(tools::PACK, &[root, directory], Stdio::null(), sink)?;
            Ok(!messages.ends_with(tools::CHANGED))
        })?;
    } else if let Some(command) = &script.backup_command {
        let Some(file) = &script.backup_file else {
            let (command, args) = shell::checked(command);
            let dump = |sink: Sink<'_>| shell.stream(command, &args, Stdio::null(), sink);
            return add(&mut |sink| dump(sink).map(|()| true)).and(maintenance);
        };
        // The file is not removed first, because it may be the service's own, such as a Redis dump.
        let (files, root) = Shell::for_files(host, stage, &job.source)?;
        let path = match file.starts_with('/') {
            true => file.clone(),
            false => format!("{}/{file}", tools::text(&shell, "pwd", &[])?),
        };
        let version = || tools::text(&files, VERSION, &[root, &path]);
        let before = version()?;
        shell.command(command, Stdio::null())?;
        if version()? == before {
            fail!("backup_command did not write {file}");
        }
        add(&mut |sink| {
            let shell = shell.as_root();
            let read = shell.stream("cat <\"$1\"", &[file], Stdio::null(), sink);
            read.map(|()| true).context("reading backup_file")
        })?;
    }
    maintenance
}

/// Makes the newest file of each backup with a warning its latest one, and ends the reports of aborted restores and of
/// retention that was cut short.
pub fn accept(host: &Host, targets: &[String]) -> Result {
    let targets = &Targets::expand(host, targets)?.all;
    let (mut lock, store) = (Lock::acquire(&host.root)?, Store::open(host)?);
    let _running = journal::mark_running(&host.root)?;
    let (mut journal, catalog) = (Journal::load(&host.root)?, store.catalog()?);
    let mut accepted = false;
    for job in sets::select(host, &host.config()?, targets)?.concat() {
        let name = &job.script.name;
        if journal.is_incomplete(&job) {
            journal.aborted.retain(|entry| !entry.blocks(&job));
            journal.save(&host.root)?;
            log(format_args!(
                "{}: accepted the data that the aborted restore left",
                job.target()
            ));
            accepted = true;
        }
        if History::update(&store.history, |history| history.accept(&job.script))? {
            log(format_args!(
                "{}: accepted the shorter history of {name}",
                job.target()
            ));
            accepted = true;
        }
        if let Some(file) = catalog
            .newest(&job.script)
            .filter(|_| lock.has_warning(name))
        {
            store.link_latest(&job.script, &file)?;
            lock.accept(name, &file);
            log(format_args!("{}: accepted {file}", job.target()));
            accepted = true;
        }
    }
    if !accepted {
        fail!("none of these backups has a warning; see `hive backup list`");
    }
    Ok(())
}

/// Renames the files of backups whose names change because another service starts or stops using the same one.
pub fn follow_renames(host: &Host, new: &Config) -> Result {
    let Ok(old) = host.stored_config() else {
        return Ok(());
    };
    let (before, after) = (job::all(&host.root, &old), job::all(&host.root, new));
    let own_name = |job: &Job| {
        let (name, suffix) = (&job.script.name, format!("@{}", job.target()));
        name.strip_suffix(&suffix).unwrap_or(name).to_owned()
    };
    for from in &before {
        let is_renamed = |to: &&Job| {
            (&to.source, own_name(to), &to.script.ext)
                == (&from.source, own_name(from), &from.script.ext)
                && to.script.name != from.script.name
        };
        if let Some(to) = after.iter().find(is_renamed) {
            let mut lock = Lock::acquire(&host.root)?;
            let restores = Journal::load(&host.root)?.entries;
            if let Some(entry) = restores.iter().find(|entry| entry.blocks(from)) {
                fail!("{}", entry.message());
            }
            Store::open(host)?.rename(&from.script, &to.script)?;
            lock.rename(&from.script.name, &to.script.name);
        }
    }
    Ok(())
}
