//! 400 days of a service with a dump and a mirrored volume, beside a growing registry.
//!
//! The product's rules decide; the model knows the true order and content of each backup, and checks every day's
//! restores and retention against that. `HIVE_SEED=n` replays one history, and `HIVE_SEEDS=n` runs that many.

use std::collections::{BTreeMap, BTreeSet};

use jiff::ToSpan as _;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde_json::json;

use super::Selection;
use super::job::{Job, REGISTRY, Source};
use super::restoring::choice::{Candidates, Choice, Origin, Remark};
use super::saving::session::Taken;
use super::services::{Mount, Service};
use super::sets::Set;
use super::storage::catalog::{self, Catalog, Dated};
use super::storage::copies::{self, OffsiteSnapshot};
use super::storage::damage::Checks;
use super::storage::history::History;
use super::storage::retention::Rule;
use crate::config::{Config, Script};

/// A rule of release 0.4.0 that takes the place of today's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Released {
    CalendarDays,
    NamesAreTheOrder,
    SnapshotTimesAreTheOrder,
    OldestMakeSpace,
    NoReportOfLostHistory,
    VolumeReplacesDump,
    NoNoticeOffSite,
    BootIsTrusted,
    DamageIsForgotten,
    AbortIsForgotten,
}
use Released::*;

const DUMP: usize = 0;
const VOLUME: usize = 1;
const IMAGES: usize = 2;

type Outcome = Result<(), String>;

macro_rules! ensure {
    ($condition:expr, $($message:tt)*) => { if !$condition { return Err(format!($($message)*)); } };
}

#[derive(Clone)]
struct File {
    series: usize,
    /// Its true position.
    serial: u32,
    version: u32,
    /// The last version whose write changed a timestamp.
    stamped: u32,
    mount: Option<String>,
    size: u32,
    /// It is whole, or the operator has accepted it.
    is_good: bool,
}

struct World {
    released: Option<Released>,
    random: fastrand::Rng,
    jobs: [Job; 3],
    rules: [Rule; 3],
    /// The true time, and the host's.
    day: DateTime,
    clock: DateTime,
    version: u32,
    stamped: u32,
    boot: u32,
    mount: u64,
    sizes: [u32; 3],
    budget: u32,
    is_ignored: bool,
    fails: [bool; 3],
    has_shrunk: bool,
    is_aborted: bool,
    /// Every file that was ever made.
    made: BTreeMap<String, File>,
    present: BTreeSet<String>,
    links: BTreeMap<String, String>,
    history: History,
    /// The files that each retention has promised, oldest first.
    promised: [Vec<String>; 3],
    snapshots: Vec<OffsiteSnapshot>,
    /// By the snapshot's ID, which is its true position.
    copied: BTreeMap<String, Catalog>,
    checks: Checks,
    /// The damaged part off site, and the checks since.
    damage: Option<(u8, u8)>,
    is_damage_reported: bool,
}

impl World {
    fn new(seed: u64, released: Option<Released>) -> Self {
        let job = |source, name: &str| Job {
            source,
            script: Script {
                name: name.into(),
                ext: "txt".into(),
                restore_command: Some("load".into()),
                ..Script::default()
            },
        };
        let start = DateTime::constant(2026, 1, 1, 1, 0, 0, 0);
        Self {
            released,
            random: fastrand::Rng::with_seed(seed),
            jobs: [
                job(Source::Service("app".into()), "rows"),
                Job::volume(&Config::default(), "data"),
                job(Source::Registry, REGISTRY),
            ],
            rules: [Rule::Days(3); 3],
            day: start,
            clock: start,
            version: 0,
            stamped: 0,
            boot: 0,
            mount: 0,
            sizes: [10, 10, 5],
            budget: 400,
            is_ignored: false,
            fails: [false; 3],
            has_shrunk: false,
            is_aborted: false,
            made: BTreeMap::new(),
            present: BTreeSet::new(),
            links: BTreeMap::new(),
            history: History::default(),
            promised: Default::default(),
            snapshots: Vec::new(),
            copied: BTreeMap::new(),
            checks: Checks::default(),
            damage: None,
            is_damage_reported: false,
        }
    }

