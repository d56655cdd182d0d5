//! Listing and downloading backup files.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::catalog::{self, Catalog};
use super::incremental::local::Repository;
use super::store::Store;
use super::{copies, offsite};
use crate::backup::job::{self, Job};
use crate::backup::shell::stream;
use crate::backup::shell::stream::END_MARKER;
use crate::backup::stacks::Targets;
use crate::backup::{Health, health};
use crate::error::{Context as _, Result, fail, log};
use crate::files::{self, Partial};
use crate::host::Host;

/// A backup and its files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Listing {
    /// The name by which `-l` selects it.
    pub target: String,
    /// Its name and state.
    #[serde(flatten)]
    pub health: Health,
    /// Its files, oldest first.
    pub files: Vec<BackupFile>,
}

/// A file in the backup directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BackupFile {
    /// The file name.
    pub name: String,
    /// The size; for a snapshot, that of its files.
    pub bytes: u64,
    /// The recorded checksum; snapshots and files from hive-builder have none.
    pub sha256: Option<String>,
    /// Whether a restore uses this file by default.
    pub latest: bool,
    /// Set if the backup is a restic snapshot, which becomes a file only when it is downloaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<Location>,
}

/// Where the data of a restic snapshot is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Location {
    /// On the repository host, and possibly off site too.
    Local,
    /// Not on the repository host.
    Offsite,
}

/// A backup in the off-site repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OffsiteFile {
    /// The name by which `-l` selects it; `None` if no backup defines the file.
    pub target: Option<String>,
    /// The file name.
    pub name: String,
    /// The newest snapshot that has it.
    pub snapshot: String,
    /// When that snapshot was made.
    pub time: jiff::Timestamp,
}

/// The backups in this host's off-site snapshots, by target, and oldest first.
pub(crate) fn list_offsite(host: &Host, targets: &[String]) -> Result<Vec<OffsiteFile>> {
    let targets = &Targets::expand(host, targets)?.all;
    let restic = offsite::with_environment(host, &offsite::settings(host)?, "restic");
    let (mut newest, mut order) = (BTreeMap::new(), Vec::new());
    let snapshots = copies::of_host(&restic, &host.me.host)?;
    for snapshot in &snapshots {
        let names = snapshot.names();
        for name in Catalog::new(&names, BTreeMap::new(), &[]).all() {
            if newest.insert(name.clone(), snapshot).is_none() {
                order.push(name.clone());
            }
        }
    }
    let config = host.config()?.with_volumes_of(&order);
    let jobs = job::select(&host.root, &config, targets)?;
    let describe = |name: String| {
        let job = jobs
            .iter()
            .find(|job| catalog::time_of(&job.script, &name).is_some());
        OffsiteFile {
            target: job.map(Job::target),
            snapshot: newest[&name].short_id.clone(),
            time: newest[&name].time,
            name,
        }
    };
    let mut files = Vec::from_iter(order.into_iter().map(describe));
    files.retain(|file| targets.is_empty() || file.target.is_some());
    files.sort_by_key(|file| (file.target.clone(), catalog::link_of(&file.name)));
    if offsite::is_damaged(host)? {
        log("warning: the off-site repository is damaged; see `hive backup list`");
    }
    Ok(files)
}

pub(crate) fn list(host: &Host, targets: &[String]) -> Result<Vec<Listing>> {
    let (store, states) = (Store::open(host)?, health(&host.root));
    let catalog = store.catalog()?;
    // Include volumes that were backed up on demand.
    let config = host.config()?.with_volumes_of(&store.names()?);
    let state = |name: &str| {
        let known = states.iter().find(|state| state.name == name).cloned();
        known.unwrap_or_else(|| Health {
            name: name.to_owned(),
            ..Health::default()
        })
    };
    let mut listings = Vec::new();
    let targets = &Targets::expand_with_removed(host, targets)?.all;
    let mut removed = job::removed(&host.root, &config, &catalog);
    let mut configured = targets.clone();
    configured.retain(|target| removed.iter().all(|job| job.target() != *target));
    let mut jobs = job::all_with(&host.root, &config, &configured)?;
    jobs.append(&mut removed);
    jobs.retain(|job| targets.is_empty() || targets.contains(&job.target()));
    for job in jobs {
        let latest = catalog.latest(&job.script);
        let describe = |name: String| {
            let snapshot = store.snapshot(&name)?;
            Ok(BackupFile {
                bytes: match &snapshot {
                    Some(snapshot) => snapshot.bytes,
                    None => fs::metadata(store.path(&name)?).context(&name)?.len(),
                },
                snapshot: snapshot.map(|snapshot| {
                    let id = Repository::of_file(&store, &name).id_of(&snapshot);
                    id.map_or(Location::Offsite, |_| Location::Local)
                }),
                sha256: store.checksum(&name)?,
                latest: Some(&name) == latest.as_ref(),
                name,
            })
        };
        let files = catalog
            .files(&job.script)
            .into_iter()
            .map(describe)
            .collect::<Result<_>>()?;
        listings.push(Listing {
            target: job.target(),
            health: state(&job.script.name),
            files,
        });
    }
    if config.restic.is_some() && targets.is_empty() {
        listings.push(Listing {
            target: "restic".into(),
            health: state(offsite::NAME),
            files: Vec::new(),
        });
    }
    Ok(listings)
}

/// Saves a download in `directory`, with its checksum file.
///
/// # Errors
/// The data is incomplete or corrupt, or cannot be written. No file is replaced in that case.
pub fn receive(file: &BackupFile, input: &mut dyn Read, directory: &Path) -> Result {
    let name = &file.name;
    if !files::is_plain_name(name) || !name.starts_with("backup-") {
        fail!("{name:?} is not the name of a backup file");
    }
    let mut partial = Partial::create(&directory.join(name), 0o600)?;
    let marker = file.snapshot.map_or("", |_| END_MARKER);
    let download = |sink: stream::Sink<'_>| match stream::copy_until(input, marker, sink)? {
        true => Ok(()),
        false => fail!("the download of {name} is incomplete; try again"),
    };
    let checksum = stream::hashed(download, &mut |bytes| {
        partial.file.write_all(bytes).context(name)
    })?;
    let received = partial.file.metadata()?.len();
    if received != file.bytes && file.snapshot.is_none() {
        fail!(
            "received {received} of the {} bytes of {name}; try again",
            file.bytes
        );
    }
    if file
        .sha256
        .as_ref()
        .is_some_and(|expected| *expected != checksum)
    {
        fail!("{name} does not match its recorded SHA-256; fetch an earlier backup with --file");
    }
    partial.commit().context(name)?;
    files::write(
        &directory.join(format!("{name}.sha256")),
        0o600,
        format!("{checksum}  {name}\n").as_bytes(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_intact_download_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let sha256 =
            Some("ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad".into());
        let file = BackupFile {
            name: "backup-a".into(),
            bytes: 3,
            sha256,
            latest: true,
            snapshot: None,
        };
        for (data, kept) in [("ab", 0), ("abd", 0), ("abc", 2)] {
            assert_eq!(
                receive(&file, &mut data.as_bytes(), directory.path()).is_ok(),
                kept > 0
            );
            assert_eq!(files::names(directory.path()).unwrap().len(), kept);
        }
    }
}
