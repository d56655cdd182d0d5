//! What a rebuild needs besides the site directory and the data: the locked packages and the services' image tags.
//!
//! Both are in every off-site snapshot, so they expire with it. restic uploads each package once.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, Read as _, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::store::Store;
use crate::backup::services::Swarm;
use crate::backup::shell::stream::copy_hashed;
use crate::error::{Context as _, Result, fail, log};
use crate::files::{self, Partial};
use crate::host::{Host, below};
use crate::report::Stage;

/// The directory of the packages, each named by its SHA-256, in the backup directory and in each snapshot.
pub const PACKAGES_DIRECTORY: &str = "site.packages";
/// A JSON object with the image of each service, in the backup directory and in each snapshot.
pub const IMAGES_FILE: &str = "site.images.json";
/// Has incomplete packages, which restic must not see.
const INCOMING_DIRECTORY: &str = "site.packages.incoming";
const RECORD: &str = "/var/lib/hive/repository/packages-v1.json";

/// The sizes of package files by their SHA-256 in hex.
pub type Packages = BTreeMap<String, u64>;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    locked: Packages,
    /// How many of them were absent at the last check.
    missing: usize,
}

fn locked(root: &Path) -> Result<Packages> {
    let record: Option<Record> = files::read_json(&below(root, RECORD))?;
    Ok(record.unwrap_or_default().locked)
}

fn missing(store: &Store, locked: &Packages) -> Packages {
    let directory = store.directory.join(PACKAGES_DIRECTORY);
    let mut missing = locked.clone();
    missing
        .retain(|name, size| !fs::metadata(directory.join(name)).is_ok_and(|f| f.len() == *size));
    missing
}

/// Records which packages the site has locked, and returns those that this host lacks.
pub(crate) fn expect_packages(host: &Host, locked: Packages) -> Result<Packages> {
    let is_digest = |name: &str| name.len() == 64 && name.bytes().all(|b| b.is_ascii_hexdigit());
    if let Some(name) = locked.keys().find(|name| !is_digest(name)) {
        fail!("hive.lock has the invalid SHA-256 {name:?}; run `hive lock --update`");
    }
    let missing = missing(&Store::open(host)?, &locked);
    let record = Record {
        locked,
        missing: missing.len(),
    };
    files::write(&host.path(RECORD), 0o600, &serde_json::to_vec(&record)?)?;
    Ok(missing)
}

/// Stores expected packages. Each is a line with its SHA-256, followed by its content.
pub(crate) fn receive_packages(host: &Host, input: &mut dyn BufRead) -> Result {
    host.require_repository()?;
    let (store, expected) = (Store::open(host)?, locked(&host.root)?);
    let mut receive = || loop {
        let mut line = String::new();
        if (&mut *input).take(65).read_line(&mut line)? == 0 {
            return Ok(());
        }
        let Some((name, size)) = expected.get_key_value(line.trim_end()) else {
            fail!("another hive.lock was sent meanwhile; repeat the command");
        };
        receive_package(&store, name, *size, input)?;
    };
    let outcome = receive();
    expect_packages(host, locked(&host.root)?)?;
    outcome
}

fn receive_package(store: &Store, name: &str, size: u64, input: &mut dyn BufRead) -> Result {
    let space = files::space(&store.directory)?;
    if space.free.saturating_sub(store.reserve(space.total)) < size {
        fail!(
            "no space left in {} for the locked packages; lower hive_backup_max_megabytes or mount a larger file system there",
            store.directory.display()
        );
    }
    let [incoming, complete] = [INCOMING_DIRECTORY, PACKAGES_DIRECTORY].map(|directory| {
        let directory = store.directory.join(directory);
        fs::create_dir_all(&directory).map(|()| directory.join(name))
    });
    let mut partial = Partial::create(&incoming?, 0o600)?;
    let digest = copy_hashed(&mut input.take(size), &mut |bytes| {
        Ok(partial.file.write_all(bytes)?)
    })?;
    if digest != name {
        fail!("package {name} arrived incomplete or damaged; repeat the command");
    }
    partial.file.sync_all()?;
    fs::rename(&partial.path, complete?).context(format_args!("storing package {name}"))
}

/// Deletes the packages that are damaged or no longer locked, and what interrupted transfers have left.
fn tidy_packages(host: &Host, store: &Store) -> Result {
    let (directory, expected) = (
        store.directory.join(PACKAGES_DIRECTORY),
        locked(&host.root)?,
    );
    for name in files::names(&directory)? {
        let path = directory.join(&name);
        let digest = || copy_hashed(&mut File::open(&path)?, &mut |_| Ok(()));
        if !expected.contains_key(&name) || !digest().is_ok_and(|digest| digest == name) {
            files::remove(&path)?;
        }
    }
    let incoming = store.directory.join(INCOMING_DIRECTORY);
    for name in files::names(&incoming)? {
        // The name of a partial file has the ID of the process that writes it.
        let writer = name.rsplit('.').nth(1).unwrap_or_default();
        if !Path::new("/proc").join(writer).exists() {
            files::remove(&incoming.join(name))?;
        }
    }
    expect_packages(host, locked(&host.root)?).map(drop)
}

/// Deployers release tags without the site directory's keys, so only the swarm knows them.
fn record_images(host: &Host, store: &Store) -> Result {
    let images = Swarm::connect(host, &Stage::gather(host))?.images()?;
    let json = serde_json::to_vec_pretty(&images)?;
    files::write(&store.path(IMAGES_FILE)?, 0o600, &json)
}

/// Brings both up to date, and returns their names for a snapshot. A failure must not keep the data from going off site.
pub(super) fn prepare(host: &Host, store: &Store) -> Vec<String> {
    if let Err(error) = record_images(host, store) {
        log(format_args!(
            "the off-site copy keeps the image tags of the last run: {error}"
        ));
    }
    if let Err(error) = tidy_packages(host, store) {
        log(format_args!("checking the locked packages: {error}"));
    }
    notice(&host.root).into_iter().for_each(log);
    let names = [IMAGES_FILE, PACKAGES_DIRECTORY].into_iter();
    let existing = names.filter(|name| store.directory.join(name).exists());
    existing.map(str::to_owned).collect()
}

/// The status notice about packages that the off-site copy lacks.
pub(crate) fn notice(root: &Path) -> Option<String> {
    let record: Record = files::read_json(&below(root, RECORD)).ok()??;
    (record.missing > 0).then(|| {
        format!(
            "the off-site copy lacks {} of the {} locked packages; run `hive backup run`",
            record.missing,
            record.locked.len()
        )
    })
}
