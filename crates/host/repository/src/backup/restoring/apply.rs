//! Carrying out a restore: record it, verify the files, stop the services, take snapshots, write, start the services.
//!
//! Every step can be repeated, so a restore that was killed resumes by running again.

use hive_snapshots::services::{self, Scale};
use hive_system::LockFile;

use super::{download, fit};
use crate::backup::job::{self, Job, Source};
use crate::backup::journal::step::Kind;
use crate::backup::journal::{self, Entry, Journal, Progress};
use crate::backup::services::Swarm;
use crate::backup::state::Lock;
use crate::backup::storage::store::Store;
use crate::backup::{RestoreOptions, RestoreStep, declared};
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

pub(crate) struct Restore<'a> {
    pub(super) host: &'a Host,
    pub(super) store: Store,
    pub journal: Journal,
    /// This run's steps. The journal may also hold unfinished restores of other targets.
    pub(super) steps: &'a [RestoreStep],
    /// Whether this run or the one that it resumes has changed data.
    pub changed: bool,
    _running: LockFile,
    pub(super) backup_lock: Option<Lock>,
}

pub(crate) fn apply(host: &Host, steps: &[RestoreStep], options: RestoreOptions) -> Result {
    let mut restore = Restore::open(host, steps)?;
    restore.record(options)?;
    restore.complete()
}

impl<'a> Restore<'a> {
    pub fn open(host: &'a Host, steps: &'a [RestoreStep]) -> Result<Self> {
        Ok(Self {
            backup_lock: Some(Lock::acquire(&host.root)?),
            ..Self::beside_backups(host, steps)?
        })
    }

    /// For imports, which use neither the backup files nor the tools container.
    pub fn beside_backups(host: &'a Host, steps: &'a [RestoreStep]) -> Result<Self> {
        Ok(Self {
            _running: journal::mark_running(&host.root)?,
            backup_lock: None,
            host,
            store: Store::open(host)?,
            journal: Journal::load(&host.root)?,
            steps,
            changed: false,
        })
    }

    pub fn save(&self) -> Result {
        self.journal.save(&self.host.root)
    }

    /// The positions of this run's entries.
    pub fn indices(&self) -> Vec<usize> {
        let position = |step| self.journal.entries.iter().position(|e| e.is_of(step));
        self.steps.iter().filter_map(position).collect()
    }

    pub(super) fn job(&self, step: &RestoreStep) -> Result<Job> {
        let RestoreStep { target, name, .. } = step;
        let targets = std::slice::from_ref(target);
        let jobs = job::select(&self.host.root, &self.host.config()?, targets)?;
        match jobs.into_iter().find(|job| job.script.name == *name) {
            Some(job) => Ok(job),
            None => fail!("{target} has no backup named {name}"),
        }
    }

    /// Verifying takes long, so the choice of files is recorded first: a nightly run must not replace them.
    pub fn record(&mut self, options: RestoreOptions) -> Result {
        for step in self.steps {
            let entries = &mut self.journal.entries;
            let Some(entry) = entries.iter_mut().find(|entry| entry.is_of(step)) else {
                entries.push(Entry::new(step.clone(), options));
                continue;
            };
            if entry.step != *step {
                (entry.step, entry.options) = (step.clone(), options);
                entry.progress = entry.progress.min(Progress::Writing);
                entry.lacks_space = false;
            }
            entry.options.no_undo |= options.no_undo;
            self.changed |= entry.progress > Progress::Planned;
        }
        self.save()
    }

    /// Runs the recorded steps. If that fails before data has changed, the services start again.
    pub fn complete(mut self) -> Result {
        let Err(error) = self.run() else {
            return Ok(());
        };
        if !self.changed {
            self.close(|_| true).unwrap_or_else(log);
            return Err(error).context("nothing was restored");
        }
        for index in self.indices() {
            let entry = &self.journal.entries[index];
            log(entry.message());
            self.offer_undo(entry);
        }
        Err(error)
    }

    fn run(&mut self) -> Result {
        let mut pending = self.indices();
        pending.retain(|&index| self.journal.entries[index].progress < Progress::Written);
        let (stage, mut sizes) = (declared::gather(self.host), Vec::new());
        for &index in &pending {
            let Entry { step, options, .. } = &self.journal.entries[index];
            let Job { source, script } = self.job(step)?;
            let capacity = match &source {
                Source::Volume(name) => fit::capacity(&stage, name),
                _ => None,
            };
            sizes.push(match step.kind() {
                Kind::Undo => 0,
                Kind::Import(_) | Kind::Rollback { .. } => {
                    fail!("{}", self.journal.entries[index].message())
                }
                Kind::Backup(file) => download::verify(
                    self.host,
                    &self.store,
                    file,
                    options.no_undo,
                    capacity.unwrap_or(u64::MAX),
                )
                .and_then(|bytes| bytes.map_or_else(|| self.store.verify(&script, file), Ok))
                .context(format_args!("{file} is unusable"))?,
            });
        }
        for index in self.prepare(pending, sizes)? {
            self.write(index)?;
        }
        self.close(|entry| entry.progress == Progress::Written)?;
        for step in self.steps {
            if let Some(index) = self.journal.entries.iter().position(|e| e.is_of(step)) {
                self.write(index)?;
                self.close(|entry| entry.progress == Progress::Written)?;
            }
        }
        Ok(())
    }

    /// Ends this run's entries that are `done`, and starts the services that no other entry needs stopped.
    pub fn close(&mut self, done: impl Fn(&Entry) -> bool) -> Result {
        let is_closed = |entry: &Entry| {
            let is_own = self.steps.iter().any(|step| entry.is_of(step));
            // A rollback of release 0.5.0 ends in the swarm.
            !entry.step.is_rollback()
                && (entry.progress == Progress::Written || is_own && done(entry))
        };
        let (closed, open): (Vec<Entry>, Vec<Entry>) =
            self.journal.entries.iter().cloned().partition(is_closed);
        for entry in closed.iter().filter(|e| e.progress == Progress::Written) {
            self.journal.supersede(entry);
        }
        let mut started = self.journal.stopped.clone();
        started.retain(|name, _| !open.iter().any(|entry| entry.services.contains(name)));
        if started.is_empty() {
            self.journal.entries = open;
            return self.save();
        }
        let host = self.host;
        let swarm = Swarm::connect(host, &Stage::gather(host))?;
        let existing = swarm.services()?;
        let mut stopped = self.journal.stopped.clone();
        stopped.retain(|name, _| !started.contains_key(name));
        started.retain(|name, _| existing.contains_key(name));
        for (name, scale) in &started {
            log(format_args!("{name}: starting the service"));
            services::start(&swarm.0, name, *scale)?;
        }
        (self.journal.entries, self.journal.stopped) = (open, stopped);
        self.save()?;
        started.retain(|_, scale| *scale != Scale::Replicas(0));
        let is_written = |entry: &&Entry| entry.progress == Progress::Written;
        for entry in closed.iter().filter(is_written) {
            for name in entry.services.iter().filter(|n| started.contains_key(*n)) {
                // Data that is not mirrored is of use only to a task on the same host.
                let place = entry.place.as_ref().filter(|_| entry.step.target == *name);
                swarm.wait_for_start(name, place.and_then(|it| it.host.as_deref()))?;
            }
        }
        Ok(())
    }
}
