//! The content-addressed cache: downloaded packages by their SHA-256, and the output of each bake
//! step by the hash of its inputs.
//!
//! ```text
//! <cache>/debs/<sha256>            a package file, checked before it got this name
//! <cache>/steps/<step>/<key>/      what a step made, with inputs.json beside it
//! <cache>/apt/<hash>/              private apt roots for locking
//! <cache>/tmp/                     unfinished work; leftovers of killed bakes are swept
//! ```
//!
//! Everything appears under its final name by one rename, so a bake that is killed leaves nothing
//! half-made behind.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use rustix::fs::{FlockOperation, flock, syncfs};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The cache folder.
#[derive(Debug, Clone)]
pub struct Cache {
    root: PathBuf,
}

/// What decides the output of a step: labels with the hash or text of each input.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Inputs(Vec<(String, String)>);

impl Inputs {
    /// Adds an input that is short enough to stand for itself.
    pub fn text(mut self, label: &str, value: impl Into<String>) -> Self {
        self.0.push((label.to_owned(), value.into()));
        self
    }

    /// Adds an input by its SHA-256.
    pub fn bytes(self, label: &str, value: &[u8]) -> Self {
        let hash = sha256_hex(value);
        self.text(label, hash)
    }

    /// The key: SHA-256 over all labels and values.
    pub fn key(&self) -> String {
        let mut hash = Sha256::new();
        for (label, value) in &self.0 {
            for part in [label, value] {
                hash.update((part.len() as u64).to_le_bytes());
                hash.update(part.as_bytes());
            }
        }
        hex::encode(hash.finalize())
    }

    /// The labels whose values differ from those of `before`, or that only one of the two has.
    pub fn changed_since(&self, before: &Inputs) -> Vec<String> {
        let mut labels: Vec<String> = Vec::new();
        for (label, value) in &self.0 {
            if !before.0.iter().any(|(l, v)| l == label && v == value) {
                labels.push(label.clone());
            }
        }
        for (label, _) in &before.0 {
            if !self.0.iter().any(|(l, _)| l == label) {
                labels.push(format!("{label} (gone)"));
            }
        }
        labels
    }
}

/// How long an unused output of a host image's step stays, once a newer one is built.
const EXPIRY: Duration = Duration::from_secs(30 * 24 * 3600);

/// One thing in the cache, as `hive cache ls` shows it.
#[derive(Debug, Clone, Serialize)]
pub struct Entry {
    /// `deb` or the step's name.
    pub kind: String,
    /// Hash that it is found by.
    pub key: String,
    /// Bytes on disk.
    pub bytes: u64,
    /// Seconds since it was last used.
    pub unused_seconds: u64,
    #[serde(skip)]
    path: PathBuf,
}