    fn uses(&self, rule: Released) -> bool {
        self.released == Some(rule)
    }

    fn catalog_of(&self, names: &BTreeSet<String>) -> Catalog {
        let earlier = match self.uses(NamesAreTheOrder) {
            true => &[][..],
            false => &self.history.earlier,
        };
        Catalog::new(names, self.links.clone(), earlier)
    }

    fn catalog(&self) -> Catalog {
        self.catalog_of(&self.present)
    }

    /// The retention applies to what is left, and what is reported as lost.
    fn renew_promise(&mut self, series: usize) {
        let mut files = Vec::from_iter(self.present.union(&self.history.displaced).cloned());
        files.retain(|file| self.made[file].series == series);
        files.sort_by_key(|file| self.made[file].serial);
        self.promised[series] = files;
    }

    fn event(&mut self) {
        let (series, days) = (self.random.usize(..3), self.random.i32(2..400).days());
        match self.random.u32(..160) {
            // A write in place is synced, and the file system crashes before its timestamp is, here or after a move.
            0..4 => (self.version, self.mount) = (self.version + 1, self.mount + 1),
            4..6 => (self.boot, self.mount) = (self.boot + 1, 0),
            6..9 => {
                let pause = self.random.i32(2..30).days();
                (self.day, self.clock) = (self.day + pause, self.clock + pause);
            }
            9 => self.clock += days,
            10 => self.clock -= days,
            11..17 => self.clock = self.day,
            17..19 => self.is_ignored ^= true,
            19..22 => {
                let counts = json!({"last": self.random.u8(1..4), "daily": 5, "monthly": 6});
                self.rules[series] = match self.random.u8(..4) {
                    0 if series == DUMP => Rule::Unlimited,
                    1 if series != IMAGES => Rule::Counts(serde_json::from_value(counts).unwrap()),
                    _ => Rule::Days(self.random.u32(..8)),
                };
                self.renew_promise(series);
            }
            22..25 => self.budget = self.random.u32(60..500),
            25..28 => self.fails[series] = true,
            28..40 => self.fails = [false; 3],
            40..42 => self.has_shrunk = true,
            42 => self.is_aborted = true,
            43..50 => self.accept(),
            50..70 => self.sizes[IMAGES] += 1,
            70 if self.damage.is_none() => self.damage = Some((self.random.u8(1..=20), 0)),
            71..74 if self.is_damage_reported => {
                self.checks.record_full_read(None);
                (self.damage, self.is_damage_reported) = (None, false);
            }
            74..110 => {}
            _ => (self.version, self.stamped) = (self.version + 1, self.version + 1),
        }
    }

    fn accept(&mut self) {
        (self.has_shrunk, self.is_aborted) = (false, false);
        for (series, job) in self.jobs.clone().iter().enumerate() {
            let own = self
                .present
                .iter()
                .filter(|file| self.made[*file].series == series);
            if let Some(meant) = own.max_by_key(|file| self.made[*file].serial) {
                self.made.get_mut(meant).unwrap().is_good = true;
            }
            let newest = self.catalog().newest(&job.script);
            self.links
                .extend(newest.map(|file| (catalog::link_of(&file), file)));
            self.history.accept(&job.script);
            self.renew_promise(series);
        }
    }

