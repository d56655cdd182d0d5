//! The backup directory: hive-builder's file names, checksums and retention.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, lchown, symlink};
use std::path::{Path, PathBuf};

use hive_system::Program;
use jiff::civil::{Date, DateTime};
use jiff::{ToSpan as _, Zoned};

use super::stream::{self, Sink};
use crate::config::Script;
use crate::error::{Context as _, Result, fail};
use crate::files::{self, PARTIAL_SUFFIX, Partial};
use crate::host::Host;

const STAMP: &str = "%Y%m%d%H%M%S";
/// Names the administrator, whose home directory holds the backups.
const ADMIN_SUDOERS: &str = "/etc/sudoers.d/50-hive-admin";
/// Docker and the swarm share the file system, so backups leave 5% of it free, up to this many bytes.
const MAX_RESERVE: u64 = 1 << 30;

pub struct Store {
    pub directory: PathBuf,
}

fn file_name(script: &Script, stamp: impl std::fmt::Display) -> String {
    format!("backup-{}-{stamp}.{}", script.name, script.ext)
}

fn stamp<'a>(script: &Script, file: &'a str) -> Option<&'a str> {
    file.strip_prefix(&format!("backup-{}-", script.name))?
        .strip_suffix(&format!(".{}", script.ext))
}

/// The local time in the name of one of the script's files.
fn time_of(script: &Script, file: &str) -> Option<DateTime> {
    let stamp = stamp(script, file)
        .filter(|stamp| stamp.len() == 14 && stamp.bytes().all(|b| b.is_ascii_digit()))?;
    DateTime::strptime(STAMP, stamp).ok()
}

fn is_expired(script: &Script, file: &str, today: Date) -> bool {
    let age = time_of(script, file).map(|time| (today - time.date()).get_days());
    age.zip(script.keep_days)
        .is_some_and(|(age, keep)| i64::from(age) > i64::from(keep))
}

impl Store {
    pub fn open(host: &Host) -> Result<Self> {
        let sudoers = files::read(&host.path(ADMIN_SUDOERS))?.unwrap_or_default();
        let Some(admin) = sudoers.split_whitespace().next() else {
            fail!("{ADMIN_SUDOERS} names no administrator, so there is no backup directory");
        };
        let store = Self {
            directory: host.path(&format!("/home/{admin}/backup")),
        };
        if !store.directory.exists() {
            fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(&store.directory)
                .context(store.directory.display())?;
            inherit_owner(&store.directory);
        }
        Ok(store)
    }

    pub fn path(&self, file: &str) -> Result<PathBuf> {
        if !files::is_plain_name(file) {
            fail!(
                "{file:?} is not the name of a file in {}",
                self.directory.display()
            );
        }
        Ok(self.directory.join(file))
    }

    fn checksum_path(&self, file: &str) -> PathBuf {
        self.directory.join(format!("{file}.sha256"))
    }

    /// The recorded checksum. Files from hive-builder have none.
    pub fn checksum(&self, file: &str) -> Result<Option<String>> {
        let line = files::read(&self.checksum_path(file))?;
        Ok(line.map(|line| {
            line.split_whitespace()
                .next()
                .unwrap_or_default()
                .to_lowercase()
        }))
    }

    /// The script's files, oldest first.
    pub fn files(&self, script: &Script) -> Result<Vec<String>> {
        let latest = self.latest(script);
        let mut names = files::names(&self.directory)?;
        names.retain(|name| time_of(script, name).is_some() || Some(name) == latest.as_ref());
        Ok(names)
    }

    /// The file that the `latest` link points to, or `latest` itself if it was copied here as a regular file.
    /// Without either, as after a copy from off site, the newest file.
    pub fn latest(&self, script: &Script) -> Option<String> {
        let link = file_name(script, "latest");
        let target = fs::read_link(self.directory.join(&link)).ok();
        let target = target.and_then(|path| Some(path.file_name()?.to_str()?.to_owned()));
        let newest = files::names(&self.directory)
            .ok()?
            .into_iter()
            .rfind(|name| time_of(script, name).is_some());
        target
            .into_iter()
            .chain([link])
            .chain(newest)
            .find(|name| self.directory.join(name).is_file())
    }

    /// Removes what killed backups left. The caller holds the lock.
    pub fn remove_partial_files(&self) -> Result {
        for name in files::names(&self.directory)? {
            if name.starts_with(".backup-") && name.ends_with(PARTIAL_SUFFIX) {
                files::remove(&self.directory.join(name))?;
            }
        }
        Ok(())
    }

    fn unused_name(&self, script: &Script, mut time: DateTime) -> String {
        loop {
            let name = file_name(script, time.strftime(STAMP));
            if !self.directory.join(&name).exists() {
                return name;
            }
            time += 1.second();
        }
    }

