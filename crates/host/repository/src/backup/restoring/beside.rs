//! Restores one database of a dump under a new name. It replaces nothing, so it needs neither a snapshot nor the journal.

use crate::backup::RestoreStep;
use crate::backup::dump::{self, Beside};
use crate::backup::job;
use crate::backup::shell::Shell;
use crate::backup::state::Lock;
use crate::backup::storage::store::Store;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

use crate::backup::journal::Journal;

pub(crate) fn restore(host: &Host, steps: &[RestoreStep], beside: &Beside) -> Result {
    let (_lock, store) = (Lock::acquire(&host.root)?, Store::open(host)?);
    let jobs = job::all(&host.root, &host.config()?);
    let mut dumps = steps.iter().filter_map(|step| {
        let is_own = |job: &&job::Job| job.target() == step.target && job.script.name == step.name;
        let job = jobs.iter().find(is_own)?;
        Some((job, job.script.dump?, &step.file))
    });
    let (Some((job, engine, file)), None) = (dumps.next(), dumps.next()) else {
        fail!("--as needs one dump; name a service that has `dump` with -l");
    };
    // Its temporary databases may still be needed.
    let unfinished = Journal::load(&host.root)?.entries;
    if let Some(entry) = unfinished.iter().find(|entry| entry.blocks(job)) {
        fail!("{}", entry.message());
    }
    (store.verify(&job.script, file)).context(format_args!("{file} is unusable"))?;
    let shell = Shell::open(host, &Stage::gather(host), &job.source)?;
    dump::restore(
        &shell,
        engine,
        &store.path(file)?,
        Some(beside),
        &mut || Ok(()),
    )
    .context(format_args!("restoring {file}"))?;
    log(format_args!(
        "{}: restored {file} as database {}",
        job.target(),
        beside.name
    ));
    Ok(())
}
