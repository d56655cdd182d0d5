//! Reads the collected logs.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Seek as _, SeekFrom, Write};
use std::os::unix::fs::FileExt as _;

use jiff::{SignedDuration, Timestamp, tz::TimeZone};
use serde::{Deserialize, Serialize};

use super::{ERROR_LOG, LOG_DIRECTORY, SERVICES, rotation};
use crate::error::{Context as _, Result, fail};
use crate::host::Host;

/// How long a logged error keeps its alert active, as in hive-builder.
const ERROR_WINDOW: SignedDuration = SignedDuration::from_hours(8);
/// Bounds the work of one scrape.
const MAX_COUNTED_ERRORS: u64 = 100_000;
const CHUNK_BYTES: u64 = 64 << 10;

/// A selection of log lines.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Query {
    /// The service, or `SERVICE.PROGRAM` for a program in a standalone container.
    pub name: String,
    /// The earliest time, in Unix seconds.
    pub since: Option<i64>,
    /// The number of lines from the end.
    pub tail: Option<u64>,
}

pub(crate) fn print(host: &Host, query: &Query, out: &mut impl Write) -> Result {
    let logs = rotation::logs(&host.path(LOG_DIRECTORY).join(SERVICES))?;
    let Some(paths) = logs.get(&format!("{}.log", query.name)) else {
        let known = Vec::from_iter(logs.keys().filter_map(|name| name.strip_suffix(".log")));
        fail!(
            "no log has been collected for {:?}; available logs: {known:?}",
            query.name
        );
    };
    let since = query
        .since
        .map(Timestamp::from_second)
        .transpose()
        .context("--since")?;
    read(paths, since, query.tail, &mut |line| {
        Ok(out.write_all(line)?)
    })?;
    Ok(out.flush()?)
}

/// The number of recent error lines of each service that has `monitor_error`.
pub(crate) fn recent_errors(host: &Host) -> Result<BTreeMap<String, u64>> {
    let mut counts: BTreeMap<_, _> = host
        .config()?
        .logs
        .alerts
        .into_keys()
        .map(|service| (service, 0))
        .collect();
    let paths = rotation::logs(&host.path(LOG_DIRECTORY))?
        .remove(ERROR_LOG)
        .unwrap_or_default();
    read(
        &paths,
        Some(Timestamp::now() - ERROR_WINDOW),
        Some(MAX_COUNTED_ERRORS),
        &mut |line| {
            let line = String::from_utf8_lossy(line);
            if let Some(count) = line
                .split(' ')
                .nth(2)
                .and_then(|service| counts.get_mut(service))
            {
                *count += 1;
            }
            Ok(())
        },
    )?;
    Ok(counts)
}

fn read(
    paths: &[std::path::PathBuf],
    since: Option<Timestamp>,
    mut tail: Option<u64>,
    visit: &mut dyn FnMut(&[u8]) -> Result,
) -> Result {
    // Files are opened first, because they can be rotated while a slow client reads.
    let mut parts = Vec::new();
    for path in paths.iter().rev() {
        let mut file = File::open(path).context(path.display())?;
        let metadata = file.metadata()?;
        let modified = metadata.modified()?;
        if tail == Some(0)
            || since.is_some_and(|since| modified < std::time::SystemTime::from(since))
        {
            break;
        }
        let start = tail
            .as_mut()
            .map_or(Ok(0), |lines| start_of_tail(&file, metadata.len(), lines))?;
        file.seek(SeekFrom::Start(start))?;
        parts.push(file.take(metadata.len() - start));
    }
    // Lines start with the local time in a format that sorts as text.
    let earliest = since.map(|time| {
        time.to_zoned(TimeZone::system())
            .strftime("%Y/%m/%d %H:%M:%S")
            .to_string()
    });
    let (earliest, mut line) = (earliest.unwrap_or_default().into_bytes(), Vec::new());
    for mut part in parts.into_iter().rev().map(BufReader::new) {
        while part.read_until(b'\n', &mut line)? > 0 {
            if line >= earliest {
                visit(&line)?;
            }
            line.clear();
        }
    }
    Ok(())
}

/// The offset of the last `lines` lines (at least one). Subtracts the number found from `lines`.
fn start_of_tail(file: &File, length: u64, lines: &mut u64) -> Result<u64> {
    let mut end = length.saturating_sub(1);
    while end > 0 {
        let start = end.saturating_sub(CHUNK_BYTES);
        let mut chunk = vec![0; (end - start) as usize];
        file.read_exact_at(&mut chunk, start)?;
        for index in (0..chunk.len())
            .rev()
            .filter(|index| chunk[*index] == b'\n')
        {
            *lines -= 1;
            if *lines == 0 {
                return Ok(start + index as u64 + 1);
            }
        }
        end = start;
    }
    *lines -= u64::from(length > 0);
    Ok(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tail_and_since_span_rotated_files() {
        let directory = tempfile::tempdir().unwrap();
        let lines = Vec::from_iter(
            (1..=6).map(|month| format!("2020/0{month}/01 00:00:00 {}\n", "x".repeat(40_000))),
        );
        for (name, range) in [("a.log-1", 0..3), ("a.log-2", 3..3), ("a.log", 3..6)] {
            std::fs::write(directory.path().join(name), lines[range].concat()).unwrap();
        }
        let paths = &rotation::logs(directory.path()).unwrap()["a.log"];
        let select = |since, tail| {
            let mut out = Vec::new();
            read(paths, since, tail, &mut |line| Ok(out.write_all(line)?)).unwrap();
            String::from_utf8(out).unwrap()
        };
        for tail in 0..8 {
            assert!(
                select(None, Some(tail as u64)) == lines[6_usize.saturating_sub(tail)..].concat(),
                "{tail}"
            );
        }
        assert!(select("2020-02-15T00:00:00Z".parse().ok(), None) == lines[2..].concat());
    }
}
