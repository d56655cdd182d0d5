//! Writes the data of one step of a restore.

use std::collections::BTreeSet;
use std::fs::File;
use std::process::Stdio;

use super::apply::Restore;
use super::download::Stored;
use super::{fit, undo};
use crate::backup::job::{Job, Source};
use crate::backup::journal::{Entry, Progress};
use crate::backup::place::{self, Place};
use crate::backup::services::{TIMEOUT, wait};
use crate::backup::shell::{Shell, tools};
use crate::backup::storage::catalog;
use crate::backup::{declared, dump};
use crate::error::{Context as _, Error, Result, fail, log};
use crate::report::Stage;

/// Writes standard input to `$1` and checks that `$2` bytes arrived.
const UPLOAD: &str = r#"rm -f -- "$1"; cat >"$1" && [ $(wc -c <"$1") -eq "$2" ]"#;

impl Restore<'_> {
    /// Records that the entry's data is about to change.
    fn begin(&mut self, index: usize) -> Result {
        self.changed = true;
        self.journal.entries[index].progress = Progress::Writing;
        self.save()
    }

    pub(super) fn write(&mut self, index: usize) -> Result {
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

    pub(super) fn offer_undo(&self, entry: &Entry) {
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
        if let (Source::Volume(name), true) = (&job.source, entry.step.is_undo()) {
            return undo::switch(host, stage, &self.journal, name);
        }
        if let Some(place) = &entry.place {
            let peer = place.peer(stage)?;
            let method = match place.is_mirrored() {
                true => "in-place",
                false => "staged",
            };
            let held = place.mount_points();
            let mut args = vec![place::ROOT, &place.directory, method, attempt];
            args.extend(held.iter().map(String::as_str));
            let snapshot = Stored::find(host, &self.store, &entry.step.file)?;
            if let Some(snapshot) = &snapshot
                && snapshot.is_readable_by(peer)?
            {
                return snapshot.restore(peer, place, attempt);
            }
            let shell = tools::shell(host, peer, &place.options())?;
            return match snapshot {
                Some(snapshot) => {
                    snapshot.with_archive(|input| shell.run(tools::UNPACK, &args, input))
                }
                None => shell.run(tools::UNPACK, &args, backup()?.into()),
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
}
