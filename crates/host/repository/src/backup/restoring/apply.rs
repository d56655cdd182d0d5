//! Carrying out a restore: record it, verify the files, stop the services, take snapshots, write, start the services.
//!
//! Every step can be repeated, so a restore that was killed resumes by running again.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write as _;
use std::process::Stdio;
use std::time::{Duration, Instant};

use hive_access::jobs::runner;
use hive_system::LockFile;

use super::download::{self, Stored};
use super::journal::{self, Entry, Journal, Progress};
use super::place::{self, Place};
use super::step::Kind;
use super::{fit, undo};
use crate::backup::checkpoint::rollback;
use crate::backup::declared;
use crate::backup::dump;
use crate::backup::job::{self, Job, Source};
use crate::backup::services::{Scale, Swarm};
use crate::backup::shell::Shell;
use crate::backup::shell::stream::{END_MARKER, copy_until};
use crate::backup::shell::tools;
use crate::backup::stacks::Targets;
use crate::backup::state::Lock;
use crate::backup::storage::catalog;
use crate::backup::storage::store::Store;
use crate::backup::transfer::receiver;
use crate::backup::{RestoreOptions, RestoreStep, sets, volume};
use crate::error::{Context as _, Error, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

/// Writes standard input to `$1` and checks that `$2` bytes arrived.
const UPLOAD: &str = r#"rm -f -- "$1"; cat >"$1" && [ $(wc -c <"$1") -eq "$2" ]"#;
/// For services to stop, and to start.
const TIMEOUT: Duration = Duration::from_secs(300);
/// For the volume driver to release a volume after its last container.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Restore<'a> {
    host: &'a Host,
    store: Store,
    pub journal: Journal,
    /// This run's steps. The journal may also hold unfinished restores of other targets.
    steps: &'a [RestoreStep],
    /// Whether this run or the one that it resumes has changed data.
    pub changed: bool,
    _running: LockFile,
    backup_lock: Option<Lock>,
}

pub(crate) fn apply(host: &Host, steps: &[RestoreStep], options: RestoreOptions) -> Result {
    let mut restore = Restore::open(host, steps)?;
    restore.record(options)?;
    restore.complete()
}

/// Ends unfinished restores with the data as it is. A volume is released even if the record was lost with this host.
pub(crate) fn abort(host: &Host, targets: &[String]) -> Result {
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
        fail!("there is no unfinished restore of these targets; see `hive status`");
    }
    let stage = declared::gather(host);
    rollback::abandon(host, &stage, &mut restore)?;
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

