//! A backup run. A job that fails does not stop the others.

use std::process::Stdio;

use super::job::{self, Job, Source};
use super::journal::Journal;
use super::shell::Shell;
use super::state::Lock;
use super::store::{Doubt, Saved, Store};
use super::stream::Sink;
use super::{coverage, offsite, tools, volume};
use crate::config::Config;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

/// Prints what changes whenever file `$2` below the root directory `$1` is written, or nothing if it is absent.
const VERSION: &str = concat!(
    include_str!("prelude.sh"),
    r#"stat -c '%i %s %y %z' "$1$(resolve "$1" "$2")" 2>/dev/null || true"#
);

pub fn run(host: &Host, targets: &[String]) -> Result {
    let mut lock = Lock::acquire(&host.root)?;
    coverage::refresh(host, &Stage::gather(host)).unwrap_or_else(log);
    let config = host.config()?;
    let jobs = job::select(&host.root, &config, targets)?;
    let restores = Journal::load(&host.root)?.entries;
    let mut failed = Vec::new();
    if !jobs.iter().any(Job::has_nightly_work) {
        log("nothing to back up; define backup_scripts and run `hive deploy-services`");
    }
    for job in jobs.iter().filter(|job| job.has_nightly_work()) {
        // Tasks can move while an earlier job runs.
        let stage = Stage::gather(host);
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
        let work = |saved: &mut _| match restores.iter().find(|entry| entry.blocks(job)) {
            Some(entry) => fail!("{}", entry.message()),
            None => back_up(host, &stage, job, saved),
        };
        if !lock.record(&job.script.name, work) {
            failed.push(job.script.name.as_str());
        }
    }
    if let Some(restic) = &config.restic
        && !lock.record(offsite::NAME, |_| offsite::copy(host, restic))
    {
        failed.push(offsite::NAME);
    }
    if !failed.is_empty() {
        fail!("failed backups: {}", failed.join(", "));
    }
    Ok(())
}

/// Sets `saved` to the new file and its warning.
fn back_up(
    host: &Host,
    stage: &Stage,
    job: &Job,
    saved: &mut Option<(String, Option<String>)>,
) -> Result {
    let (store, script, target) = (Store::open(host)?, &job.script, job.target());
    store.remove_partial_files()?;
    // The registry shrinks whenever images are pruned.
    let may_shrink = job.source == Source::Registry;
    let mut add = |produce: &mut dyn FnMut(Sink<'_>) -> Result<bool>| -> Result {
        let Saved { file, doubt } = store.add(script, may_shrink, produce)?;
        log(format_args!("{target}: saved {file}"));
        let warning = doubt.map(|doubt| match doubt {
            Doubt::Changed => format!(
                "{}, so {file} may be inconsistent and nothing expires; use a backup_command or a mirrored volume's snapshot for live data",
                tools::CHANGED
            ),
            Doubt::Shrunk(previous) => format!(
                "{file} is empty or far smaller than {previous}, which remains the latest backup, and nothing expires; if that is intended, run `hive backup accept -l {target}`"
            ),
        });
        *saved = Some((file, warning));
        Ok(())
    };
    if let Source::Volume(name) = &job.source {
        return add(&mut |sink| volume::archive(host, stage, name, sink).map(|()| true));
    }
    let shell = Shell::open(host, stage, &job.source)?;
    // Failed maintenance is reported, but is no reason to go without a backup.
    let mut maintenance = Ok(());
    for (index, command) in script.batch_scripts.iter().enumerate() {
        let outcome = shell.run(command, &[], Stdio::null());
        maintenance =
            maintenance.and(outcome.context(format_args!("item {} of batch_scripts", index + 1)));
    }
    if let Some(directory) = &script.directory {
        let (shell, root) = Shell::for_files(host, stage, &job.source)?;
        add(&mut |sink| {
            let messages = shell.messages(tools::PACK, &[root, directory], Stdio::null(), sink)?;
            Ok(!messages.ends_with(tools::CHANGED))
        })?;
    } else if let Some(command) = &script.backup_command {
        let Some(file) = &script.backup_file else {
            let dump = |sink: Sink<'_>| shell.stream(command, &[], Stdio::null(), sink);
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
        shell.run(command, &[], Stdio::null())?;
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

/// Makes the newest file of each backup with a warning its latest one.
pub fn accept(host: &Host, targets: &[String]) -> Result {
    let (mut lock, store) = (Lock::acquire(&host.root)?, Store::open(host)?);
    let mut accepted = false;
    for job in job::select(&host.root, &host.config()?, targets)? {
        let name = &job.script.name;
        if let Some(file) = store.newest(&job.script).filter(|_| lock.has_warning(name)) {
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
