//! Rotation with a limit on the total size, which logrotate does not offer.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use jiff::Zoned;

use super::{ERROR_LOG, OTHER_LOG, SERVICES};
use crate::error::Result;
use crate::files;

const WEEK: Duration = Duration::from_secs(7 * 86_400);
const KEEP_WEEKS: u32 = 4;
const MAX_FILE_BYTES: u64 = 64 << 20;
/// The disk space of the smallest file.
const BLOCK_BYTES: u64 = 4096;

/// The files of each log in a directory, oldest first: `NAME.log-TIMESTAMP`, then `NAME.log`.
pub fn logs(directory: &Path) -> Result<BTreeMap<String, Vec<PathBuf>>> {
    let mut names = files::names(directory)?;
    names.sort_by_key(|name| name.ends_with(".log"));
    let mut logs = BTreeMap::<_, Vec<_>>::new();
    for name in names {
        let log = match name.rsplit_once('-') {
            Some((log, stamp)) if stamp.bytes().all(|b| b.is_ascii_digit()) => log,
            _ => &name,
        };
        if log.ends_with(".log") {
            logs.entry(log.to_owned())
                .or_default()
                .push(directory.join(&name));
        }
    }
    Ok(logs)
}

/// Rotates and removes files. Returns whether rsyslog has to reopen them.
pub fn enforce(directory: &Path, limit: u64, now: &Zoned) -> Result<bool> {
    let older = |time: std::io::Result<SystemTime>, age| {
        time.is_ok_and(|time| time + age < SystemTime::from(now.timestamp()))
    };
    let mut shared = logs(directory)?;
    shared.retain(|name, _| name == ERROR_LOG || name == OTHER_LOG);
    let (mut changed, mut kept) = (false, Vec::new());
    for paths in logs(&directory.join(SERVICES))?
        .into_values()
        .chain(shared.into_values())
    {
        let mut log = VecDeque::new();
        for mut path in paths {
            let Ok(metadata) = fs::metadata(&path) else {
                continue;
            };
            if older(metadata.modified(), WEEK * KEEP_WEEKS) {
                files::remove(&path)?;
                changed = true;
                continue;
            }
            let due =
                metadata.len() > MAX_FILE_BYTES.min(limit / 16) || older(metadata.created(), WEEK);
            if due && path.extension().is_some_and(|extension| extension == "log") {
                // UTC keeps the names in order when daylight saving time ends.
                let rotated =
                    path.with_extension(now.timestamp().strftime("log-%Y%m%d%H%M%S").to_string());
                fs::rename(&path, &rotated)?;
                (path, changed) = (rotated, true);
            }
            log.push_back((path, metadata.len().max(BLOCK_BYTES)));
        }
        kept.push((log.iter().map(|(_, bytes)| bytes).sum::<u64>(), log));
    }
    // The largest log loses its oldest file, so a noisy service does not erase the history of the others.
    let mut total: u64 = kept.iter().map(|(bytes, _)| bytes).sum();
    let mut largest = std::collections::BinaryHeap::from(kept);
    while total > limit
        && let Some((size, mut log)) = largest.pop()
        && let Some((path, bytes)) = log.pop_front()
    {
        files::remove(&path)?;
        largest.push((size - bytes, log));
        (total, changed) = (total - bytes, true);
    }
    Ok(changed)
}

#[cfg(test)]
mod tests {
    use jiff::ToSpan as _;

    use super::*;

    #[test]
    fn a_noisy_service_loses_only_its_own_oldest_files() {
        let directory = tempfile::tempdir().unwrap();
        let (root, services) = (directory.path(), directory.path().join(SERVICES));
        fs::create_dir(&services).unwrap();
        fs::write(services.join("quiet-1.log"), "line\n").unwrap();
        fs::write(root.join("unrelated.log"), [0; 200_000]).unwrap();
        let now = Zoned::now();
        for round in 0..10_u8 {
            fs::write(services.join("noisy.log"), [round; 30_000]).unwrap();
            assert!(enforce(root, 100_000, &(&now + i32::from(round).seconds())).unwrap());
        }
        let left = logs(&services).unwrap();
        assert_eq!(
            Vec::from_iter(
                left["noisy.log"]
                    .iter()
                    .map(|path| fs::read(path).unwrap()[0])
            ),
            [7, 8, 9]
        );
        assert_eq!(left["quiet-1.log"].len(), 1);
        assert!(!enforce(root, 100_000, &now).unwrap());

        assert!(enforce(root, 100_000, &(&now + 29.days())).unwrap());
        assert!(logs(&services).unwrap().is_empty());
        assert!(root.join("unrelated.log").exists());
    }
}