/// Polls until `pending` names nothing more.
fn wait(timeout: Duration, mut pending: impl FnMut() -> Result<Option<String>>) -> Result {
    let start = Instant::now();
    loop {
        match pending().unwrap_or_else(|error| Some(error.to_string())) {
            None => return Ok(()),
            Some(reason) if start.elapsed() > timeout => fail!("{reason}"),
            Some(_) => std::thread::sleep(Duration::from_secs(1)),
        }
    }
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

    pub fn save(&mut self) -> Result {
        if rollback::pending(&self.journal).is_none() {
            self.journal.rollback = None;
        }
        self.journal.save(&self.host.root)
    }

    /// The positions of this run's entries.
    pub fn indices(&self) -> Vec<usize> {
        let position = |step| self.journal.entries.iter().position(|e| e.is_of(step));
        self.steps.iter().filter_map(position).collect()
    }

    fn job(&self, step: &RestoreStep) -> Result<Job> {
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
                Kind::Undo | Kind::Rollback { .. } => 0,
                Kind::Import(_) => fail!("{}", self.journal.entries[index].message()),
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
        let pending = self.prepare(pending, sizes)?;
        if (pending.iter()).any(|&index| self.journal.entries[index].step.is_rollback()) {
            rollback::begin(self.host, self)?;
        }
        for index in pending {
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
        let bytes = |name: &String| (name.clone(), needed[name]);
        let wanted = snapshots.iter().filter(|(_, wanted)| **wanted);
        undo::check_space(&stage, wanted.map(|(name, _)| bytes(name)))?;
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
        for (name, wanted) in snapshots {
            let cause = self.cause(&pending, &name, run);
            undo::replace(self.host, &stage, &mut self.journal, &name, wanted, cause)?;
        }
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
        if entry.step.is_rollback() {
            let services = rollback::recorded(&self.journal)?.target.services.keys();
            entry.services.extend(services.cloned());
        }
        let is_undo = entry.step.is_undo();
        if is_undo {
            undo::check_exists(host, &self.journal, &entry.volumes)?;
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
        // A job may have started since the restore was planned.
        let is_runner = |name: &str| {
            names
                .iter()
                .any(|service| name.starts_with(&runner::name(service, "")))
        };
        services.retain(|name, _| names.contains(name) || is_runner(name));
        for (name, service) in &services {
            // A repeated restore must keep the scale that the first one recorded.
            let is_new = !self.journal.stopped.contains_key(name);
            if let Some(scale) = service
                .scale
                .filter(|scale| is_new || *scale != Scale::Replicas(0))
            {
                self.journal.stopped.insert(name.clone(), scale);
                self.save()?;
                log(format_args!("{name}: stopping the service"));
                swarm.stop(name, scale)?;
            }
            if service.scale.is_some() {
                swarm.mark(name)?;
            }
        }
        for (peer, _) in stage.reports().filter(|(peer, _)| peer.member.is_some()) {
            if self.backup_lock.is_some() {
                tools::remove_leftover(host, peer);
            }
            for name in &volumes {
                receiver::remove_leftover(host, peer, name);
            }
        }
        wait(TIMEOUT, || {
            let stage = Stage::gather(host);
            for name in services.keys() {
                let tasks = swarm.tasks(&stage, name)?;
                if stage.task(name, 0).is_ok() || !tasks.iter().all(|task| task.has_ended()) {
                    return Ok(Some(format!(
                        "service {name} has not stopped; see `hive ps {name}`"
                    )));
                }
            }
            Ok(None)
        })?;
        wait(RELEASE_TIMEOUT, || {
            let stage = Stage::gather(host);
            Ok(volumes.iter().find_map(|name| {
                let peer = &volume::user(&stage, name)?.host;
                Some(format!(
                    "volume {name} is in use on {peer} by a container outside the swarm's services; stop it first"
                ))
            }))
        })?;
        Ok(declared::gather(host))
    }

    /// Records that the entry's data is about to change.
    fn begin(&mut self, index: usize) -> Result {
        self.changed = true;
        self.journal.entries[index].progress = Progress::Writing;
        self.save()
    }

    fn write(&mut self, index: usize) -> Result {
        let entry = self.journal.entries[index].clone();
        let (job, file) = (self.job(&entry.step)?, &entry.step.file);
        if let (None, Source::Service(name)) = (&entry.place, &job.source) {
            // It may have been stopped for the snapshots.
            let missing = || Some(Stage::gather(self.host).task(name, 0).err()?.to_string());
            wait(TIMEOUT, || Ok(missing()))?;
        }
        let (stage, changed_before) = (declared::gather(self.host), self.changed);
        let written = match job.script.dump {
            Some(engine) => {
                let shell = Shell::open(self.host, &stage, &job.source)?;
                let path = self.store.path(file)?;
                dump::restore(&shell, engine, &path, None, &mut || self.begin(index))
            }
            None => (self.begin(index)).and_then(|()| self.write_data(&stage, &entry, &job)),
        };
        let is_unchanged = |error: &Error| error.to_string().contains(tools::UNCHANGED);
        if (job.script.directory.is_some() || job.script.dump.is_some())
            && entry.progress == Progress::Planned
            && written.as_ref().is_err_and(is_unchanged)
        {
            self.journal.entries[index].progress = Progress::Planned;
            self.changed = changed_before;
            self.save()?;
        }
        if entry.place.as_ref().is_some_and(Place::is_mirrored)
            && written
                .as_ref()
                .is_err_and(|error| fit::is_full(&error.to_string()))
        {
            self.journal.entries[index].lacks_space = true;
            self.save()?;
        }
        written.context(format_args!("restoring {file}"))?;
        if job.source == Source::Zabbix {
            crate::zabbix::finish_restore(self.host)?;
        }
        if entry.options.make_latest && catalog::link_of(file) == catalog::link_name(&job.script) {
            self.store.link_latest(&job.script, file)?;
        }
        for (position, other) in self.journal.entries.iter_mut().enumerate() {
            let is_undone = entry.step.is_undo() && other.volumes == entry.volumes;
            if position == index || is_undone {
                other.progress = Progress::Written;
            }
        }
        let is_undo = |it: &&Entry| it.step.is_undo() && it.progress == Progress::Written;
        let undone = self.journal.entries.iter().filter(is_undo);
        let undone = BTreeSet::from_iter(undone.flat_map(|it| it.volumes.clone()));
        for other in self
            .journal
            .entries
            .iter_mut()
            .filter(|it| it.place.is_none())
        {
            if !other.volumes.is_empty() && other.volumes.is_subset(&undone) {
                other.progress = Progress::Written;
            }
        }
        self.save()?;
        log(format_args!("{}: restored {file}", job.target()));
        self.offer_undo(&entry);
        Ok(())
    }

    fn offer_undo(&self, entry: &Entry) {
        let has_snapshot = |name| self.journal.undo.contains_key(name);
        if entry.place.is_none() && entry.volumes.iter().any(has_snapshot) {
            log(format_args!(
                "`hive backup restore --undo -l {}` returns the service's volumes to their state before the restore",
                entry.step.target
            ));
        }
        let volumes = entry.place.iter().flat_map(Place::volumes);
        for name in volumes.filter(|name| self.journal.undo.contains_key(name)) {
            if !entry.step.is_undo() {
                log(format_args!(
                    "`hive backup restore --undo -l volume:{name}` returns the volume to its state before the restore"
                ));
            }
        }
    }

    fn write_data(&self, stage: &Stage, entry: &Entry, job: &Job) -> Result {
        let (host, script) = (self.host, &job.script);
        let backup = || File::open(self.store.path(&entry.step.file)?).map_err(Error::from);
        let attempt = match entry.progress {
            Progress::Planned => "first",
            _ => "repeated",
        };
        if let Some(place) = &entry.place {
            let peer = place.peer(stage)?;
            let method = match place.is_mirrored() {
                true => "in-place",
                false => "staged",
            };
            let held = place.mount_points();
            let mut args = vec![place::ROOT, &place.directory, method, attempt];
            args.extend(held.iter().map(String::as_str));
            let snapshot = match entry.step.is_rollback() {
                true => None,
                false => Stored::find(host, &self.store, &entry.step.file)?,
            };
            if let Some(snapshot) = &snapshot
                && snapshot.is_readable_by(peer)?
            {
                return snapshot.restore(peer, place, attempt);
            }
            let shell = tools::shell(host, peer, &place.options())?;
            if let Some(snapshot) = snapshot {
                return snapshot.with_archive(|input| shell.run(tools::UNPACK, &args, input));
            }
            return match &job.source {
                Source::Volume(name) if entry.step.is_undo() || entry.step.is_rollback() => {
                    let mut archive = match entry.step.is_rollback() {
                        true => rollback::archive(host, &self.journal, name)?,
                        false => undo::archive(host, &self.journal, name)?,
                    };
                    args[2] = "clones";
                    let (reader, mut writer) = std::io::pipe()?;
                    // tar fails on a truncated archive, so the copy needs no check of its own.
                    std::thread::spawn(move || {
                        copy_until(&mut archive, END_MARKER, &mut |b| Ok(writer.write_all(b)?))
                    });
                    shell.run(tools::UNPACK, &args, reader.into())
                }
                _ => shell.run(tools::UNPACK, &args, backup()?.into()),
            };
        }
        if let Some(directory) = &script.directory {
            if let Source::Service(name) = &job.source {
                log(format_args!(
                    "warning: {name}: {directory} is on no volume, so it is restored in the running task; files that the task has open keep their old content, and all data ends with the task"
                ));
            }
            let (shell, root) = Shell::for_files(host, stage, &job.source)?;
            let args = [root, directory, "staged", attempt];
            return shell.run(tools::UNPACK, &args, backup()?.into());
        }
        let Some(command) = &script.restore_command else {
            fail!("the backup has no restore_command");
        };
        let (shell, backup) = (Shell::open(host, stage, &job.source)?, backup()?);
        let Some(file) = &script.restore_file else {
            return shell.command(command, backup.into());
        };
        let size = backup.metadata()?.len().to_string();
        shell
            .as_root()
            .run(UPLOAD, &[file, &size], backup.into())
            .context("writing restore_file")?;
        shell.command(command, Stdio::null())
    }

    /// Ends this run's entries that are `done`, and starts the services that no other entry needs stopped.
    pub fn close(&mut self, done: impl Fn(&Entry) -> bool) -> Result {
        let is_closed = |entry: &Entry| {
            entry.progress == Progress::Written
                || self.steps.iter().any(|step| entry.is_of(step)) && done(entry)
        };
        let (closed, open): (Vec<Entry>, Vec<Entry>) =
            self.journal.entries.iter().cloned().partition(is_closed);
        for entry in closed.iter().filter(|e| e.progress == Progress::Written) {
            self.journal.supersede(entry);
        }
        let of_rollback = |all: &[Entry]| {
            let own = all.iter().filter(|entry| entry.step.is_rollback());
            own.map(|entry| entry.progress).min()
        };
        if of_rollback(&open).is_none() && of_rollback(&closed) == Some(Progress::Written) {
            rollback::finish(self.host, &self.journal)?;
        }
        let mut started = self.journal.stopped.clone();
        started.retain(|name, _| !open.iter().any(|entry| entry.services.contains(name)));
        if started.is_empty() {
            self.journal.entries = open;
            return self.save();
        }
        let host = self.host;
        let swarm = Swarm::connect(host, &Stage::gather(host))?;
        let services = swarm.services()?;
        let mut stopped = self.journal.stopped.clone();
        stopped.retain(|name, _| !started.contains_key(name));
        started.retain(|name, _| services.contains_key(name));
        for (name, scale) in &started {
            log(format_args!("{name}: starting the service"));
            swarm.start(name, *scale)?;
        }
        (self.journal.entries, self.journal.stopped) = (open, stopped);
        self.save()?;
        started.retain(|_, scale| *scale != Scale::Replicas(0));
        let is_written = |entry: &&Entry| entry.progress == Progress::Written;
        for entry in closed.iter().filter(is_written) {
            for name in entry.services.iter().filter(|n| started.contains_key(*n)) {
                wait_for_start(host, &swarm, name, entry)?;
            }
        }
        Ok(())
    }
}

fn wait_for_start(host: &Host, swarm: &Swarm, service: &str, entry: &Entry) -> Result {
    // Data that is not mirrored is of use only to a task on the same host.
    let place = entry
        .place
        .as_ref()
        .filter(|_| entry.step.target == service);
    let required = place.and_then(|place| place.host.as_ref());
    wait(TIMEOUT, || {
        let stage = Stage::gather(host);
        let mut tasks = swarm.tasks(&stage, service)?;
        tasks.retain(|task| task.is_running());
        Ok(match required {
            _ if tasks.is_empty() => Some(format!(
                "the data is restored, but service {service} has not started; see `hive ps {service}`"
            )),
            Some(name) if tasks.iter().all(|task| task.peer.host != *name) => Some(format!(
                "the data is restored on {name}, but service {service} runs elsewhere; constrain it to that host with `placement`"
            )),
            _ => None,
        })
    })
}