    /// Returns whether a new file of the series fits.
    fn make_room(&mut self, series: usize) -> Result<bool, String> {
        let scripts = self.jobs.iter().map(|job| job.script.clone());
        let (catalog, rules) = (self.catalog(), Vec::from_iter(scripts.zip(self.rules)));
        let mut keep = BTreeSet::new();
        if series == IMAGES && !self.uses(OldestMakeSpace) {
            keep.extend(catalog.outranking_registry(&rules));
        }
        let mut spare = catalog.spare(&keep);
        if self.uses(OldestMakeSpace) {
            spare.sort_by_key(|file| self.made[file].serial);
        }
        let used: u32 = self.present.iter().map(|file| self.made[file].size).sum();
        let mut missing = (used + self.sizes[series]).saturating_sub(self.budget);
        if missing > spare.iter().map(|file| self.made[file].size).sum() {
            return Ok(false);
        }
        for (index, file) in spare.iter().enumerate() {
            if missing == 0 {
                break;
            }
            let File {
                series: own, size, ..
            } = self.made[file];
            let is_promised = catalog.is_promised(&rules, file);
            let registry_has_more = spare[index..].iter().any(|f| self.made[f].series == IMAGES);
            ensure!(
                own == IMAGES || !(registry_has_more || series == IMAGES && is_promised),
                "the registry displaced {file}"
            );
            if is_promised && !self.uses(NoReportOfLostHistory) {
                self.history.displaced.insert(file.clone());
            }
            if !is_promised {
                self.promised[own].retain(|other| other != file);
            }
            self.present.remove(file);
            missing = missing.saturating_sub(size);
        }
        Ok(true)
    }

    fn back_up(&mut self, series: usize) -> Outcome {
        if self.fails[series] || series == VOLUME && self.is_ignored || !self.make_room(series)? {
            return Ok(());
        }
        let (script, catalog) = (self.jobs[series].script.clone(), self.catalog());
        let now = self.clock + (5 * series as i32).minutes();
        let mut time = self.history.next_time(&catalog, &[&script], now);
        // The model tells files apart by their names, even after they are removed.
        while self.made.contains_key(&catalog::dated_name(&script, time)) {
            time += 1.second();
        }
        let name = catalog::dated_name(&script, time);
        let taken = Taken {
            unfrozen: None,
            boot_id: self.boot.to_string(),
            has_restic: true,
            mounts: [(
                "data".into(),
                if self.uses(BootIsTrusted) {
                    0
                } else {
                    self.mount
                },
            )]
            .into(),
        };
        let previous = catalog.latest(&script);
        let parent = previous
            .as_ref()
            .map(|file| &self.made[file])
            .filter(|parent| {
                series == VOLUME
                    && parent.stamped == self.stamped
                    && taken.continues("data", parent.mount.as_deref())
            });
        let is_good =
            series == IMAGES || previous.is_none() || !(self.has_shrunk || self.is_aborted);
        let file = File {
            series,
            serial: self.made.len() as u32,
            version: parent.map_or(self.version, |parent| parent.version),
            stamped: self.stamped,
            mount: taken.mount("data"),
            size: self.sizes[series],
            is_good,
        };
        ensure!(file.version == self.version, "{name} has old content");
        self.made.insert(name.clone(), file);
        self.present.insert(name.clone());
        self.promised[series].push(name.clone());
        if is_good || self.uses(AbortIsForgotten) && !self.has_shrunk {
            self.links.insert(catalog::link_name(&script), name);
            self.expire(series);
        }
        Ok(())
    }

    fn expire(&mut self, series: usize) {
        let (script, rule, catalog) = (
            &self.jobs[series].script,
            self.rules[series],
            self.catalog(),
        );
        let date = |file: &String| Dated::parse(file).unwrap().time.date();
        let mut expired = catalog.expired(script, rule);
        if let (Rule::Days(days), true) = (rule, self.uses(CalendarDays)) {
            expired = catalog.files(script);
            expired.retain(|file| (self.clock.date() - date(file)).get_days() > days as i32);
        }
        self.present.retain(|file| !expired.contains(file));
        self.history.expire(&catalog, script, rule);

        // What the guide promises, in other terms than the product's.
        let files = std::mem::take(&mut self.promised[series]);
        let days = Vec::from_iter(files.chunk_by(|a, b| date(a) == date(b)).rev());
        let month = |file: &String| date(file).first_of_month();
        let months = files.chunk_by(|a, b| month(a) == month(b)).rev();
        let kept: Vec<&String> = match rule {
            Rule::Unlimited => Vec::new(),
            Rule::Days(count) | Rule::DaysAndSurplus(count) => days
                .into_iter()
                .take(count as usize + 1)
                .flatten()
                .collect(),
            Rule::Counts(_) => (days.into_iter().take(5).chain(months.take(6)))
                .filter_map(<[_]>::last)
                .collect(),
        };
        self.promised[series] = files
            .iter()
            .filter(|file| kept.contains(file))
            .cloned()
            .collect();
    }

