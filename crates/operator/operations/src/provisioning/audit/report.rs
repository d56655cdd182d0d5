//! Matches images against the tracker's data. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use jiff::{SignedDuration, Timestamp};
use serde::Serialize;

use super::ignore::Ignore;
use super::packages::{Image, Source};
use super::tracker::Tracker;
use super::version::compare;

/// What removes a vulnerability.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Fix {
    /// The lock has the fix, but a host runs an older image.
    Upgrade,
    /// `hive lock --update`.
    LockUpdate,
    /// The same, once the site uses Debian's security archive.
    SecurityArchive,
    /// Debian has no fix for this release.
    None,
}

impl Fix {
    fn heading(self) -> &'static str {
        match self {
            Self::Upgrade => "Fixed in the lock; run `hive bake` and `hive upgrade`",
            Self::LockUpdate => "Fixed by `hive lock --update`",
            Self::SecurityArchive => {
                "Fixed in Debian's security archive; set `security_mirror` and run `hive lock --update`"
            }
            Self::None => "No fix in Debian",
        }
    }
}

/// A vulnerability in one version of a source package.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// Usually a CVE ID.
    pub id: String,
    /// The source package.
    pub package: String,
    /// Its version in the images.
    pub version: String,
    /// The first version without the vulnerability.
    pub fixed_version: Option<String>,
    /// What removes it.
    pub fix: Fix,
    /// Debian's rating.
    pub urgency: Option<String>,
    /// The tracker's summary.
    pub description: String,
    /// `host`, `container:NAME` or `running:HOST`.
    pub images: Vec<String>,
    /// The entry of the ignore list that applies.
    pub ignored: Option<Ignore>,
}

/// The result of an audit.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// Why the findings may be incomplete. An audit with any has failed.
    pub errors: Vec<String>,
    /// When the tracker's data was last changed.
    pub data_time: Option<Timestamp>,
    /// The images that were audited.
    pub images: Vec<String>,
    /// What was not audited.
    pub not_covered: Vec<String>,
    /// Sorted by fix, package and ID.
    pub findings: Vec<Finding>,
    /// The findings that the ignore list accepts.
    pub ignored: Vec<Finding>,
    /// Entries of the ignore list that no longer apply.
    pub expired: Vec<Ignore>,
}

impl Report {
    /// `images` starts with the locked host image.
    pub(super) fn new(tracker: &Tracker, images: &[Image], has_security_archive: bool) -> Self {
        let mut errors = BTreeSet::new();
        let mut findings = BTreeMap::new();
        for image in images {
            let suite = image.suite.as_str();
            if !tracker.covers(suite) {
                errors.insert(format!("the tracker data does not cover Debian {suite}"));
            }
            let is_unknown = |s: &&Source| tracker.predates(suite, &s.name, &s.version);
            if let Some(Source { name, version }) = image.security_updates.iter().find(is_unknown) {
                errors.insert(format!(
                    "the tracker data is older than the locked {name} {version}; get a current copy"
                ));
            }
            for Source { name, version } in &image.sources {
                for (id, description, release) in tracker.affecting(suite, name, version) {
                    let is_fixed_in_lock = |fixed| {
                        let mut locked = images[0].sources.iter().filter(|s| s.name == *name);
                        locked.all(|source| compare(&source.version, fixed).is_ge())
                    };
                    let fix = match release.fixed_version() {
                        None => Fix::None,
                        Some(fixed) if image.is_running && is_fixed_in_lock(fixed) => Fix::Upgrade,
                        Some(_)
                            if !has_security_archive && release.needs_security_archive(suite) =>
                        {
                            Fix::SecurityArchive
                        }
                        Some(_) => Fix::LockUpdate,
                    };
                    let key = (fix, name, id, version, release.fixed_version());
                    let finding = findings.entry(key).or_insert_with(|| Finding {
                        id: id.into(),
                        package: name.clone(),
                        version: version.clone(),
                        fixed_version: release.fixed_version().map(str::to_owned),
                        fix,
                        urgency: release.urgency.clone(),
                        description: description.into(),
                        images: Vec::new(),
                        ignored: None,
                    });
                    finding.images.push(image.name.clone());
                }
            }
        }
        Self {
            errors: errors.into_iter().collect(),
            images: images.iter().map(|image| image.name.clone()).collect(),
            findings: findings.into_values().collect(),
            ..Self::default()
        }
    }

    pub(super) fn check_age(&mut self, time: Option<Timestamp>, max_days: u16, now: Timestamp) {
        self.data_time = time;
        let limit = SignedDuration::from_hours(24 * i64::from(max_days));
        match time {
            Some(time) if now.duration_since(time).abs() <= limit => {}
            Some(time) => self.errors.push(format!(
                "the tracker data is dated {time:.0}, more than {max_days} days from now; get a current copy, or raise --max-age"
            )),
            None => self.errors.push(
                "the age of the tracker data is unknown, because the server sends no Last-Modified header; download it and pass the file".into(),
            ),
        }
    }

    pub(super) fn ignore(&mut self, entries: Vec<Ignore>, now: Timestamp) {
        let today = now.to_zoned(jiff::tz::TimeZone::UTC).date();
        let current: Vec<_>;
        (current, self.expired) = entries.into_iter().partition(|entry| entry.until >= today);
        for finding in &mut self.findings {
            let applies = |entry: &&Ignore| {
                entry.id == finding.id && entry.package.iter().all(|p| *p == finding.package)
            };
            finding.ignored = current.iter().find(applies).cloned();
        }
        let findings = std::mem::take(&mut self.findings).into_iter();
        (self.ignored, self.findings) = findings.partition(|finding| finding.ignored.is_some());
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for group in self.findings.chunk_by(|a, b| a.fix == b.fix) {
            writeln!(f, "{} ({}):", group[0].fix.heading(), group.len())?;
            let is_alike =
                |a: &Finding, b: &Finding| (&a.package, &a.version) == (&b.package, &b.version);
            let mut group = Vec::from_iter(group);
            group.sort_by_key(|finding| (&finding.package, &finding.version));
            for findings in group.chunk_by(|a, b| is_alike(a, b)) {
                let Finding {
                    package,
                    version,
                    images,
                    ..
                } = findings[0];
                writeln!(f, "  {package} {version} in {}", images.join(", "))?;
                for finding in findings {
                    let mut line = finding.id.clone();
                    line.extend(
                        finding
                            .fixed_version
                            .iter()
                            .map(|v| format!(", fixed in {v}")),
                    );
                    let rated = finding.urgency.iter().filter(|u| *u != "not yet assigned");
                    line.extend(rated.map(|urgency| format!(" [{urgency}]")));
                    writeln!(f, "    {}", line.escape_debug())?;
                }
            }
            writeln!(f)?;
        }
        let (count, ignored) = (self.findings.len(), self.ignored.len());
        match self.errors.is_empty() {
            true => writeln!(f, "Findings: {count}, and {ignored} ignored")?,
            false => writeln!(f, "The audit is incomplete.")?,
        }
        writeln!(f, "Audited: {}", self.images.join(", "))?;
        writeln!(f, "Not covered: {}", self.not_covered.join("; "))
    }
}
