//! The volumes' snapshots in the off-site repository. Each is kept for as long as a snapshot of the site names it in
//! a tag, or a backup on the repository host has no other copy.

use std::collections::BTreeSet;

use hive_system::Program;

use super::local::Repository;
use super::{Listed, TAG};
use crate::backup::storage::restic_locks;
use crate::backup::storage::store::Store;
use crate::error::{Context as _, Error, Result, fail};
use crate::host::Host;

fn reference(id: &str) -> String {
    format!("uses={id:.16}")
}

fn origins(restic: &Program) -> Result<BTreeSet<String>> {
    let all = Listed::all(restic.clone(), TAG)?;
    Ok(all.iter().map(|s| s.origin().to_owned()).collect())
}

/// What [`copy`] has achieved.
#[derive(Default)]
pub struct Copied {
    /// For the site's snapshot.
    pub tags: Vec<String>,
    /// A volume that fails must not keep the other backups from being uploaded.
    pub errors: Vec<Error>,
}

/// Copies the snapshots of those backups that have one, unless they are there already.
pub fn copy(store: &Store, restic: &Program, files: &BTreeSet<String>) -> Result<Copied> {
    let (mut snapshots, mut copied) = (Vec::new(), Copied::default());
    for file in files {
        snapshots.extend(store.snapshot(file)?.map(|snapshot| (file, snapshot)));
    }
    if snapshots.is_empty() {
        return Ok(copied);
    }
    for (file, snapshot) in &snapshots {
        let repository = Repository::of_file(store, file);
        if let Some(id) = repository.id_of(snapshot) {
            repository.unlock();
            let source = ["copy", "--from-insecure-no-password", "--from-repo"];
            let copy = restic.clone().args(source).arg(&repository.path).arg(id);
            if let Err(error) = restic_locks::run(restic, &copy).context(file) {
                repository.check_soon();
                copied.errors.push(error);
            }
        }
    }
    // restic only warns about a snapshot that it cannot load.
    let present = origins(restic)?;
    for (file, snapshot) in snapshots {
        match present.contains(&snapshot.id) {
            true => copied.tags.push(reference(&snapshot.id)),
            false => copied.errors.push(Error::Failed(format!(
                "the off-site repository lacks the data of {file}; back the volume up again, or if it no longer exists, delete its records in ~/backup"
            ))),
        }
    }
    Ok(copied)
}

/// Removes this host's volume snapshots that nothing uses.
pub fn forget_unused(host: &Host, store: &Store, restic: &Program) -> Result {
    let mut unused = Listed::all(restic.clone(), TAG)?;
    unused.retain(|snapshot| snapshot.hostname == host.me.host);
    if unused.is_empty() {
        return Ok(());
    }
    let sites = Listed::all(restic.clone(), "hive")?;
    if sites.is_empty() {
        fail!("the repository lists no snapshot of the site");
    }
    let mut used = BTreeSet::from_iter(sites.into_iter().flat_map(|site| site.tags));
    for file in store.names()? {
        let snapshot = store.snapshot(&file).ok().flatten();
        let remote = snapshot.filter(|s| Repository::of_file(store, &file).id_of(s).is_none());
        used.extend(remote.map(|snapshot| reference(&snapshot.id)));
    }
    unused.retain(|snapshot| !used.contains(&reference(snapshot.origin())));
    for batch in unused.chunks(1000) {
        let forget = restic
            .clone()
            .arg("forget")
            .args(batch.iter().map(|s| &s.id));
        restic_locks::run(restic, &forget).context("removing snapshots of volumes")?;
    }
    Ok(())
}
