//! When all packages of an image were last updated, from which its age counts.
//!
//! The date is that of Debian's newest index, so it is reproducible, and a snapshot mirror does not look recent. It is
//! stored as an archive whose `suite` is the package set, which bundles carry and earlier releases accept.

use jiff::civil::Date;
use jiff::fmt::rfc2822::DateTimeParser;
use jiff::tz::TimeZone;

use super::archive::SECURITY;
use super::{Lock, LockedArchive};

pub(super) const NAME: &str = "last-full-update";
/// The set whose date stands for a stage's host image.
const HOST: &str = ".host";
/// A new date changes the image. An update that changes no package must not restart anything, unless the image would
/// soon be reported as outdated.
const REFRESH_DAYS: i32 = 45;

fn day(archive: &LockedArchive) -> Option<Date> {
    let text = archive.date.replace(" UTC", " GMT");
    let time = DateTimeParser::new().parse_timestamp(text).ok()?;
    Some(time.to_zoned(TimeZone::UTC).date())
}

fn newest(archives: &[LockedArchive]) -> Option<&LockedArchive> {
    let debian = (archives.iter()).filter(|it| ["debian", SECURITY].contains(&it.name.as_str()));
    debian.max_by_key(|it| (day(it), *it))
}

fn is_host(set: &str) -> bool {
    set.strip_suffix(HOST).is_some_and(|it| !it.contains('.'))
}

impl Lock {
    /// The day of the last full update of a stage's `host` set or of a container image's set, as `2027-01-04`.
    ///
    /// In a lock of an earlier release, a host image has the date of the last change, and a container image has none.
    pub fn last_update(&self, set: &str) -> Option<String> {
        let inferred = || newest(&self.archives).filter(|_| is_host(set));
        day(self.recorded_update(set).or_else(inferred)?).map(|day| day.to_string())
    }

    fn recorded_update(&self, set: &str) -> Option<&LockedArchive> {
        (self.archives.iter()).find(|it| it.name == NAME && it.suite == set)
    }

    fn store_update(&mut self, set: &str, index: LockedArchive) {
        self.archives
            .retain(|it| it.name != NAME || it.suite != set);
        self.archives.push(LockedArchive {
            name: NAME.into(),
            suite: set.into(),
            ..index
        });
    }

    /// Stores the inferred dates. Call this before newer indexes replace those that they come from.
    pub(crate) fn keep_last_updates(&mut self) {
        let Some(index) = newest(&self.archives).cloned() else {
            return;
        };
        for set in self.sets.clone() {
            if is_host(&set.name) && self.recorded_update(&set.name).is_none() {
                self.store_update(&set.name, index.clone());
            }
        }
    }

    /// Records that all packages of an image are the newest in these indexes.
    pub(crate) fn record_update(
        &mut self,
        set: &str,
        indexes: &[LockedArchive],
        has_changed: bool,
    ) {
        let Some(index) = newest(indexes) else {
            return;
        };
        let days = self.recorded_update(set).and_then(day).zip(day(index));
        if has_changed || days.is_some_and(|(old, new)| (new - old).get_days() >= REFRESH_DAYS) {
            self.store_update(set, index.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_released_lock_keeps_its_age_until_a_full_update() {
        let mut lock: Lock =
            toml::from_str(include_str!("../../fixtures/ee73908/hive.lock")).unwrap();
        let date = |lock: &Lock| lock.last_update("private.host").unwrap();
        assert_eq!(date(&lock), "2026-12-23");
        assert_eq!(lock.last_update("private.image.host"), None);

        lock.keep_last_updates();
        lock.archives[0].date = "Fri, 01 Jan 2027 10:00:00 UTC".into();
        lock.keep_last_updates();
        assert_eq!(date(&lock), "2026-12-23");

        let mut indexes = lock.archives[..1].to_vec();
        lock.record_update("private.host", &indexes, false);
        assert_eq!(date(&lock), "2026-12-23");
        lock.record_update("private.host", &indexes, true);
        assert_eq!(date(&lock), "2027-01-01");
        indexes[0].date = "Mon, 01 Mar 2027 10:00:00 +0000".into();
        lock.record_update("private.host", &indexes, false);
        assert_eq!(date(&lock), "2027-03-01");

        lock.retain_sets(|set| set == "tools");
        assert!(lock.archives.iter().all(|archive| archive.name != NAME));
    }
}
