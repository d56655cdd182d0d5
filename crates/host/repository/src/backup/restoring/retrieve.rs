//! Fetching an off-site snapshot for a restore.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Stdio;

use serde::Deserialize;

use super::{place, restore};
use crate::backup::job::{self, Job, Source};
use crate::backup::services::{Services, Swarm};
use crate::backup::sets::{self, Scope};
use crate::backup::shell::Shell;
use crate::backup::state::Lock;
use crate::backup::storage::offsite::{self, LATEST_FILE, OffsiteSnapshot, offsite_snapshots};
use crate::backup::storage::record::{self, Record};
use crate::backup::storage::store::{self, Store};
use crate::backup::{RestoreStep, volume};
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;
use crate::report::Stage;

fn choose(host: &Host, all: &[OffsiteSnapshot], id: Option<&str>) -> Result<OffsiteSnapshot> {
    let matches = |snapshot: &&OffsiteSnapshot| match id {
        Some(id) => id.starts_with(&snapshot.short_id),
        None => snapshot.hostname == host.me.host,
    };
    if let Some(snapshot) = all.iter().rfind(matches) {
        return Ok(snapshot.clone());
    }
    let describe = |s: &OffsiteSnapshot| format!("\n  {} {:.0} {}", s.short_id, s.time, s.hostname);
    fail!(
        "the off-site repository has no snapshot {}; choose one of its {} with --snapshot{}",
        id.map_or(format!("of {}", host.me.host), str::to_owned),
        all.len(),
        String::from_iter(all.iter().rev().take(20).map(describe))
    );
}

/// Why a restore of everything leaves this job out.
fn reason_to_skip(
    job: &Job,
    services: &Services,
    existing: &BTreeSet<String>,
    restored: &BTreeSet<String>,
) -> Option<&'static str> {
    let name = match &job.source {
        Source::Volume(name) if existing.contains(name) => return None,
        Source::Volume(_) => return Some("the stage has no such mirrored volume"),
        Source::Registry | Source::Zabbix => return Some("it is not named"),
        Source::Service(name) => name,
    };
    let Some(service) = services.get(name) else {
        return Some("the service is not deployed");
    };
    // A volume's snapshot is consistent, and loading a dump on top of it could duplicate data.
    let mut mounts = match &job.script.directory {
        Some(directory) => place::mounts_of(&service.mounts, directory),
        None => service.mounts.clone(),
    };
    mounts.retain(|mount| mount.is_persistent() && !mount.read_only);
    let covered = !mounts.is_empty() && mounts.iter().all(|m| restored.contains(&m.source));
    covered.then_some("the service's volumes are restored")
}

