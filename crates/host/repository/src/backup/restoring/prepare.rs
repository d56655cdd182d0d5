//! The steps of a restore before it writes: it finds the data, stops the services and takes the snapshots.

use std::collections::{BTreeMap, BTreeSet};

use hive_snapshots::services::{self, Scale};

use super::apply::Restore;
use super::{fit, receiver, undo};
use crate::backup::job::{self, Job, Source};
use crate::backup::journal::Progress;
use crate::backup::place::Place;
use crate::backup::services::Swarm;
use crate::backup::shell::tools;
use crate::backup::{declared, sets, volume};
use crate::error::{Result, fail, log};
use crate::report::Stage;

impl Restore<'_> {
    /// Stops the services and takes the snapshots. Returns the entries that are written while services are stopped.
    pub fn prepare(&mut self, mut pending: Vec<usize>, sizes: Vec<u64>) -> Result<Vec<usize>> {
        // The bytes to be written, by volume.
        let mut needed = BTreeMap::<String, u64>::new();
        let stage = declared::gather(self.host);
        for (&index, size) in pending.iter().zip(sizes) {
            self.locate(&stage, index)?;
            self.check_fit(&stage, index, size)?;
            let entry = &self.journal.entries[index];
            for name in &entry.volumes {
                *needed.entry(name.clone()).or_default() += size;
            }
        }
        self.save()?;
        let snapshots = self.snapshots_to_take(&pending);
        needed.retain(|name, _| snapshots.get(name) == Some(&true));
        undo::check_space(self.host, &stage, &needed)?;
        let mut stopping = pending.clone();
        stopping.retain(|&index| {
            let entry = &self.journal.entries[index];
            entry.place.is_some() || !entry.services.is_empty()
        });
        let stage = match stopping.is_empty() {
            true => stage,
            false => self.stop_services(&stopping)?,
        };
        let run = jiff::Timestamp::now();
        for name in snapshots.keys() {
            undo::discard(self.host, &mut self.journal, name)?;
        }
        let taken = undo::take(self.host, &stage, &needed, |name| {
            self.cause(&pending, name, run)
        })?;
        self.journal.undo.extend(taken);
        pending.retain(|&index| {
            let entry = &mut self.journal.entries[index];
            if entry.place.is_none() {
                // Its command needs a running task.
                entry.services.clear();
            }
            entry.place.is_some()
        });
        self.save()?;
        Ok(pending)
    }

    fn cause(&self, pending: &[usize], volume: &str, run: jiff::Timestamp) -> undo::Cause {
        let entries = pending.iter().map(|&index| &self.journal.entries[index]);
        let mut own = entries.filter(|entry| entry.volumes.contains(volume));
        let of_service = own
            .clone()
            .find(|it| job::volume_of(&it.step.target).is_none());
        let of_volume = own.find(|it| Job::volume_of_file(&it.step.file) == Some(volume));
        let together = of_service.filter(|it| it.place.is_none() && it.volumes.len() > 1);
        undo::Cause {
            set: (of_volume.and_then(|it| sets::key(&self.store, &it.step.file)))
                .or(together.map(|it| it.step.file.clone())),
            run,
            service: of_service.map(|it| it.step.target.clone()),
        }
    }

    /// Refuses a backup that is larger than the volumes in which it is written in place. Imports have their own check.
    fn check_fit(&mut self, stage: &Stage, index: usize, size: u64) -> Result {
        let entry = &mut self.journal.entries[index];
        let capacities = entry.volumes.iter().map(|name| fit::capacity(stage, name));
        let applies =
            entry.place.as_ref().is_some_and(Place::is_mirrored) && !entry.step.is_import();
        let Some(capacity) = capacities.sum::<Option<u64>>().filter(|_| applies) else {
            return Ok(());
        };
        let names = Vec::from_iter(entry.volumes.iter().cloned()).join(", ");
        // `hive apply` refuses a service that is stopped for a restore.
        let command = if self.changed {
            "hive build-volumes"
        } else {
            "hive apply"
        };
        let outcome = fit::check(&entry.step.file, size, &names, capacity, command);
        entry.lacks_space = outcome.is_err();
        outcome.inspect_err(|_| self.save().unwrap_or_else(log))
    }

    /// Finds the entry's data and the services that use it.
    fn locate(&mut self, stage: &Stage, index: usize) -> Result {
        let (host, mut entry) = (self.host, self.journal.entries[index].clone());
        let job = self.job(&entry.step)?;
        if entry.place.is_none() {
            entry.place = match (&job.source, &job.script.directory) {
                (Source::Volume(name), _) => Some(Place::of_volume(name)),
                (Source::Service(name), Some(path)) => {
                    Place::of_directory(host, stage, name, path)?
                }
                _ => None,
            };
        }
        let services = Swarm::connect(host, stage).and_then(|swarm| swarm.services());
        if let Some(place) = &entry.place {
            place.peer(stage)?;
            entry.volumes = place.volumes();
            entry.services.extend(place.users(&services?));
            if let Source::Service(name) = job.source {
                entry.services.insert(name);
            }
        } else if let Source::Service(name) = &job.source {
            let mut others = self.journal.entries.iter();
            let is_stopped = self.journal.stopped.contains_key(name);
            if !is_stopped && !others.any(|other| other.services.contains(name)) {
                stage.task(name, 0)?;
            }
            let (mirrored, is_untouched) =
                (volume::names(stage), entry.progress == Progress::Planned);
            let wants_snapshots = is_untouched && !entry.options.no_undo && !mirrored.is_empty();
            let services = match services {
                Err(error) if wants_snapshots => {
                    fail!("{error}; --no-undo restores without a snapshot")
                }
                services => services.unwrap_or_default(),
            };
            if let Some(service) = services.get(name) {
                let writable = service.mounts.iter().filter(|mount| !mount.read_only);
                entry.volumes = &writable.map(|m| m.source.clone()).collect() & &mirrored;
            }
            // The snapshots of several volumes belong together only while nothing writes.
            for volume in entry
                .volumes
                .iter()
                .filter(|_| wants_snapshots && entry.volumes.len() > 1)
            {
                entry
                    .services
                    .extend(Place::of_volume(volume).users(&services));
            }
        }
        stage.require_no_rollback(
            &entry.volumes,
            entry.services.iter().chain([&entry.step.target]),
        )?;
        let is_undo = entry.step.is_undo();
        if is_undo {
            undo::check_exists(host, stage, &self.journal, &entry.volumes)?;
        }
        let conflict = self.journal.entries.iter().find(|other| {
            !self.steps.iter().any(|step| other.is_of(step))
                && other.place.is_some()
                && !other.volumes.is_disjoint(&entry.volumes)
        });
        if let Some(other) = conflict.filter(|_| !is_undo) {
            fail!("{}", other.message());
        }
        self.journal.entries[index] = entry;
        Ok(())
    }

    /// The volumes that no restore has touched yet, and whether each is to get a snapshot.
    fn snapshots_to_take(&self, pending: &[usize]) -> BTreeMap<String, bool> {
        let entries = &self.journal.entries;
        let is_touched = |name: &String| {
            let mut begun = entries.iter().filter(|e| e.progress > Progress::Planned);
            begun.any(|entry| entry.volumes.contains(name))
        };
        let mut snapshots = BTreeMap::new();
        for entry in pending.iter().map(|&index| &entries[index]) {
            for name in &entry.volumes {
                if !entry.step.is_undo() && !is_touched(name) {
                    *snapshots.entry(name.clone()).or_default() |= !entry.options.no_undo;
                }
            }
        }
        snapshots
    }

    /// Returns the stage once nothing uses the data.
    fn stop_services(&mut self, pending: &[usize]) -> Result<Stage> {
        let (host, stage) = (self.host, Stage::gather(self.host));
        let swarm = Swarm::connect(host, &stage)?;
        let (mut names, mut volumes) = (BTreeSet::new(), BTreeSet::new());
        for entry in pending.iter().map(|&index| &self.journal.entries[index]) {
            names.extend(entry.services.clone());
            volumes.extend(entry.volumes.clone());
        }
        let mut services = swarm.services()?;
        services.retain(|name, _| names.contains(name));
        for (name, scale) in services
            .iter()
            .filter_map(|(name, it)| Some((name, it.scale?)))
        {
            // A repeated restore must keep the scale that the first one recorded.
            if !self.journal.stopped.contains_key(name) || scale != Scale::Replicas(0) {
                self.journal.stopped.insert(name.clone(), scale);
                self.save()?;
                log(format_args!("{name}: stopping the service"));
            }
            services::stop(&swarm.0, name)?;
        }
        for (peer, _) in stage.reports().filter(|(peer, _)| peer.member.is_some()) {
            if self.backup_lock.is_some() {
                tools::remove_leftover(host, peer);
            }
            for name in &volumes {
                receiver::remove_leftover(host, peer, name);
            }
        }
        swarm.wait_for_stop(host, &names, &volumes)?;
        Ok(declared::gather(host))
    }
}
