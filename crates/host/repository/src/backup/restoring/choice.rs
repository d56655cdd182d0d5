//! What a restore takes from a catalog, and what it says about the rest. Nothing here does I/O.

use std::collections::BTreeSet;
use std::fmt;

use jiff::civil::DateTime;

use crate::backup::job::{Job, Source};
use crate::backup::place;
use crate::backup::services::Services;
use crate::backup::sets::Set;
use crate::backup::storage::catalog::{Catalog, Dated};
use crate::backup::{RestoreStep, Selection};

/// Where the backups of a catalog are.
#[derive(Clone, Copy)]
pub enum Origin<'a> {
    Local,
    /// A restore of everything then includes volumes.
    Offsite {
        /// The stage's mirrored volumes.
        existing: &'a Set,
        /// Those of them that it backs up.
        nightly: &'a Set,
    },
}

pub struct Candidates<'a> {
    pub catalog: &'a Catalog,
    pub origin: Origin<'a>,
    /// All backups, including those of volumes that only the catalog has.
    pub jobs: &'a [Job],
    pub services: &'a Services,
    /// The selected targets that only their stack has named.
    pub implied: &'a BTreeSet<String>,
}

/// Why a backup is not restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Skip {
    NoFile,
    NoCommand,
    NotNamed,
    NotDeployed,
    NoVolume,
    NoLongerSaved,
    /// A volume's snapshot is consistent, and loading a dump on top of it could duplicate data.
    Covered,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remark {
    /// With the backup's name, or its file if it has one.
    Skipped(String, Skip),
    /// A later file of a chosen backup.
    Unaccepted(String),
    /// A later file of another backup of the same data, with its target.
    Newer(String, String),
    /// A dump that is restored after the service's volumes.
    OnTop(String),
    /// The stack that a skipped volume belongs to.
    OfStack(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    pub target: String,
    pub remark: Remark,
    is_offsite: bool,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let target = &self.target;
        let option = if self.is_offsite { "--offsite " } else { "" };
        write!(f, "{target}: ")?;
        match &self.remark {
            Remark::Skipped(name, skip) => {
                let (reason, is_selectable) = match skip {
                    Skip::NoFile if self.is_offsite => ("the snapshot has no file of it", false),
                    Skip::NoFile => ("it has no file", false),
                    Skip::NoCommand => ("it has no restore_command", false),
                    Skip::NotDeployed => ("the service is not deployed", false),
                    Skip::NoVolume => ("the stage has no such mirrored volume", false),
                    Skip::NotNamed => ("without -l, only services are restored", true),
                    Skip::NoLongerSaved => ("the volume is no longer backed up", true),
                    Skip::Covered => ("the service's volumes are restored, and are as new", true),
                };
                write!(f, "skipped {name}, because {reason}")?;
                match is_selectable {
                    true => write!(f, "; `{option}-l {target}` selects it"),
                    false => Ok(()),
                }
            }
            Remark::Unaccepted(file) => write!(
                f,
                "{file} is newer but has not been accepted; `{option}--file {file}` selects it"
            ),
            Remark::Newer(file, other) => write!(
                f,
                "{file} is a newer backup of the same data; `{option}-l {other}` selects it"
            ),
            Remark::OfStack(stack) => write!(
                f,
                "`-l {stack}` restores it together with the rest of its stack"
            ),
            Remark::OnTop(file) => write!(
                f,
                "{file} is newer than the backup of the service's volumes, so it is restored after them"
            ),
        }
    }
}

#[derive(Debug, Default)]
pub struct Choice {
    pub steps: Vec<RestoreStep>,
    pub notes: Vec<Note>,
}

