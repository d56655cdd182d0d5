//! The backup directory: hive-builder's file names, checksums and retention.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, lchown, symlink};
use std::path::{Path, PathBuf};

use jiff::civil::DateTime;
use jiff::{ToSpan as _, Zoned};

use super::archive::{self, content_size, has_shrunk, is_empty};
use super::catalog::{Catalog, dated_name, link_name, time_of};
use super::history::History;
use super::record;
use super::retention::Rule;
use crate::backup::job::{self, Job};
use crate::backup::journal::Journal;
use crate::backup::shell::stream::{self, Sink};
use crate::backup::state;
use crate::config::{Policy, Script};
use crate::error::{Context as _, Result, fail, log};
use crate::files::{self, PARTIAL_SUFFIX, Partial};
use crate::host::Host;

/// Names the administrator, whose home directory holds the backups.
const ADMIN_SUDOERS: &str = "/etc/sudoers.d/50-hive-admin";
/// How often a directory is read before a changing one is stored with a warning.
const ATTEMPTS: u32 = 3;
/// Free space is checked, and writeback started, once per this many bytes.
const CHECK_BYTES: i64 = 4 << 20;

pub struct Store {
    pub directory: PathBuf,
    /// Whether Docker and the swarm use the same file system.
    pub shares_var: bool,
    pub max_bytes: Option<u64>,
    /// Files that are not removed to make space, besides the latest and newest ones, and the IDs of snapshots that have
    /// no record yet.
    pub keep: BTreeSet<String>,
    policy: Policy,
    /// The configured backups.
    pub rules: Vec<(Script, Rule)>,
    /// The path of the [`History`].
    pub history: PathBuf,
}

/// A complete file that has no name yet.
pub struct Staged {
    partial: Partial,
    checksum: String,
    is_consistent: bool,
}

impl Staged {
    pub fn content_size(&self) -> Result<u64> {
        content_size(&self.partial.path)
    }
}

/// Why a new file cannot replace the earlier ones.
#[derive(Debug, PartialEq, Eq)]
pub enum Doubt {
    /// Files changed while they were read.
    Changed,
    /// It is empty or far smaller than this file.
    Shrunk(String),
    /// It has what an aborted restore left.
    Aborted,
}

/// What is known about the data of a new file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expectation {
    SimilarSize,
    AnySize,
    Incomplete,
}

pub struct Saved {
    pub file: String,
    pub doubt: Option<Doubt>,
}

impl Store {
    pub fn directory(host: &Host) -> Result<PathBuf> {
        let sudoers = files::read(&host.path(ADMIN_SUDOERS))?.unwrap_or_default();
        let Some(admin) = sudoers.split_whitespace().next() else {
            fail!("{ADMIN_SUDOERS} names no administrator, so there is no backup directory");
        };
        Ok(host.path(&format!("/home/{admin}/backup")))
    }

    pub fn open(host: &Host) -> Result<Self> {
        let directory = Self::directory(host)?;
        if !directory.exists() {
            fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(&directory)
                .context(directory.display())?;
            inherit_owner(&directory);
        }
        let restores = Journal::load(&host.root)?.entries.into_iter();
        let policy = Policy::load(&host.root)?;
        let megabytes = policy.max_megabytes;
        let jobs = host.config().map(|config| job::all(&host.root, &config));
        let rule = |job: Job| (job.script.clone(), Rule::of(&job.script, &policy));
        Ok(Self {
            rules: jobs.into_iter().flatten().map(rule).collect(),
            history: History::path(&host.root),
            shares_var: fs::metadata(&directory)?.dev() == fs::metadata(host.path("/var"))?.dev(),
            max_bytes: megabytes.map(|megabytes| u64::from(megabytes.get()) << 20),
            keep: restores
                .map(|entry| entry.step.file)
                .chain(state::last_complete_files(&host.root))
                .collect(),
            directory,
            policy,
        })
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

    pub fn catalog(&self) -> Result<Catalog> {
        let (names, mut links) = (self.names()?, BTreeMap::new());
        for link in names.iter().filter(|name| name.contains("-latest.")) {
            let target = fs::read_link(self.directory.join(link)).ok();
            let target = target.and_then(|path| Some(path.file_name()?.to_str()?.to_owned()));
            // `scp` turns the link into a regular file.
            let file = target
                .into_iter()
                .chain([link.clone()])
                .find(|name| self.has(name));
            links.extend(file.map(|file| (link.clone(), file)));
        }
        Ok(Catalog::new(
            &names,
            links,
            &History::load(&self.history).earlier,
        ))
    }

    pub fn latest(&self, script: &Script) -> Option<String> {
        self.catalog().ok()?.latest(script)
    }

    /// The time for the names of these scripts' next files.
    pub fn next_time(&self, scripts: &[&Script]) -> Result<DateTime> {
        let (catalog, now) = (self.catalog()?, Zoned::now().datetime());
        History::update(&self.history, |history| {
            history.next_time(&catalog, scripts, now)
        })
    }

    pub fn remove(&self, file: &str) -> Result {
        if Job::volume_of_file(file).is_some() {
            files::remove(&self.path(&record::name_of(file))?)?;
        }
        files::remove(&self.path(file)?)?;
        files::remove(&self.checksum_path(file))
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
            let name = dated_name(script, time);
            if !self.has(&name) {
                return name;
            }
            time += 1.second();
        }
    }

