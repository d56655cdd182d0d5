//! Runs a [rollback](hive_snapshots::rollback) on a manager or the repository host.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use hive_snapshots::checkpoints::{Checkpoint, Request, Snapshots};
use hive_snapshots::rollback::{Hosts, Journal, Rollback, Scope, Step};
use hive_system::LockFile;

use super::Space;
use crate::backup::journal::{self, Progress};
use crate::backup::services::Swarm;
use crate::backup::{declared, volume};
use crate::error::{Context as _, Error, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

/// Locked while this host runs a rollback, which continues if the CLI is interrupted.
const RUNNING: &str = "/run/hive/rollback.lock";

/// The hosts of a stage, as this host reaches them.
pub(crate) struct Agents<'a> {
    host: &'a Host,
    stage: Stage,
    swarm: Swarm,
}

impl Hosts for Agents<'_> {
    type Error = Error;

    fn log(&self, line: impl Display) {
        log(line);
    }

    fn require_snapshots(&self, target: &Checkpoint) -> Result {
        for (name, snapshots) in &target.volumes {
            super::source(self.host, &self.stage, name, &target.id(), &snapshots.hosts)?;
        }
        Ok(())
    }

    fn wait_for_stop(&self, scope: &Scope) -> Result {
        self.swarm
            .wait_for_stop(self.host, &scope.services, &scope.volumes)
    }

    fn take(&self, request: &Request) -> Result<BTreeMap<String, Snapshots>> {
        let stage = declared::gather(self.host);
        super::take(self.host, &stage, request, Space::Unneeded)
            .context("taking the snapshot for an undo, which --no-undo leaves out")
    }

    fn switch(&self, target: &Checkpoint, volume: &str) -> Result {
        let (stage, hosts) = (declared::gather(self.host), &target.volumes[volume].hosts);
        super::switch(self.host, &stage, volume, &target.id(), hosts)
            .context(format_args!("switching volume {volume}"))
    }

    fn wait_for_start(&self, service: &str) -> Result {
        self.swarm.wait_for_start(service, None)
    }
}

impl<'a> Agents<'a> {
    pub fn connect(host: &'a Host) -> Result<Self> {
        let stage = declared::gather(host);
        let swarm = Swarm::connect(host, &stage)?;
        let agents = Self { host, stage, swarm };
        agents.migrate()?;
        Ok(agents)
    }

    /// Moves a rollback that release 0.5.0 left unfinished from the journal of restores to the swarm.
    fn migrate(&self) -> Result {
        let root = &self.host.root;
        if journal::Journal::load(root)?.rollback.is_none() {
            return Ok(());
        }
        let (_running, mut old) = (journal::mark_running(root)?, journal::Journal::load(root)?);
        let own = Vec::from_iter(old.entries.extract_if(.., |it| it.step.is_rollback()));
        if let Some((rollback, progress)) = old
            .rollback
            .take()
            .zip(own.iter().map(|it| it.progress).min())
        {
            let services = BTreeSet::from_iter(
                own.iter()
                    .flat_map(|it| &it.services)
                    .chain(rollback.target.services.keys()),
            );
            let mut others = BTreeMap::from_iter(
                old.stopped
                    .extract_if(.., |name, _| services.contains(name)),
            );
            others.retain(|name, _| !rollback.target.services.contains_key(name));
            let step = match progress {
                Progress::Planned => Step::Stopping,
                Progress::Writing => Step::Switching,
                Progress::Written => Step::Starting,
            };
            let id = rollback.before.id();
            if !Journal::new(rollback, others, step).store(&self.swarm.0)?
                && self
                    .pending()?
                    .is_none_or(|it| it.rollback.before.id() != id)
            {
                // It moves once the other has ended.
                return Ok(());
            }
        }
        old.save(root)
    }

    /// The rollback that is running, or that was interrupted.
    pub fn pending(&self) -> Result<Option<Journal>> {
        Ok(Journal::read(&self.swarm.0)?)
    }

    /// Fails unless the rollback can be carried out. It changes nothing.
    pub fn check(&self, rollback: Rollback) -> Result<Journal> {
        let journal = Journal::plan(&self.swarm.0, rollback)?;
        let target = &journal.rollback.target;
        for name in target.volumes.keys() {
            if self.stage.is_restoring(name) {
                fail!("a restore of volume {name} is running or unfinished; see `hive status`");
            }
            volume::current_replica(&self.stage, name)?;
        }
        self.require_snapshots(target)?;
        Ok(journal)
    }

    fn lock(&self) -> Result<LockFile> {
        let file = LockFile::create(self.host.path(RUNNING))?;
        if file.try_lock().is_err() {
            log("waiting for a rollback that is still running");
            file.lock()?;
        }
        Ok(file)
    }

    /// Starts a rollback, or else resumes the pending one.
    pub fn run(&self, new: Option<Rollback>) -> Result {
        let (_running, engine) = (self.lock()?, &self.swarm.0);
        let journal = match new {
            Some(rollback) => {
                let journal = self.check(rollback).context("nothing was changed")?;
                journal.store(engine)?.then_some(journal)
            }
            None => self.pending()?,
        };
        journal
            .ok_or(hive_snapshots::Error::Superseded)?
            .run(engine, self)
    }

    /// Ends the pending rollback if it `is_selected`. Returns its target.
    pub fn abort(&self, is_selected: impl Fn(&Checkpoint) -> bool) -> Result<Option<Checkpoint>> {
        let _running = self.lock()?;
        let Some(journal) = self
            .pending()?
            .filter(|it| is_selected(&it.rollback.target))
        else {
            return Ok(None);
        };
        let target = journal.rollback.target.clone();
        journal.abort(&self.swarm.0, self)?;
        Ok(Some(target))
    }
}