    fn copy_off_site(&mut self, day: u32) -> Outcome {
        let (catalog, id) = (self.catalog(), format!("{day:08}"));
        let ends = |job: &Job| [catalog.latest(&job.script), catalog.newest(&job.script)];
        let names = self.jobs.iter().flat_map(ends).flatten().collect();
        let time = TimeZone::UTC.to_timestamp(self.clock + 1.hour()).unwrap();
        let tag = copies::next_tag(&self.snapshots, time)
            .filter(|_| !self.uses(SnapshotTimesAreTheOrder));
        let snapshot =
            json!({"short_id": id, "time": time, "hostname": "h", "tags": Vec::from_iter(tag)});
        self.snapshots
            .push(serde_json::from_value(snapshot).unwrap());
        copies::sort(&mut self.snapshots);
        self.copied.insert(id.clone(), self.catalog_of(&names));
        if self.uses(DamageIsForgotten) {
            self.checks.record_full_read(None);
        }
        if day.is_multiple_of(7) && !self.checks.is_damaged() {
            let part = self.checks.next_part();
            self.checks
                .record_part(self.damage.is_none_or(|(damaged, _)| damaged != part));
            if let Some((_, checks)) = &mut self.damage {
                *checks += 1;
                ensure!(*checks <= 20, "20 checks have missed the damage");
            }
        }
        ensure!(
            self.checks.is_damaged() || !self.is_damage_reported,
            "the damage is no longer reported"
        );
        self.is_damage_reported = self.checks.is_damaged();
        if !self.is_damage_reported {
            let expired = copies::expired(&self.snapshots, Rule::daily(3), &TimeZone::UTC);
            self.snapshots
                .retain(|snapshot| !expired.contains(&snapshot.short_id));
        }
        let last = self.snapshots.last().map(|snapshot| &snapshot.short_id);
        ensure!(
            last == Some(&id),
            "a restore would use snapshot {last:?}, not {id}"
        );
        Ok(())
    }

    fn choose(&self, catalog: &Catalog, origin: Origin<'_>, target: Option<&str>) -> Choice {
        let mount = Mount {
            r#type: "volume".into(),
            source: "data".into(),
            ..Mount::default()
        };
        let service = Service {
            mounts: vec![mount],
            scale: None,
            stack: None,
        };
        let services = &[("app".to_owned(), service)].into();
        let targets = Vec::from_iter(target.map(str::to_owned));
        let candidates = Candidates {
            catalog,
            origin,
            jobs: &self.jobs,
            services,
            implied: &BTreeSet::new(),
        };
        candidates.choose(&Selection {
            targets,
            file: None,
        })
    }