impl Cache {
    /// Opens the cache at `root`, or at `$XDG_CACHE_HOME/hive`, or at `~/.cache/hive`.
    ///
    /// # Errors
    /// No place is known, or the folders can't be made.
    pub fn open(root: Option<&Path>) -> Result<Self> {
        let root = match root {
            Some(root) => root.to_owned(),
            None => std::env::var_os("XDG_CACHE_HOME")
                .filter(|v| !v.is_empty())
                .map(PathBuf::from)
                .or_else(|| std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".cache")))
                .context("no cache directory: set HOME, XDG_CACHE_HOME or --cache DIR")?
                .join("hive"),
        };
        let cache = Self { root };
        for dir in ["debs", "steps", "apt", "tmp"] {
            let dir = cache.root.join(dir);
            fs::create_dir_all(&dir)
                .with_context(|| format!("creating the cache directory {}", dir.display()))?;
        }
        // Programs with other names than ours must be able to be found below; a relative path would
        // change its meaning inside a namespace.
        let root = fs::canonicalize(&cache.root)
            .with_context(|| format!("resolving the cache directory {}", cache.root.display()))?;
        let cache = Self { root };
        cache.sweep();
        Ok(cache)
    }

    /// Where the cache lies.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Where a package with this SHA-256 lies, present or not.
    pub fn deb(&self, sha256: &str) -> PathBuf {
        self.root.join("debs").join(sha256)
    }

    /// Whether a package is there with all its bytes: after a power cut a file can be shorter than it was.
    pub fn has_deb(&self, sha256: &str, size: u64) -> bool {
        let file = self.deb(sha256).metadata();
        file.is_ok_and(|file| file.is_file() && file.len() == size)
    }

    /// A private apt root.
    pub fn apt(&self, key: &str) -> PathBuf {
        self.root.join("apt").join(&key[..16])
    }

    /// A new folder for unfinished work, removed when dropped, swept by a later bake otherwise.
    pub fn scratch(&self, name: &str) -> Result<Scratch> {
        Scratch::below(&self.root.join("tmp"), &format!("{name}-"))
    }

    /// The finished output of a step, if there is one. Marks it as used now.
    pub fn lookup(&self, step: &str, inputs: &Inputs) -> Option<PathBuf> {
        let dir = self.root.join("steps").join(step).join(inputs.key());
        used_now(&dir.join("inputs.json")).ok()?;
        Some(dir)
    }

    /// Marks packages as used now, by their SHA-256; those that are not there are nobody's loss.
    pub fn uses<'a>(&self, packages: impl Iterator<Item = &'a str>) {
        for sha256 in packages {
            drop(used_now(&self.deb(sha256)));
        }
    }

    /// The output of a step: from the cache, or made by `make` in a folder that is then given its final name.
    pub fn step(
        &self,
        step: &str,
        inputs: &Inputs,
        make: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<PathBuf> {
        let place = self.root.join("steps").join(step);
        fs::create_dir_all(&place).with_context(|| format!("making {}", place.display()))?;
        // A second bake of the same thing waits for the first instead of doing the work again.
        let lock_path = place.join(format!(".{}.lock", inputs.key()));
        let lock =
            File::create(&lock_path).with_context(|| format!("making {}", lock_path.display()))?;
        flock(&lock, FlockOperation::LockExclusive)
            .with_context(|| format!("locking {}", lock_path.display()))?;
        if let Some(done) = self.lookup(step, inputs) {
            drop(fs::remove_file(&lock_path));
            return Ok(done);
        }
        let scratch = self.scratch(step)?;
        let out = scratch.path().join("out");
        fs::create_dir(&out).with_context(|| format!("making {}", out.display()))?;
        make(&out)?;
        let text = serde_json::to_vec_pretty(inputs).context("writing the step's inputs")?;
        fs::write(out.join("inputs.json"), text).context("writing the step's inputs")?;
        let done = place.join(inputs.key());
        if done.exists() {
            // Without inputs.json it was never finished.
            fs::remove_dir_all(&done)
                .with_context(|| format!("removing the unfinished {}", done.display()))?;
        }
        // Or after a power cut its files could be empty under their final names, for every bake to come.
        let folder = File::open(&out).with_context(|| format!("opening {}", out.display()))?;
        syncfs(folder).with_context(|| format!("writing {} to the disk", out.display()))?;
        fs::rename(&out, &done).with_context(|| format!("keeping {}", done.display()))?;
        drop(fs::remove_file(&lock_path));
        Ok(done)
    }

    /// Everything in the cache, least recently used first.
    pub fn entries(&self) -> Result<Vec<Entry>> {
        let mut entries = Vec::new();
        for file in read_dir(&self.root.join("debs"))? {
            entries.push(entry("deb", &file)?);
        }
        for step in read_dir(&self.root.join("steps"))? {
            let name = step
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned();
            for made in read_dir(&step)?.into_iter().filter(|d| d.is_dir()) {
                entries.push(entry(&name, &made)?);
            }
        }
        entries.sort_by_key(|e| std::cmp::Reverse(e.unused_seconds));
        Ok(entries)
    }

    /// Removes what was not used for `unused`; returns what was removed.
    pub fn gc(&self, unused: Duration) -> Result<Vec<Entry>> {
        let mut removed = Vec::new();
        for entry in self
            .entries()?
            .into_iter()
            .filter(|e| e.unused_seconds >= unused.as_secs())
        {
            let gone = if entry.path.is_dir() {
                // Without its inputs.json it counts as unfinished, whatever happens in between.
                drop(fs::remove_file(entry.path.join("inputs.json")));
                fs::remove_dir_all(&entry.path)
            } else {
                fs::remove_file(&entry.path)
            };
            gone.with_context(|| format!("removing {}", entry.path.display()))?;
            removed.push(entry);
        }
        Ok(removed)
    }

    /// Removes the outputs of a step that were last used [`EXPIRY`] before `current`. The system clock is no reference,
    /// since the file system may have another. What cannot be removed is left to [`Self::gc`].
    pub(crate) fn expire(&self, step: &str, current: &Path) {
        let used = |output: &Path| output.join("inputs.json").metadata().ok()?.modified().ok();
        let age = |output: &Path| used(current)?.duration_since(used(output)?).ok();
        for output in read_dir(&self.root.join("steps").join(step)).unwrap_or_default() {
            if age(&output) > Some(EXPIRY)
                && let Ok(scratch) = self.scratch("expired")
            {
                // After an interruption, no partial output is left under its name.
                drop(fs::rename(&output, scratch.path().join("out")));
            }
        }
    }

    /// Removes unfinished work of bakes that are no longer running. What belongs to other ids of a
    /// user namespace stays until [`crate::tree::ground`] sweeps it from inside one.
    fn sweep(&self) {
        sweep(&self.root.join("tmp"), "");
    }
}