    /// Writes what `produce` emits. If that does not fit, it is only measured, and the result is its size.
    fn write(
        &self,
        name: &str,
        produce: impl FnOnce(Sink<'_>) -> Result,
    ) -> Result<Result<Staged, i64>> {
        let room = self.room()?;
        let (limit, mut size, mut next_check) = (room.limit(), 0, 0);
        let mut partial = Partial::create(&self.path(name)?, 0o600)?;
        let checksum = stream::hashed(produce, &mut |bytes| {
            size += bytes.len() as i64;
            if size > room.free && size <= limit {
                return Ok(());
            }
            if size > limit {
                return Err(self.no_space());
            }
            if size >= next_check {
                next_check = size + CHECK_BYTES;
                // Others write to the file system too.
                let space = files::space(&self.directory)?;
                if space.free < self.reserve(space.total) {
                    return Err(self.no_space());
                }
                partial.start_writeback();
            }
            partial
                .file
                .write_all(bytes)
                .context(format_args!("writing {name}"))
        })?;
        Ok(if size > room.free {
            Err(size)
        } else {
            Ok(Staged {
                partial,
                checksum,
                is_consistent: true,
            })
        })
    }

    fn write_checksum(&self, name: &str, checksum: &str) -> Result {
        let line = format!("{checksum}  {name}\n");
        files::write(&self.checksum_path(name), 0o600, line.as_bytes())?;
        inherit_owner(&self.checksum_path(name));
        Ok(())
    }

    pub fn commit(&self, name: &str, staged: Staged) -> Result {
        self.write_checksum(name, &staged.checksum)?;
        inherit_owner(&staged.partial.path);
        staged
            .partial
            .commit()
            .context(format_args!("writing {name}"))
    }

    /// Writes a new file. `produce` returns whether its output is consistent, and may be called again.
    pub fn stage(
        &self,
        script: &Script,
        name: &str,
        produce: &mut dyn FnMut(Sink<'_>) -> Result<bool>,
    ) -> Result<Staged> {
        let make_room = |bytes: i64| -> Result<bool> {
            Ok(self.make_room(bytes + bytes / 10)? || self.make_room(bytes)?)
        };
        make_room(self.latest(script).map_or(0, |file| self.footprint(&file)))?;
        let (mut attempt, mut consistent) = (0, true);
        let mut staged = loop {
            attempt += 1;
            match self.write(name, |sink| produce(sink).map(|is| consistent = is))? {
                Err(bytes) if attempt <= ATTEMPTS && make_room(bytes)? => {}
                Err(_) => return Err(self.no_space()),
                Ok(written) if consistent || attempt >= ATTEMPTS => break written,
                Ok(_) => {}
            }
            log(format_args!("{}: trying again", script.name));
        };
        if is_empty(&staged.partial.path)? {
            fail!("the command produced no data");
        }
        staged.is_consistent = consistent;
        Ok(staged)
    }

    /// Stores a new backup. Only when it is on disk and beyond doubt do old files expire.
    pub fn add(
        &self,
        script: &Script,
        expectation: Expectation,
        produce: &mut dyn FnMut(Sink<'_>) -> Result<bool>,
    ) -> Result<Saved> {
        let name = dated_name(script, self.next_time(&[script])?);
        let previous = self.latest(script);
        let staged = self.stage(script, &name, produce)?;
        let doubt = match (expectation, &previous) {
            (Expectation::Incomplete, _) => Some(Doubt::Aborted),
            (Expectation::SimilarSize, Some(previous))
                if has_shrunk(script, &self.path(previous)?, &staged.partial.path)? =>
            {
                Some(Doubt::Shrunk(previous.clone()))
            }
            _ => (!staged.is_consistent).then_some(Doubt::Changed),
        };
        let remains_latest = previous.filter(|_| !matches!(doubt, None | Some(Doubt::Changed)));
        if let Some(previous) = &remains_latest {
            // Without a link, the new file would count as the latest.
            self.link_latest(script, previous)?;
        }
        self.commit(&name, staged)?;
        if remains_latest.is_none() {
            self.link_latest(script, &name)
                .context("updating the latest link")?;
        }
        if doubt.is_none() {
            self.expire(script)?;
        }
        Ok(Saved { file: name, doubt })
    }

    /// Removes the files that the retention does not keep.
    pub fn expire(&self, script: &Script) -> Result {
        let (catalog, rule) = (self.catalog()?, Rule::of(script, &self.policy));
        for file in catalog.expired(script, rule) {
            self.remove(&file)?;
        }
        History::update(&self.history, |history| {
            history.expire(&catalog, script, rule.promised())
        })
    }

    /// Stores a file from elsewhere under its own name, unless it is here already.
    pub fn import(
        &self,
        name: &str,
        bytes: u64,
        expected: Option<&str>,
        produce: impl FnOnce(Sink<'_>) -> Result,
    ) -> Result {
        if let Ok(mut file) = File::open(self.path(name)?)
            && Some(stream::copy_hashed(&mut file, &mut |_| Ok(()))?.as_str()) == expected
        {
            return Ok(());
        }
        if !self.make_room(bytes.cast_signed())? {
            return Err(self.no_space());
        }
        let staged = self.write(name, produce)?.map_err(|_| self.no_space())?;
        if expected.is_some_and(|expected| expected != staged.checksum) {
            fail!("its SHA-256 differs from {name}.sha256");
        }
        self.commit(name, staged)
    }

    /// Gives the files of one backup the name of another. It can be repeated after an interruption.
    pub fn rename(&self, from: &Script, to: &Script) -> Result {
        let renamed =
            |file: &str| time_of(from, file).map_or(link_name(to), |time| dated_name(to, time));
        let catalog = self.catalog()?;
        let (latest, mut old) = (catalog.latest(from), catalog.files(from));
        old.sort_by_key(|file| Some(file) == latest.as_ref());
        for file in old {
            if let Some(checksum) = self.checksum(&file)? {
                self.write_checksum(&renamed(&file), &checksum)?;
            }
            if Some(&file) == latest.as_ref() {
                self.link_latest(to, &renamed(&file))?;
            }
            fs::rename(self.path(&file)?, self.path(&renamed(&file))?)?;
            self.remove(&file)?;
        }
        History::update(&self.history, |history| history.rename(from, to))?;
        self.remove(&link_name(from))
    }

    pub fn link_latest(&self, script: &Script, name: &str) -> Result {
        let link = self.path(&link_name(script))?;
        if link == self.path(name)? {
            return Ok(());
        }
        if link.is_file() && !link.is_symlink() {
            // `scp` turns the link into a file, which may be the only copy of a migrated backup.
            let before = Zoned::now().datetime() - 1.minute();
            let time = time_of(script, name).map_or(before, |time| before.min(time - 1.minute()));
            fs::hard_link(&link, self.path(&self.unused_name(script, time))?)?;
        }
        let new = self.directory.join(format!(".backup-link{PARTIAL_SUFFIX}"));
        files::remove(&new)?;
        symlink(name, &new)?;
        fs::rename(new, link)?;
        Ok(File::open(&self.directory)?.sync_all()?)
    }

    /// Checks the checksum if there is one, and the structure of tar and gzip files.
    /// Returns the uncompressed size of a directory's archive.
    pub fn verify(&self, script: &Script, file: &str) -> Result<u64> {
        let path = self.path(file)?;
        if let Some(expected) = self.checksum(file)?
            && stream::copy_hashed(&mut File::open(&path)?, &mut |_| Ok(()))? != expected
        {
            fail!(
                "its SHA-256 differs from {file}.sha256; choose another backup with --file, or its off-site copy with --offsite"
            );
        }
        archive::verify(script, file, &path)
    }
}

/// Lets the administrator copy the file with `scp`. A mounted share may refuse, which does not harm the backup.
pub fn inherit_owner(path: &Path) {
    if let Some(Ok(parent)) = path.parent().map(fs::metadata) {
        drop(lchown(path, Some(parent.uid()), Some(parent.gid())));
    }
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

    fn store(directory: &Path, max_bytes: Option<u64>) -> Store {
        Store {
            directory: directory.into(),
            shares_var: false,
            max_bytes,
            keep: BTreeSet::new(),
            policy: Policy::default(),
            rules: Vec::new(),
            history: directory.join("history.json"),
        }
    }

    fn add(store: &Store, script: &Script, content: &str) -> Result<Saved> {
        store.add(script, Expectation::SimilarSize, &mut |sink| {
            sink(content.as_bytes()).map(|()| true)
        })
    }

    fn contents(store: &Store, script: &Script) -> Vec<String> {
        let read = |file: &String| fs::read_to_string(store.path(file).unwrap()).unwrap();
        store
            .catalog()
            .unwrap()
            .files(script)
            .iter()
            .map(read)
            .collect()
    }

    #[test]
    fn backups_overwrite_neither_each_other_nor_a_copied_latest_file() {
        let directory = tempfile::tempdir().unwrap();
        let (store, script) = (store(directory.path(), None), script(None));
        fs::write(store.path("backup-db-latest.sql").unwrap(), "migrated").unwrap();
        add(&store, &script, "first").unwrap();
        let second = add(&store, &script, "second").unwrap();
        assert_eq!(store.latest(&script), Some(second.file));
        assert_eq!(contents(&store, &script), ["migrated", "first", "second"]);
    }

    #[test]
    fn a_doubtful_backup_expires_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let (store, script) = (store(directory.path(), None), script(Some(0)));
        let good = "backup-db-20200101010000.sql";
        fs::write(store.path(good).unwrap(), "all the rows").unwrap();
        for _night in 0..2 {
            let saved = add(&store, &script, "none").unwrap();
            assert_eq!(saved.doubt, Some(Doubt::Shrunk(good.into())));
            assert_eq!(store.latest(&script).unwrap(), good);
        }
        let mut attempts = 0;
        let saved = store.add(&script, Expectation::SimilarSize, &mut |sink| {
            attempts += 1;
            sink(b"changing rows").map(|()| false)
        });
        assert_eq!((saved.unwrap().doubt, attempts), (Some(Doubt::Changed), 3));
        assert_eq!(contents(&store, &script)[0], "all the rows");
        add(&store, &script, "all new rows").unwrap();
        assert!(!store.path(good).unwrap().exists());
    }

    #[test]
    fn the_oldest_files_make_space_only_for_a_backup_that_fits() {
        let directory = tempfile::tempdir().unwrap();
        let (store, script) = (store(directory.path(), Some(1000)), script(None));
        for name in [
            "renamed-20190101",
            "renamed-20190102",
            "db-20200101",
            "db-20200102",
            "db-20200103",
        ] {
            let path = store.path(&format!("backup-{name}010000.sql")).unwrap();
            fs::write(path, "x".repeat(100)).unwrap();
        }
        let names = || files::names(directory.path()).unwrap();
        let before = names();
        let error = add(&store, &script, &"x".repeat(801)).err().unwrap();
        assert!(error.to_string().contains("no space left"), "{error}");
        assert_eq!(names(), before);
        add(&store, &script, &"x".repeat(600)).unwrap();
        let removed = Vec::from_iter(before.iter().filter(|name| !names().contains(name)));
        assert_eq!(
            removed,
            [
                "backup-db-20200101010000.sql",
                "backup-renamed-20190101010000.sql"
            ]
        );
    }

    #[test]
    fn renamed_files_keep_their_checksums_and_latest_link() {
        let directory = tempfile::tempdir().unwrap();
        let (store, from) = (store(directory.path(), None), script(None));
        let to = Script {
            name: "db@a".into(),
            ..from.clone()
        };
        add(&store, &from, "the good one").unwrap();
        add(&store, &from, "tiny").unwrap();
        for _repeat in 0..2 {
            store.rename(&from, &to).unwrap();
            assert_eq!(contents(&store, &to), ["the good one", "tiny"]);
            assert_eq!(
                store.latest(&to).as_ref(),
                store.catalog().unwrap().files(&to).first()
            );
            assert_eq!(files::names(directory.path()).unwrap().len(), 5);
        }
    }
}
