//! The snapshots of the site in the off-site repository: their order, their files, and which of them are kept.

use std::collections::{BTreeMap, BTreeSet};

use hive_system::Program;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde::Deserialize;

use super::incremental::{Listed, TAG};
use super::record::{self, Record};
use super::retention::Rule;
use crate::backup::job::Job;
use crate::error::Result;

/// This tag counts how often the host's clock was set back, since times are comparable only between those events.
const ERA: &str = "era=";

/// A snapshot in a restic repository.
#[derive(Debug, Clone, Deserialize)]
#[non_exhaustive]
pub struct OffsiteSnapshot {
    /// Its abbreviated ID.
    pub short_id: String,
    /// When it was made.
    pub time: Timestamp,
    /// The repository host that made it.
    pub hostname: String,
    #[serde(default)]
    paths: Vec<String>,
    #[serde(default)]
    tags: Vec<String>,
}

impl OffsiteSnapshot {
    fn era(&self) -> u32 {
        let parse = |tag: &String| tag.strip_prefix(ERA)?.parse().ok();
        self.tags.iter().find_map(parse).unwrap_or(0)
    }

    /// Whether it has a backup of the site registry.
    pub fn has_registry(&self) -> bool {
        (self.names().iter()).any(|name| name.starts_with("backup-hive-registry-"))
    }

    /// The names of its files, with each record under the name of its backup.
    pub(crate) fn names(&self) -> BTreeSet<String> {
        let names = self.paths.iter().filter_map(|path| path.rsplit('/').next());
        let names = names.map(|name| record::file_of(name).unwrap_or(name));
        names.map(str::to_owned).collect()
    }
}

/// hive's snapshots, oldest first. `restic` has the repository and its password in its environment.
pub fn offsite_snapshots(restic: &Program) -> Result<Vec<OffsiteSnapshot>> {
    let list = ["--no-lock", "snapshots", "--json", "--tag", "hive"];
    let json = restic.clone().args(list).text()?;
    let mut all = serde_json::from_str::<Option<Vec<OffsiteSnapshot>>>(&json)?.unwrap_or_default();
    sort(&mut all);
    Ok(all)
}

/// The volumes that a snapshot of the site has, each with the IDs of the other snapshots that hold its data.
pub fn volume_snapshots(
    restic: &Program,
    site: &OffsiteSnapshot,
) -> Result<BTreeMap<String, Vec<String>>> {
    let (mut volumes, all) = (BTreeMap::new(), Listed::all(restic.clone(), TAG)?);
    for file in site.names() {
        let Some(volume) = Job::volume_of_file(&file) else {
            continue;
        };
        let ids: &mut Vec<String> = volumes.entry(volume.to_owned()).or_default();
        let name = format!("/{}", record::name_of(&file));
        if site.paths.iter().any(|path| path.ends_with(&name)) {
            let dump = ["--no-lock", "dump", &site.short_id, &name];
            let record: Record = serde_json::from_str(&restic.clone().args(dump).text()?)?;
            let data =
                (record.snapshot).and_then(|own| all.iter().find(|it| it.origin() == own.id));
            ids.extend(data.map(|it| it.id.clone()));
        }
    }
    Ok(volumes)
}

pub(crate) fn sort(snapshots: &mut [OffsiteSnapshot]) {
    snapshots.sort_by_key(|snapshot| (snapshot.era(), snapshot.time));
}

/// The snapshots of one host, oldest first.
pub(crate) fn of_host(restic: &Program, host: &str) -> Result<Vec<OffsiteSnapshot>> {
    let mut all = offsite_snapshots(restic)?;
    all.retain(|snapshot| snapshot.hostname == host);
    Ok(all)
}

/// The tag that makes a snapshot of `now` sort after a host's others, if it needs one.
pub(crate) fn next_tag(own: &[OffsiteSnapshot], now: Timestamp) -> Option<String> {
    let era = own
        .last()
        .map(|last| last.era() + u32::from(last.time > now))?;
    (era > 0).then(|| format!("{ERA}{era}"))
}

/// The IDs of a host's snapshots that `rule` does not keep.
pub(crate) fn expired(own: &[OffsiteSnapshot], rule: Rule, zone: &TimeZone) -> Vec<String> {
    let kept = rule.select(&Vec::from_iter(
        own.iter().map(|s| zone.to_datetime(s.time)),
    ));
    let expired = (own.iter().enumerate()).filter(|(index, _)| !kept.contains(index));
    expired.map(|(_, s)| s.short_id.clone()).collect()
}
