//! Which data the stage has, and which of it has no backup.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::forecast;
use crate::backup::job::{self, Source};
use crate::backup::place;
use crate::backup::services::{Services, Swarm};
use crate::backup::storage::offsite;
use crate::backup::{declared, sets, stacks, volume};
use crate::config::{Config, Policy, validate_volume};
use crate::error::Result;
use crate::files;
use crate::host::{Host, below};
use crate::report::Stage;

const SURVEY: &str = "/var/lib/hive/repository/survey-v1.json";
const FORECAST: &str = "/run/hive/backup-forecast.json";

/// What the swarm looked like when it was last queried. hived's status reads it without waiting for other hosts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Survey {
    pub mirrored: BTreeSet<String>,
    /// Writable volumes that no item of `backup_scripts` covers.
    pub without_script: BTreeSet<String>,
    /// When each nightly backup was first due, so that one that never runs becomes overdue.
    pub since: BTreeMap<String, Timestamp>,
    pub sets: Vec<sets::Set>,
    /// The targets of each stack. One that is removed stays, since its backups do.
    pub stacks: BTreeMap<String, BTreeSet<String>>,
}

impl Survey {
    pub fn load(root: &Path) -> Self {
        let stored = files::read_json(&below(root, SURVEY));
        let mut survey: Self = stored.ok().flatten().unwrap_or_default();
        // Earlier releases stored whatever a host reported.
        survey.mirrored.retain(|name| validate_volume(name).is_ok());
        survey
    }

    /// The mirrored volumes that are backed up nightly.
    pub fn nightly_volumes(&self, config: &Config, policy: &Policy) -> BTreeSet<String> {
        match policy.all_volumes.unwrap_or(config.volumes.is_empty()) {
            true => &self.mirrored - &policy.ignored,
            false => config.volumes.clone(),
        }
    }
}

/// Updates the survey. What cannot be queried keeps its earlier value.
pub fn refresh(host: &Host, stage: &Stage) -> Result {
    let (before, config) = (Survey::load(&host.root), host.stored_config()?);
    let mut survey = before.clone();
    let reported = volume::names(stage);
    if stage.is_complete() && !survey.mirrored.is_subset(&reported) {
        forget_removed(&mut survey.mirrored, stage, &declared::load(host, stage));
    }
    survey.mirrored.extend(reported);
    if let Ok(services) = Swarm::connect(host, stage).and_then(|swarm| swarm.services()) {
        survey.without_script = without_script(&config, &services, &survey.mirrored);
        survey.sets = sets::of(&services, &survey.mirrored);
        (survey.stacks).extend(stacks::of(&services, &survey.mirrored));
        let config = Config {
            volumes: survey.nightly_volumes(&config, &Policy::load(&host.root)?),
            ..config
        };
        let jobs = job::all(&host.root, &config).into_iter().filter(
            |job| !matches!(&job.source, Source::Service(name) if !services.contains_key(name)),
        );
        let offsite = config.restic.map(|_| offsite::NAME.to_owned());
        let names = jobs.map(|job| job.script.name).chain(offsite);
        let since = |name: String| {
            let time = before.since.get(&name).copied();
            (name, time.unwrap_or_else(Timestamp::now))
        };
        survey.since = names.map(since).collect();
    }
    match survey == before {
        true => Ok(()),
        false => files::write(&host.path(SURVEY), 0o600, &serde_json::to_vec(&survey)?),
    }
}

/// A host that has just booted reports no volume yet, so one that has a record stays until a host reports its removal.
fn forget_removed(mirrored: &mut BTreeSet<String>, stage: &Stage, records: &declared::Volumes) {
    let reports = || {
        let reports = stage.reports();
        reports.filter_map(|(_, report)| report.status.as_ref()?.volumes.as_ref())
    };
    mirrored.retain(|name| {
        let mut volumes = reports().filter_map(|report| report.volumes.get(name));
        records.contains_key(name) && !volumes.any(|volume| volume.removing)
    });
}

/// Stores which backups may not fit, since hived's status must not wait for the backup directory.
pub fn update_forecast(host: &Host, stage: &Stage) -> Result {
    let notices = forecast::notices(host, stage, &host.config()?)?;
    files::write(&host.path(FORECAST), 0o600, &serde_json::to_vec(&notices)?)
}

fn without_script(
    config: &Config,
    services: &Services,
    mirrored: &BTreeSet<String>,
) -> BTreeSet<String> {
    let (mut all, mut covered) = (mirrored.clone(), BTreeSet::new());
    for (name, service) in services {
        let volumes = service.mounts.iter().filter(|m| m.is_named_volume());
        all.extend(volumes.filter(|m| !m.read_only).map(|m| m.source.clone()));
        for script in config.scripts.get(name).into_iter().flatten() {
            let mounts = match (&script.directory, &script.backup_command) {
                (Some(directory), _) => place::mounts_of(&service.mounts, directory),
                // What a command saves is unknown, so it counts for all volumes of its service.
                (None, Some(_)) => service.mounts.clone(),
                (None, None) => Vec::new(),
            };
            covered.extend(mounts.into_iter().map(|mount| mount.source));
        }
    }
    // It holds only copies of what the issuer of the HTTPS proxy has.
    all.remove("hive_proxy_cache");
    &all - &covered
}

/// Gaps in the protection of the stage's data, for the status.
pub fn notices(root: &Path, config: &Config) -> Vec<String> {
    let (survey, policy) = (Survey::load(root), Policy::load(root).unwrap_or_default());
    let missing = &(&survey.without_script - &config.volumes) - &policy.ignored;
    let forecast = files::read_json(&below(root, FORECAST));
    let mut notices: Vec<String> = forecast.ok().flatten().unwrap_or_default();
    if !missing.is_empty() {
        notices.push(format!(
            "no backup covers volume {}; add backup_scripts or hive_backup_volumes, or list it in hive_backup_ignore",
            Vec::from_iter(missing).join(", ")
        ));
    }
    let has_data = !config.scripts.is_empty() || !config.volumes.is_empty();
    match &config.restic {
        None if has_data => notices.push(
            "the stage has no off-site copy, so its backups are lost with this host; set hive_backup_restic".into(),
        ),
        Some(_) if !offsite::has_kit(root) => notices.push(
            "the off-site copy lacks the site directory and its keys; run `hive backup run`".into(),
        ),
        Some(_) => notices.extend(crate::backup::storage::rebuild::notice(root)),
        None => {}
    }
    if has_data && !crate::alerts::is_configured(root) {
        notices.push("failed backups and other problems send no alert; set hive_alerts".into());
    }
    notices
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_that_no_host_reports_yet_stays_while_it_has_a_record() {
        let record =
            r#"{"data": {"size": 1, "group": "g", "pool": "p", "members": [], "replicas": []}}"#;
        let mut mirrored = BTreeSet::from(["data", "removed"].map(String::from));
        let booting = Stage(Vec::new(), BTreeMap::new());
        forget_removed(
            &mut mirrored,
            &booting,
            &serde_json::from_str(record).unwrap(),
        );
        assert_eq!(Vec::from_iter(mirrored), ["data"]);
    }
}