impl Candidates<'_> {
    pub fn choose(&self, selection: &Selection) -> Choice {
        let (Selection { targets, file }, mut choice) = (selection, Choice::default());
        let is_everything = targets.is_empty() && file.is_none();
        let is_offsite = matches!(self.origin, Origin::Offsite { .. });
        let mut notes = Vec::new();
        let mut note = |job: &Job, remark| {
            let target = job.target();
            notes.push(Note {
                target,
                remark,
                is_offsite,
            });
        };
        let mut jobs = Vec::from_iter(self.jobs);
        jobs.retain(|job| targets.is_empty() || targets.contains(&job.target()));
        if is_everything || !self.implied.is_empty() {
            // Volumes are written first.
            jobs.sort_by_key(|job| !matches!(job.source, Source::Volume(_)));
        }
        let mut chosen = Vec::<(&Job, String)>::new();
        let is_implied = |job: &Job| file.is_none() && self.implied.contains(&job.target());
        let adopter = file
            .as_ref()
            .and_then(|file| self.adopter(&jobs, targets, file));
        for job in jobs {
            let candidate = match file {
                Some(file) if self.catalog.files(&job.script).contains(file) => Some(file.clone()),
                Some(file) if adopter == Some(&job.script.name) => Some(file.clone()),
                Some(_) => continue,
                None => self.catalog.latest(&job.script),
            };
            let Some(candidate) = candidate else {
                note(job, Remark::Skipped(job.script.name.clone(), Skip::NoFile));
                continue;
            };
            let skip = match job.is_restorable() {
                false => Some(Skip::NoCommand),
                true if is_everything => self.reason_to_skip(job, &candidate, &chosen),
                true if is_implied(job) => self.is_covered(job, &candidate, &chosen),
                true => None,
            };
            let newer = (self.catalog.newest(&job.script))
                .filter(|newest| file.is_none() && self.catalog.is_newer(newest, &candidate));
            if matches!(skip, None | Some(Skip::Covered)) {
                newer
                    .into_iter()
                    .for_each(|newer| note(job, Remark::Unaccepted(newer)));
            }
            match skip {
                Some(skip) => {
                    note(job, Remark::Skipped(candidate, skip));
                    if let Some(stack) = self.stack_of(job).filter(|_| skip == Skip::NotNamed) {
                        note(job, Remark::OfStack(stack.clone()));
                    }
                }
                None => chosen.push((job, candidate)),
            }
        }
        for (job, own) in &chosen {
            choice.steps.push(RestoreStep::new(job, own.clone()));
            let mut beneath = chosen
                .iter()
                .filter(|(volume, _)| self.is_stored_on(job, volume));
            if (is_everything || is_implied(job))
                && beneath.any(|(_, file)| self.catalog.is_newer(own, file))
            {
                note(job, Remark::OnTop(own.clone()));
            }
            let is_left_out =
                |other: &&Job| chosen.iter().all(|(job, _)| job.script != other.script);
            for other in self
                .jobs
                .iter()
                .filter(is_left_out)
                .filter(|_| file.is_none())
            {
                if let Some(newer) = self.newer_alternative(job, own, other) {
                    note(job, Remark::Newer(newer, other.target()));
                }
            }
        }
        choice.notes = notes;
        choice
    }

    /// Why a restore of everything leaves this job out. `chosen` has the volumes that it restores.
    fn reason_to_skip(&self, job: &Job, file: &str, chosen: &[(&Job, String)]) -> Option<Skip> {
        let Origin::Offsite { existing, nightly } = self.origin else {
            return (!matches!(job.source, Source::Service(_))).then_some(Skip::NotNamed);
        };
        match &job.source {
            Source::Registry | Source::Zabbix => Some(Skip::NotNamed),
            Source::Volume(name) if !existing.contains(name) => Some(Skip::NoVolume),
            Source::Volume(name) if nightly.contains(name) => None,
            // One that was saved on demand counts until the next run.
            Source::Volume(_) => {
                let is_nightly = |other: &&Job| match &other.source {
                    Source::Volume(name) => nightly.contains(name),
                    source => matches!(source, Source::Service(_)),
                };
                let others = self.jobs.iter().filter(is_nightly);
                let mut latest = others.filter_map(|other| self.catalog.latest(&other.script));
                (latest.any(|other| self.catalog.is_newer(&other, file)))
                    .then_some(Skip::NoLongerSaved)
            }
            Source::Service(name) if !self.services.contains_key(name) => Some(Skip::NotDeployed),
            Source::Service(_) => self.is_covered(job, file, chosen),
        }
    }

    fn is_covered(&self, job: &Job, file: &str, chosen: &[(&Job, String)]) -> Option<Skip> {
        let is_as_new = |source: &String| {
            chosen.iter().any(|(volume, own)| {
                volume.source == Source::Volume(source.clone()) && !self.catalog.is_newer(file, own)
            })
        };
        let sources = self.sources(job);
        (!sources.is_empty() && sources.iter().all(is_as_new)).then_some(Skip::Covered)
    }

    /// The name of the dump that takes a file which no backup defines, such as that of an earlier `backup_command`: the
    /// one of the file's name, or else the only one among the targets.
    fn adopter<'j>(
        &self,
        jobs: &[&'j Job],
        targets: &[String],
        file: &String,
    ) -> Option<&'j String> {
        let is_defined = |job: &Job| self.catalog.files(&job.script).contains(file);
        if self.jobs.iter().any(is_defined) || !self.catalog.all().any(|other| other == file) {
            return None;
        }
        let dumps = jobs.iter().filter(|job| job.script.dump.is_some());
        let names = Vec::from_iter(dumps.map(|job| &job.script.name));
        let own = Dated::parse(file)?.name;
        match names[..] {
            [only] if !targets.is_empty() => Some(only),
            _ => names.into_iter().find(|name| *name == own),
        }
    }

    /// The stack that writes to a volume.
    fn stack_of(&self, job: &Job) -> Option<&String> {
        let Source::Volume(name) = &job.source else {
            return None;
        };
        let mut services = self.services.values();
        let user =
            services.find(|it| (it.mounts.iter()).any(|m| m.source == *name && !m.read_only));
        user?.stack.as_ref()
    }

    /// The volumes and host directories that have the data of a service's backup.
    fn sources(&self, job: &Job) -> BTreeSet<String> {
        let service = match &job.source {
            Source::Service(name) => self.services.get(name),
            _ => None,
        };
        let mut mounts = service.map(|s| s.mounts.clone()).unwrap_or_default();
        if let Some(directory) = &job.script.directory {
            mounts = place::mounts_of(&mounts, directory);
        }
        mounts.retain(|mount| mount.is_persistent() && !mount.read_only);
        mounts.into_iter().map(|mount| mount.source).collect()
    }

    fn is_stored_on(&self, dump: &Job, volume: &Job) -> bool {
        matches!(&volume.source, Source::Volume(name) if self.sources(dump).contains(name))
    }

    /// The latest file of `other` if it has the same data as `file` of `job`, and is from a later run.
    fn newer_alternative(&self, job: &Job, file: &str, other: &Job) -> Option<String> {
        let latest = self.catalog.latest(&other.script)?;
        let date = |file| Dated::parse(file).map(|dated| dated.time.date());
        // Each run saves the volumes after the dumps.
        let is_related = self.is_stored_on(other, job)
            || self.is_stored_on(job, other) && date(file) != date(&latest);
        (is_related && other.is_restorable() && self.catalog.is_newer(&latest, file))
            .then_some(latest)
    }
}

/// A line with the age of a step's backup. `now` is the local time.
pub fn age(step: &RestoreStep, now: DateTime) -> String {
    let minutes = Dated::parse(&step.file).map(|dated| now.duration_since(dated.time).as_mins());
    let age = match minutes {
        None => "is of unknown age".into(),
        Some(..0) => "is dated in the future, so its age is unknown".into(),
        Some(0..2) => "is less than 2 minutes old".into(),
        Some(minutes @ 2..120) => format!("is {minutes} minutes old"),
        Some(minutes @ 120..2880) => format!("is {} hours old", minutes / 60),
        Some(minutes) => format!("is {} days old", minutes / 1440),
    };
    format!("{}: {} {age}", step.target, step.file)
}