    /// The restore must end with the newest good data, or if it `may_refer`, name a file that has it.
    fn check_restore(&self, catalog: &Catalog, choice: &Choice, may_refer: bool) -> Outcome {
        let Some(step) = choice.steps.last() else {
            return Ok(());
        };
        let restored = &self.made[&step.file];
        ensure!(restored.is_good, "{} was never accepted", step.file);
        let named = choice.notes.iter().filter_map(|note| match &note.remark {
            Remark::Unaccepted(file) | Remark::Newer(file, _) => Some(self.made[file].version),
            _ => None,
        });
        let known = named.fold(restored.version, u32::max);
        for name in catalog.all() {
            let file = &self.made[name];
            // The operator has declared that an ignored volume needs no backup.
            let counts = file.series == restored.series
                || file.series == DUMP
                || file.series == VOLUME && !self.is_ignored;
            let limit = if file.is_good && !may_refer {
                restored.version
            } else {
                known
            };
            let is_related = file.is_good || file.series == restored.series || !may_refer;
            ensure!(
                !counts || !is_related || file.version <= limit,
                "{} is restored, and {name} passed over: {:?}",
                step.file,
                choice.notes
            );
        }
        Ok(())
    }

    fn check(&self, is_copied: bool) -> Outcome {
        let local = self.catalog();
        for target in ["app", "volume:data"] {
            self.check_restore(
                &local,
                &self.choose(&local, Origin::Local, Some(target)),
                true,
            )?;
        }
        // A snapshot does not know what was accepted after it.
        if let Some(snapshot) = self.snapshots.last().filter(|_| is_copied) {
            let existing = &Set::from(["data".into()]);
            let nightly = if self.is_ignored {
                &Set::new()
            } else {
                existing
            };
            let (catalog, origin) = (
                &self.copied[&snapshot.short_id],
                Origin::Offsite { existing, nightly },
            );
            let mut choice = self.choose(catalog, origin, None);
            let volume = self.choose(catalog, origin, Some("volume:data"));
            if self.uses(VolumeReplacesDump) && !volume.steps.is_empty() {
                choice.steps = volume.steps;
            }
            if self.uses(NoNoticeOffSite) {
                choice.notes.clear();
            }
            self.check_restore(catalog, &choice, false)?;
        }
        for (series, job) in self.jobs.iter().enumerate() {
            let lost = self.promised[series]
                .iter()
                .find(|file| !self.present.contains(*file));
            ensure!(
                lost.is_none() || self.history.missing(&job.script) > 0,
                "{lost:?} is gone without a report"
            );
        }
        Ok(())
    }

    fn live(mut self) -> Outcome {
        for day in 0..400 {
            (self.day, self.clock) = (self.day + 1.day(), self.clock + 1.day());
            self.event();
            self.event();
            let mut run = || {
                self.check(false)?;
                [DUMP, VOLUME, IMAGES]
                    .into_iter()
                    .try_for_each(|series| self.back_up(series))?;
                self.copy_off_site(day)?;
                self.check(true)
            };
            run().map_err(|error| format!("day {day}: {error}"))?;
        }
        Ok(())
    }
}

#[test]
fn each_day_restores_the_newest_good_data_and_keeps_its_promises() {
    let number = |name| std::env::var(name).ok().map(|n| n.parse::<u64>().unwrap());
    let seeds = number("HIVE_SEED").map_or(0..number("HIVE_SEEDS").unwrap_or(2), |n| n..n + 1);
    for seed in seeds {
        assert_eq!(World::new(seed, None).live(), Ok(()), "HIVE_SEED={seed}");
    }
}

#[test]
fn each_rule_of_the_release_fails() {
    for (rule, symptom) in [
        (CalendarDays, "gone without a report"),
        (NamesAreTheOrder, "backup-"),
        (SnapshotTimesAreTheOrder, "would use snapshot"),
        (OldestMakeSpace, "the registry displaced"),
        (NoReportOfLostHistory, "gone without a report"),
        (VolumeReplacesDump, "passed over"),
        (NoNoticeOffSite, "passed over"),
        (BootIsTrusted, "has old content"),
        (DamageIsForgotten, "no longer reported"),
        (AbortIsForgotten, "never accepted"),
    ] {
        let failure = (0..5).find_map(|seed| World::new(seed, Some(rule)).live().err());
        println!("{rule:?}: {failure:?}");
        assert!(
            failure.is_some_and(|failure| failure.contains(symptom)),
            "{rule:?}"
        );
    }
}