    /// Stores a new backup. Only when it is on disk does `latest` move and do old files expire.
    pub fn add(&self, script: &Script, produce: impl FnOnce(Sink<'_>) -> Result) -> Result<String> {
        let now = Zoned::now().datetime();
        let name = self.unused_name(script, now);
        let mut partial = Partial::create(&self.path(&name)?, 0o600)?;
        let checksum = stream::hashed(produce, &mut |bytes| {
            let space = files::space(&self.directory)?;
            if space.free < MAX_RESERVE.min(space.total / 20) + bytes.len() as u64 {
                fail!(
                    "no space left in {}; remove old backups or enlarge the disk",
                    self.directory.display()
                );
            }
            partial
                .file
                .write_all(bytes)
                .context(format_args!("writing {name}"))
        })?;
        if is_empty(&partial.path)? {
            fail!("the command produced no data");
        }
        files::write(
            &self.checksum_path(&name),
            0o600,
            format!("{checksum}  {name}\n").as_bytes(),
        )?;
        inherit_owner(&self.checksum_path(&name));
        inherit_owner(&partial.path);
        partial.commit().context(format_args!("writing {name}"))?;
        self.link_latest(script, &name, now)
            .context("updating the latest link")?;
        for file in self.files(script)? {
            if is_expired(script, &file, now.date()) {
                files::remove(&self.path(&file)?)?;
                files::remove(&self.checksum_path(&file))?;
            }
        }
        Ok(name)
    }

    fn link_latest(&self, script: &Script, name: &str, now: DateTime) -> Result {
        let link = self.path(&file_name(script, "latest"))?;
        if link.is_file() && !link.is_symlink() {
            // `scp` turns the link into a file, which may be the only copy of a migrated backup.
            fs::hard_link(
                &link,
                self.path(&self.unused_name(script, now - 1.minute()))?,
            )?;
        }
        let new = self.directory.join(format!(".backup-link{PARTIAL_SUFFIX}"));
        symlink(name, &new)?;
        fs::rename(new, link)?;
        Ok(File::open(&self.directory)?.sync_all()?)
    }

    /// Checks the checksum if there is one, and the structure of tar and gzip files.
    pub fn verify(&self, script: &Script, file: &str) -> Result {
        let path = self.path(file)?;
        if let Some(expected) = self.checksum(file)?
            && stream::copy_hashed(&mut File::open(&path)?, &mut |_| Ok(()))? != expected
        {
            fail!("its SHA-256 differs from {file}.sha256");
        }
        if is_empty(&path)? {
            fail!("it contains no data");
        }
        if script.directory.is_some() {
            // tar accepts any input shorter than one block as an archive without members.
            let list = "set -o pipefail; tar -tzf - <\"$0\" | grep -c ''";
            Program::new("bash")
                .args(["-c", list])
                .arg(&path)
                .output()
                .context("it is not a complete tar.gz archive")?;
        } else if is_gzip(&path)? {
            Program::new("sh")
                .args(["-c", "gzip -t <\"$0\""])
                .arg(&path)
                .output()?;
        }
        Ok(())
    }
}

/// Lets the administrator copy the file with `scp`. A mounted share may refuse, which does not harm the backup.
fn inherit_owner(path: &Path) {
    if let Some(Ok(parent)) = path.parent().map(fs::metadata) {
        drop(lchown(path, Some(parent.uid()), Some(parent.gid())));
    }
}

fn is_gzip(path: &Path) -> Result<bool> {
    let mut magic = [0; 2];
    Ok(File::open(path)?.read_exact(&mut magic).is_ok() && magic == [0x1f, 0x8b])
}

/// `dump | gzip` succeeds even if `dump` fails, and leaves a gzip file without content.
fn is_empty(path: &Path) -> Result<bool> {
    if !is_gzip(path)? {
        return Ok(fs::metadata(path)?.len() == 0);
    }
    let first_byte = Program::new("sh")
        .args(["-c", "gzip -dc <\"$0\" | head -c 1"])
        .arg(path);
    Ok(first_byte.output()?.stdout.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(keep_days: Option<u32>) -> Script {
        Script {
            name: "db".into(),
            ext: "sql".into(),
            keep_days,
            ..Script::default()
        }
    }

    #[test]
    fn retention_counts_calendar_days_and_spares_other_files() {
        for (keep, file, expired) in [
            (Some(0), "backup-db-20260302000000.sql", false),
            (Some(0), "backup-db-20260301235959.sql", true),
            (Some(3), "backup-db-20260227010000.sql", false),
            (Some(3), "backup-db-20260226010000.sql", true),
            (None, "backup-db-20000101010000.sql", false),
            (Some(0), "backup-db-2-20000101010000.sql", false),
            (Some(0), "backup-db-20000101010000.sql.keep", false),
            (Some(0), "backup-db-latest.sql", false),
        ] {
            assert_eq!(
                is_expired(&script(keep), file, Date::constant(2026, 3, 2)),
                expired,
                "{file}"
            );
        }
    }

    #[test]
    fn backups_overwrite_neither_each_other_nor_a_copied_latest_file() {
        let directory = tempfile::tempdir().unwrap();
        let (store, script) = (
            Store {
                directory: directory.path().into(),
            },
            script(None),
        );
        fs::write(store.path("backup-db-latest.sql").unwrap(), "migrated").unwrap();
        store.add(&script, |sink| sink(b"first")).unwrap();
        let second = store.add(&script, |sink| sink(b"second")).unwrap();
        assert_eq!(store.latest(&script), Some(second));
        let read = |file: &String| fs::read_to_string(store.path(file).unwrap()).unwrap();
        assert_eq!(
            Vec::from_iter(store.files(&script).unwrap().iter().map(read)),
            ["migrated", "first", "second"]
        );
    }
}
