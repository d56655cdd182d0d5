//! A backup run. A job that fails does not stop the others.

use std::process::Stdio;

use super::job::{self, Job, Source};
use super::shell::Shell;
use super::state::Lock;
use super::store::Store;
use super::stream::Sink;
use super::{offsite, volume};
use crate::config::Script;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

pub fn run(host: &Host, targets: &[String]) -> Result {
    let config = host.config()?;
    let jobs = job::select(&host.root, &config, targets)?;
    let mut lock = Lock::acquire(&host.root)?;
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
        } else if !lock.record(&job.script.name, || back_up(host, &stage, job)) {
            failed.push(job.script.name.as_str());
        }
    }
    if let Some(restic) = &config.restic
        && !lock.record(offsite::NAME, || offsite::copy(host, restic))
    {
        failed.push(offsite::NAME);
    }
    if !failed.is_empty() {
        fail!("failed backups: {}", failed.join(", "));
    }
    Ok(())
}

fn back_up(host: &Host, stage: &Stage, job: &Job) -> Result {
    let (store, script) = (Store::open(host)?, &job.script);
    store.remove_partial_files()?;
    let saved = |file| log(format_args!("{}: saved {file}", job.target()));
    if let Source::Volume(name) = &job.source {
        return store
            .add(script, |sink| volume::archive(host, stage, name, sink))
            .map(saved);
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
        saved(store.add(script, |sink| {
            shell.stream(include_str!("pack.sh"), &[directory], Stdio::null(), sink)
        })?);
    } else if let Some(command) = &script.backup_command {
        saved(store.add(script, |sink| dump(&shell, script, command, sink))?);
    }
    maintenance
}

fn dump(shell: &Shell, script: &Script, command: &str, sink: Sink<'_>) -> Result {
    let Some(file) = &script.backup_file else {
        return shell.stream(command, &[], Stdio::null(), sink);
    };
    shell.run(command, &[], Stdio::null())?;
    shell
        .as_root()
        .stream("cat <\"$1\"", &[file], Stdio::null(), sink)
        .context("reading backup_file")
}
