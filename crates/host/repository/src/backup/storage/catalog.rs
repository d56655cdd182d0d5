//! Which backups exist, in the order in which they were made. What is the latest and what is kept follows from that
//! alone, so nothing here does I/O or reads the clock.
//!
//! A backup's name has the local time. That is its order too, except for the backups that were made before the clock
//! was last set back: the history lists those.

use std::collections::{BTreeMap, BTreeSet};

use jiff::ToSpan as _;
use jiff::civil::DateTime;

use super::retention::Rule;
use crate::backup::job::REGISTRY;
use crate::config::Script;

const STAMP: &str = "%Y%m%d%H%M%S";
const LINK_STAMP: &str = "latest";

/// The parts of `backup-NAME-STAMP.EXT`.
#[derive(Debug, Clone, Copy)]
pub struct Dated<'a> {
    pub name: &'a str,
    pub time: DateTime,
    pub ext: &'a str,
}

impl<'a> Dated<'a> {
    /// This also covers backups that are no longer configured.
    pub fn parse(file: &'a str) -> Option<Self> {
        let rest = file.strip_prefix("backup-")?;
        rest.rmatch_indices('-').find_map(|(dash, _)| {
            let (stamp, ext) = rest[dash + 1..].split_once('.')?;
            (!ext.ends_with(".sha256")).then_some(Self {
                name: &rest[..dash],
                time: parse_stamp(stamp)?,
                ext,
            })
        })
    }

    fn link(&self) -> String {
        format!("backup-{}-{LINK_STAMP}.{}", self.name, self.ext)
    }

    fn is_of(&self, script: &Script) -> bool {
        self.name == script.name && self.ext == script.ext
    }
}

fn parse_stamp(stamp: &str) -> Option<DateTime> {
    let is_stamp = stamp.len() == 14 && stamp.bytes().all(|byte| byte.is_ascii_digit());
    let number: u64 = stamp.parse().ok().filter(|_| is_stamp)?;
    let field = |index: u32| (number / 100_u64.pow(index) % 100) as i8;
    let year = (number / 100_u64.pow(5)) as i16;
    DateTime::new(year, field(4), field(3), field(2), field(1), field(0), 0).ok()
}

pub fn dated_name(script: &Script, time: DateTime) -> String {
    format!(
        "backup-{}-{}.{}",
        script.name,
        time.strftime(STAMP),
        script.ext
    )
}

/// The name of the link to the latest backup.
pub fn link_name(script: &Script) -> String {
    format!("backup-{}-{LINK_STAMP}.{}", script.name, script.ext)
}

/// The link that would point to `file`. A link that was copied as a regular file is its own.
pub fn link_of(file: &str) -> String {
    Dated::parse(file).map_or_else(|| file.to_owned(), |dated| dated.link())
}

/// The time in the name of one of the script's files.
pub fn time_of(script: &Script, file: &str) -> Option<DateTime> {
    let dated = Dated::parse(file).filter(|dated| dated.is_of(script));
    dated.map(|dated| dated.time)
}

#[derive(Debug, Clone)]
struct Entry {
    /// Its position among the backups from before the clock was set back; `usize::MAX` for a later one.
    rank: usize,
    time: DateTime,
    file: String,
    /// Equal for the files of one backup.
    link: String,
}

#[derive(Debug, Clone, Default)]
pub struct Catalog {
    /// Oldest first.
    entries: Vec<Entry>,
    /// The existing file that each link points to.
    links: BTreeMap<String, String>,
}

