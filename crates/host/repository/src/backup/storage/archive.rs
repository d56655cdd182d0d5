//! Inspects the content of backup files.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

use hive_system::Program;

use crate::backup::dump;
use crate::config::Script;
use crate::error::{Result, fail, log};

/// An archive without files is smaller than this.
const EMPTY_ARCHIVE_BYTES: u64 = 4096;
/// Prints `top`, `member` or `staged` for each run of such members in archive `$0`, and its uncompressed size.
const SUMMARY: &str = r#"set -o pipefail; LC_ALL=C tar --totals -tzf - <"$0" 2>&1 | sed -E \
    -e 's|^Total bytes read: ([0-9]+).*|\1|;t' -e 's|^\./$|top|;t' -e 's|^\./\.hive-restore/.*|staged|;t' -e 's|.*|member|' | uniq"#;

/// Checks the structure of tar and gzip files. Returns the size of a dump, or the uncompressed size of a
/// directory's archive.
pub fn verify(script: &Script, file: &str, path: &Path) -> Result<u64> {
    if is_empty(path)? {
        fail!("it contains no data");
    }
    if let Some(engine) = script.dump {
        return dump::verify(engine, path);
    }
    if script.directory.is_some() {
        let summary = summary(path).unwrap_or_default();
        let has = |kind: &str| summary.iter().any(|line| line == kind);
        if has("staged") && !has("member") {
            fail!("it was made during an unfinished restore; choose an earlier one with --file");
        } else if has("staged") {
            log(format_args!(
                "warning: {file} was made after an unfinished restore and may lack files"
            ));
        } else if !has("top") && !has("member") {
            // tar accepts any input shorter than one block as an archive without members.
            fail!("it is not a complete tar.gz archive");
        }
        return Ok(summary
            .iter()
            .find_map(|line| line.parse().ok())
            .unwrap_or(0));
    } else if is_gzip(path)? {
        Program::new("sh")
            .args(["-c", "gzip -t <\"$0\""])
            .arg(path)
            .output()?;
    }
    Ok(0)
}

fn summary(archive: &Path) -> Result<Vec<String>> {
    let text = Program::new("bash")
        .args(["-c", SUMMARY])
        .arg(archive)
        .text()?;
    Ok(text.lines().map(str::to_owned).collect())
}

/// The size of a directory's archive, or 0 if it has no files.
pub fn content_size(archive: &Path) -> Result<u64> {
    let bytes = fs::metadata(archive)?.len();
    let has_no_files = bytes < EMPTY_ARCHIVE_BYTES
        && summary(archive).is_ok_and(|kinds| kinds.iter().all(|kind| kind != "member"));
    Ok(if has_no_files { 0 } else { bytes })
}

pub fn has_shrunk(script: &Script, previous: &Path, new: &Path) -> Result<bool> {
    let size = |path| match script.directory {
        Some(_) => content_size(path),
        None => Ok(fs::metadata(path)?.len()),
    };
    Ok(size(new)? * 2 < size(previous)?)
}

fn is_gzip(path: &Path) -> Result<bool> {
    let mut magic = [0; 2];
    Ok(File::open(path)?.read_exact(&mut magic).is_ok() && magic == [0x1f, 0x8b])
}

/// `dump | gzip` succeeds even if `dump` fails, and leaves a gzip file without content.
pub fn is_empty(path: &Path) -> Result<bool> {
    if !is_gzip(path)? {
        return Ok(fs::metadata(path)?.len() == 0);
    }
    let first_byte = Program::new("sh")
        .args(["-c", "gzip -dc <\"$0\" | head -c 1"])
        .arg(path);
    Ok(first_byte.output()?.stdout.is_empty())
}