/// Downloads the files of a snapshot into the backup directory, and returns the steps that restore them.
pub(crate) fn plan(
    host: &Host,
    targets: &[String],
    id: Option<&str>,
    scope: Scope,
) -> Result<Vec<RestoreStep>> {
    #[derive(Deserialize)]
    struct Node {
        name: String,
        size: u64,
    }
    let _lock = Lock::acquire(&host.root)?;
    let settings = offsite::settings(host)?;
    let restic = offsite::with_environment(host, &settings, "restic");
    let snapshot = choose(host, &offsite_snapshots(&restic)?, id)?;
    let id = snapshot.short_id.as_str();
    log(format_args!(
        "reading off-site snapshot {id} of {:.0}",
        snapshot.time
    ));
    let read = |args: &[&str]| restic.clone().arg("--no-lock").args(args).text();
    let listing = read(&["ls", "--json", id])?;
    let nodes = listing
        .lines()
        .filter_map(|line| serde_json::from_str::<Node>(line).ok());
    let sizes: BTreeMap<String, u64> = nodes.map(|node| (node.name, node.size)).collect();
    let text = |name: &str| {
        let there = sizes.contains_key(name);
        there.then(|| read(&["dump", id, &format!("/{name}")]))
    };
    let latest: Vec<String> = match text(LATEST_FILE) {
        Some(text) => text?.lines().map(str::to_owned).collect(),
        None => sizes.keys().cloned().collect(),
    };

    let mut records = BTreeMap::<&str, Record>::new();
    let mut read_record = |file: &str| -> Result<Option<Record>> {
        let name = record::name_of(file);
        let Some((name, _)) = sizes
            .get_key_value(&name)
            .filter(|_| record::file_of(&name).is_some())
        else {
            return Ok(None);
        };
        if !records.contains_key(name.as_str())
            && let Some(json) = text(name)
        {
            records.insert(name, serde_json::from_str(&json?).context(name)?);
        }
        Ok(records.get(name.as_str()).cloned())
    };

    let (mut config, stage) = (host.config()?, Stage::gather(host));
    let saved = latest.iter().filter_map(|file| Job::volume_of_file(file));
    let saved: BTreeSet<String> = saved.map(str::to_owned).collect();
    config.volumes.extend(saved.clone());
    let existing = volume::names(&stage);
    let services = match targets {
        [] => Swarm::connect(host, &stage)?.services()?,
        _ => Services::new(),
    };
    let (mut steps, mut unclaimed) = (Vec::new(), BTreeSet::from_iter(&latest));
    for job in job::select(&host.root, &config, targets)? {
        let (target, name) = (job.target(), &job.script.name);
        let file = latest.iter().rfind(|f| store::is_file_of(&job.script, f));
        file.map(|file| unclaimed.remove(file));
        let reason = reason_to_skip(&job, &services, &existing, &(&saved & &existing));
        match (file, reason.filter(|_| targets.is_empty())) {
            (None, _) => log(format_args!("{target}: the snapshot has no {name}")),
            _ if !job.is_restorable() => log(format_args!(
                "{target}: skipped {name}, which has no restore_command"
            )),
            (_, Some(reason)) => log(format_args!(
                "{target}: skipped {name}, because {reason}; `--offsite -l {target}` selects it"
            )),
            (Some(file), None) => steps.push(RestoreStep::new(&job, file.clone())),
        }
    }
    unclaimed.retain(|file| file.starts_with("backup-") && !file.ends_with(".sha256"));
    for file in unclaimed.iter().filter(|_| targets.is_empty()) {
        log(format_args!("skipped {file}, which no backup defines"));
    }
    if scope == Scope::WholeSets {
        sets::complete(&config, &mut steps, &mut read_record)?;
    }
    let unfinished = restore::to_resume(host, targets, scope)?;
    if !unfinished.is_empty() && unfinished.iter().all(|step| steps.contains(step)) {
        log("resuming an unfinished restore with the same files");
        steps = unfinished;
    }
    if steps.is_empty() {
        fail!("snapshot {id} has nothing to restore for these targets");
    }

    let mut store = Store::open(host)?;
    store.remove_partial_files()?;
    store.keep.extend(steps.iter().map(|s| s.file.clone()));
    let shell = Shell::new(offsite::with_environment(host, &settings, "env"));
    for RestoreStep { file, .. } in &steps {
        if let Some(record) = read_record(file)?.filter(|record| record.snapshot.is_some()) {
            // The restore downloads its data. A record that is here may name a local copy.
            if !matches!(store.record(file), Ok(Some(_))) {
                store.save_record(file, &record)?;
            }
            continue;
        }
        let checksum = text(&format!("{file}.sha256")).transpose()?;
        let checksum = checksum.as_ref().and_then(|line| line.split(' ').next());
        let bytes = sizes.get(file).copied().unwrap_or_default();
        let dump = r#"restic --no-lock dump "$1" "/$2""#;
        store
            .import(file, bytes, checksum, |sink| {
                shell.stream(dump, &[id, file], Stdio::null(), sink)
            })
            .context(format_args!("fetching {file}"))?;
        if let Some(record) = read_record(file)? {
            store.save_record(file, &record)?;
        }
    }
    Ok(steps)
}