impl Catalog {
    /// `earlier` lists the backups from before the clock was set back, oldest first.
    pub fn new<'a>(
        names: impl IntoIterator<Item = &'a String>,
        links: BTreeMap<String, String>,
        earlier: &[String],
    ) -> Self {
        let ranks = BTreeMap::from_iter(earlier.iter().zip(0..));
        let entry = |file: &String| {
            let dated = Dated::parse(file)?;
            Some(Entry {
                link: dated.link(),
                rank: ranks.get(file).copied().unwrap_or(usize::MAX),
                time: dated.time,
                file: file.clone(),
            })
        };
        let mut entries = Vec::from_iter(names.into_iter().filter_map(entry));
        entries.sort_by(|a, b| (a.rank, a.time, &a.file).cmp(&(b.rank, b.time, &b.file)));
        entries.dedup_by(|a, b| a.file == b.file);
        Self { entries, links }
    }

    /// All dated files, oldest first.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = &String> {
        self.entries.iter().map(|entry| &entry.file)
    }

    fn series(&self, script: &Script) -> Vec<&Entry> {
        let link = link_name(script);
        self.entries.iter().filter(|e| e.link == link).collect()
    }

    /// The script's files, oldest first.
    pub fn files(&self, script: &Script) -> Vec<String> {
        let mut files = Vec::from_iter(self.series(script).iter().map(|e| e.file.clone()));
        let undated = self.latest(script).filter(|file| !files.contains(file));
        files.extend(undated);
        files
    }

    /// The file that a restore uses: that of the link, or without one, as after a copy from off site, the newest.
    pub fn latest(&self, script: &Script) -> Option<String> {
        let linked = self.links.get(&link_name(script)).cloned();
        linked.or_else(|| self.newest(script))
    }

    /// The file that was made last, whatever its warnings.
    pub fn newest(&self, script: &Script) -> Option<String> {
        self.series(script).last().map(|entry| entry.file.clone())
    }

    /// Whether `file` is known to have been made after `other`.
    pub fn is_newer(&self, file: &str, other: &str) -> bool {
        let find = |name: &str| self.entries.iter().find(|entry| entry.file == name);
        (find(file).zip(find(other)))
            .is_some_and(|(a, b)| a.time != b.time && (a.rank, a.time) > (b.rank, b.time))
    }

    /// Whether a backup that is made `now` would sort before an existing one. Names may be ahead by some seconds.
    pub fn is_ahead_of(&self, now: DateTime) -> bool {
        let last = self.entries.last().filter(|last| last.rank == usize::MAX);
        last.is_some_and(|last| last.time > now + 1.minute())
    }

    /// The time for the names of these scripts' next files, so that they are unused and sort last.
    pub fn next_time(&self, scripts: &[&Script], now: DateTime) -> DateTime {
        let own = Vec::from_iter(scripts.iter().flat_map(|script| self.series(script)));
        let later = own.iter().filter(|entry| entry.rank == usize::MAX);
        let now = now.with().subsec_nanosecond(0).build().unwrap_or(now);
        let mut time = later.map(|e| e.time + 1.second()).fold(now, DateTime::max);
        while own.iter().any(|entry| entry.time == time) {
            time += 1.second();
        }
        time
    }

    /// The script's files that `rule` does not keep. The latest one is always kept.
    pub fn expired(&self, script: &Script, rule: Rule) -> Vec<String> {
        let (series, latest) = (self.series(script), self.latest(script));
        let kept = rule.select(&Vec::from_iter(series.iter().map(|entry| entry.time)));
        let expired = (series.iter().enumerate()).filter(|(index, _)| !kept.contains(index));
        let files = expired.map(|(_, entry)| entry.file.clone());
        files.filter(|file| Some(file) != latest.as_ref()).collect()
    }

    /// The script's files that `rule` keeps.
    pub fn retained(&self, script: &Script, rule: Rule) -> Vec<String> {
        let expired = BTreeSet::from_iter(self.expired(script, rule));
        let mut files = self.files(script);
        files.retain(|file| !expired.contains(file));
        files
    }

    /// The files that may be removed to make space, in that order: the registry's, and then the oldest of all others.
    /// Each backup keeps its latest file, its newest one and those in `keep`.
    pub fn spare(&self, keep: &BTreeSet<String>) -> Vec<String> {
        let newest = BTreeMap::from_iter(self.entries.iter().map(|e| (&e.link, &e.file)));
        let needed =
            BTreeSet::from_iter(newest.into_values().chain(self.links.values()).chain(keep));
        let mut spare = Vec::from_iter(self.all().filter(|file| !needed.contains(file)).cloned());
        spare.sort_by_key(|file| Dated::parse(file).is_none_or(|dated| dated.name != REGISTRY));
        spare
    }

    /// The files that the registry's archives must not displace: what the retention of the other backups keeps, or
    /// a week of those that have no limit.
    pub fn outranking_registry(&self, rules: &[(Script, Rule)]) -> Vec<String> {
        let others = rules.iter().filter(|(script, _)| script.name != REGISTRY);
        let retained = others.flat_map(|(script, rule)| match rule {
            Rule::Unlimited => self.retained(script, Rule::Days(7)),
            rule => self.retained(script, rule.promised()),
        });
        retained.collect()
    }

    /// The files that are kept only as space allows.
    pub fn surplus(&self, rules: &[(Script, Rule)]) -> BTreeSet<String> {
        let rules = rules.iter().filter(|(_, rule)| rule.promised() != *rule);
        let files = rules.flat_map(|(script, rule)| self.expired(script, rule.promised()));
        files.collect()
    }

    /// Whether removing `file` cuts a retention short.
    pub fn is_promised(&self, rules: &[(Script, Rule)], file: &String) -> bool {
        rules.iter().any(|(script, rule)| {
            *rule != Rule::Unlimited
                && time_of(script, file).is_some()
                && !self.expired(script, rule.promised()).contains(file)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(name: &str) -> Script {
        Script {
            name: name.into(),
            ext: "sql".into(),
            ..Script::default()
        }
    }

    fn names(short: &str) -> Vec<String> {
        let name = |short| format!("backup-{short}010000.sql");
        short.split_whitespace().map(name).collect()
    }

    #[test]
    fn retention_counts_days_with_a_backup_and_spares_other_files() {
        let mut files = names("db-20260101 db-20260102 db-20260103 db-20260320 db-2-20000101");
        files.extend(
            ["backup-db-20000101010000.sql.keep", "backup-db-latest.sql"].map(String::from),
        );
        let catalog = Catalog::new(&files, BTreeMap::new(), &[]);
        let expired = |rule| catalog.expired(&script("db"), rule);
        assert_eq!(expired(Rule::Days(0)), files[..3]);
        assert_eq!(expired(Rule::Days(2)), files[..1]);
        assert_eq!(expired(Rule::Days(3)), files[..0]);
        assert_eq!(expired(Rule::Unlimited), files[..0]);
    }

    #[test]
    fn the_registry_makes_space_first() {
        let files = names(
            "db-20260101 db-20260102 db-20260105 hive-registry-20260103 hive-registry-20260104",
        );
        let links = [(link_of(&files[1]), files[1].clone())].into();
        assert_eq!(
            Catalog::new(&files, links, &[]).spare(&BTreeSet::new()),
            names("hive-registry-20260103 db-20260101")
        );
    }
}