/// Gives a file the time that [`Cache::gc`] goes by.
fn used_now(path: &Path) -> std::io::Result<()> {
    let file = File::open(path)?;
    // An unwritable cache is still a cache.
    drop(file.set_modified(SystemTime::now()));
    Ok(())
}

/// Removes unfinished work in a folder whose name begins so and that no living bake holds.
fn sweep(folder: &Path, prefix: &str) {
    let named = |work: &PathBuf| {
        let name = work.file_name().unwrap_or_default();
        name.as_encoded_bytes().starts_with(prefix.as_bytes())
    };
    let all = read_dir(folder).unwrap_or_default().into_iter();
    for work in all.filter(named) {
        let Some(_held) = abandoned(&work) else {
            continue;
        };
        // Files are from versions that had no folder for a package that comes in.
        drop(match work.is_dir() {
            true => fs::remove_dir_all(&work),
            false => fs::remove_file(&work),
        });
    }
}

/// A folder of unfinished work that no living bake holds, to be held until it is removed: whoever has just made it then
/// finds that it is gone.
pub(crate) fn abandoned(dir: &Path) -> Option<File> {
    let folder = File::open(dir).ok()?;
    let free = flock(&folder, FlockOperation::NonBlockingLockExclusive).is_ok();
    free.then_some(folder)
}

/// A folder for unfinished work.
#[derive(Debug)]
pub struct Scratch {
    dir: tempfile::TempDir,
    _lock: File,
}

impl Scratch {
    /// A new one in a folder where none of its kind that was left by a killed bake stays.
    pub fn after_sweep(folder: &Path, prefix: &str) -> Result<Self> {
        sweep(folder, prefix);
        Self::below(folder, prefix)
    }

    fn below(folder: &Path, prefix: &str) -> Result<Self> {
        let making = || format!("creating a temporary directory in {}", folder.display());
        loop {
            let dir = tempfile::Builder::new().prefix(prefix).tempdir_in(folder);
            let dir = dir.with_context(making)?;
            // Another bake that sweeps may have taken it for abandoned in between.
            let lock = match File::open(dir.path()) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                opened => opened.with_context(making)?,
            };
            flock(&lock, FlockOperation::LockExclusive).with_context(making)?;
            if dir.path().exists() {
                return Ok(Self { dir, _lock: lock });
            }
        }
    }

    /// The folder.
    pub fn path(&self) -> &Path {
        self.dir.path()
    }
}

fn entry(kind: &str, path: &Path) -> Result<Entry> {
    let mark = if path.is_dir() {
        path.join("inputs.json")
    } else {
        path.to_owned()
    };
    let used = fs::metadata(&mark)
        .and_then(|m| m.modified())
        .unwrap_or(SystemTime::UNIX_EPOCH);
    Ok(Entry {
        kind: kind.to_owned(),
        key: path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned(),
        bytes: disk_usage(path)?,
        unused_seconds: SystemTime::now()
            .duration_since(used)
            .unwrap_or_default()
            .as_secs(),
        path: path.to_owned(),
    })
}

fn disk_usage(path: &Path) -> Result<u64> {
    let meta =
        fs::symlink_metadata(path).with_context(|| format!("inspecting {}", path.display()))?;
    let mut bytes = meta.blocks() * 512;
    if meta.is_dir() {
        for inner in read_dir(path)? {
            bytes += disk_usage(&inner)?;
        }
    }
    Ok(bytes)
}

fn read_dir(dir: &Path) -> Result<Vec<PathBuf>> {
    let list = fs::read_dir(dir).with_context(|| format!("listing {}", dir.display()))?;
    let mut paths = Vec::new();
    for item in list {
        paths.push(
            item.with_context(|| format!("listing {}", dir.display()))?
                .path(),
        );
    }
    paths.sort();
    Ok(paths)
}

/// SHA-256 as hex.
pub fn sha256_hex(bytes: &[u8]) -> String {
    hex::encode(ring::digest::digest(&ring::digest::SHA256, bytes))
}

/// SHA-256 of a file as hex, with its length.
pub fn sha256_file(path: &Path) -> std::io::Result<(String, u64)> {
    // ring has assembly for CPUs without SHA extensions, and this hashes whole images.
    let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
    let mut file = File::open(path)?;
    let mut buffer = vec![0; 1 << 20];
    let mut total = 0;
    loop {
        let n = std::io::Read::read(&mut file, &mut buffer)?;
        if n == 0 {
            return Ok((hex::encode(hash.finish()), total));
        }
        hash.update(&buffer[..n]);
        total += n as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache() -> (tempfile::TempDir, Cache) {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(Some(dir.path())).unwrap();
        (dir, cache)
    }

    #[test]
    fn a_step_is_made_once() {
        let (_dir, cache) = cache();
        let inputs = Inputs::default().text("suite", "trixie");
        for round in 0..2 {
            let made = cache
                .step("root", &inputs, |out| {
                    assert_eq!(round, 0, "made again");
                    fs::write(out.join("file"), "x").context("writing")
                })
                .unwrap();
            assert_eq!(fs::read_to_string(made.join("file")).unwrap(), "x");
        }
    }

    #[test]
    fn a_failing_step_leaves_nothing() {
        let (_dir, cache) = cache();
        let inputs = Inputs::default().text("suite", "trixie");
        cache
            .step("root", &inputs, |out| {
                fs::write(out.join("half"), "x")?;
                anyhow::bail!("broke")
            })
            .unwrap_err();
        assert!(cache.lookup("root", &inputs).is_none());
        assert_eq!(fs::read_dir(cache.root().join("tmp")).unwrap().count(), 0);
    }

    #[test]
    fn the_work_of_a_killed_bake_is_swept_and_that_of_a_living_one_is_not() {
        let (dir, cache) = cache();
        let living = cache.scratch("root").unwrap();
        let dead = dir.path().join("tmp/root-dead");
        fs::create_dir(&dead).unwrap();
        let half = dir.path().join("tmp/.tmpAbCdEf");
        fs::write(&half, "half a package").unwrap();
        Cache::open(Some(dir.path())).unwrap();
        assert!(living.path().exists());
        assert!(!dead.exists() && !half.exists());

        let images = dir.path().join("images");
        let [dead, image] = [".baking-dead", "hive.raw"].map(|name| images.join(name));
        fs::create_dir_all(&dead).unwrap();
        fs::write(&image, "image").unwrap();
        let first = Scratch::after_sweep(&images, ".baking-").unwrap();
        let second = Scratch::after_sweep(&images, ".baking-").unwrap();
        assert!(first.path().exists() && second.path().exists());
        assert!(image.exists() && !dead.exists());
    }

    #[test]
    fn bakes_that_begin_together_leave_each_other_alone() {
        let dir = tempfile::tempdir().unwrap();
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    for _ in 0..200 {
                        let mine = Scratch::after_sweep(dir.path(), "tree-").unwrap();
                        fs::write(mine.path().join("file"), "x").unwrap();
                    }
                });
            }
        });
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn inputs_tell_what_changed() {
        let before = Inputs::default()
            .text("a", "1")
            .text("b", "2")
            .text("c", "3");
        let now = Inputs::default().text("a", "1").text("b", "9");
        assert_eq!(now.changed_since(&before), ["b", "c (gone)"]);
        assert_ne!(now.key(), before.key());
    }

    #[test]
    fn only_old_outputs_of_the_named_step_expire() {
        let (_dir, cache) = cache();
        // The file system's clock is 100 days behind.
        let steps = [
            ("root", 100),
            ("root", 131),
            ("root", 129),
            ("container", 131),
        ];
        let outputs = steps.map(|(step, days): (_, u64)| {
            let inputs = Inputs::default().text("age", days.to_string().as_str());
            let output = cache.step(step, &inputs, |_| Ok(())).unwrap();
            let used = SystemTime::now() - Duration::from_secs(days * 24 * 3600);
            let file = File::open(output.join("inputs.json")).unwrap();
            file.set_modified(used).unwrap();
            output
        });
        cache.expire("root", &outputs[0]);
        assert_eq!(
            outputs.map(|output| output.exists()),
            [true, false, true, true]
        );
        assert_eq!(fs::read_dir(cache.root().join("tmp")).unwrap().count(), 0);
    }

    #[test]
    fn gc_takes_what_was_long_unused() {
        let (_dir, cache) = cache();
        let old = SystemTime::now() - Duration::from_secs(90);
        for name in ["00ff", "used"] {
            let file = File::create(cache.deb(name)).unwrap();
            file.set_modified(old).unwrap();
        }
        cache.uses(["used", "absent"].into_iter());
        let removed = cache.gc(Duration::from_secs(60)).unwrap();
        assert_eq!((removed.len(), removed[0].key.as_str()), (1, "00ff"));
        assert_eq!(cache.gc(Duration::from_secs(60)).unwrap().len(), 0);
        let removed = cache.gc(Duration::ZERO).unwrap();
        assert_eq!((removed.len(), removed[0].kind.as_str()), (1, "deb"));
        assert!(!cache.deb("used").exists());
    }
}
