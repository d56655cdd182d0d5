//! Fetching an off-site snapshot for a restore.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Stdio;

use serde::Deserialize;

use super::choice::{Candidates, Origin};
use super::restore;
use crate::backup::job;
use crate::backup::saving::coverage::Survey;
use crate::backup::services::Swarm;
use crate::backup::sets::{self, Scope};
use crate::backup::shell::Shell;
use crate::backup::stacks::Targets;
use crate::backup::state::Lock;
use crate::backup::storage::catalog::{self, Catalog};
use crate::backup::storage::copies::{OffsiteSnapshot, offsite_snapshots};
use crate::backup::storage::offsite::{self, EARLIER_FILE, LATEST_FILE};
use crate::backup::storage::record::{self, Record};
use crate::backup::storage::store::Store;
use crate::backup::{RestoreStep, Selection, declared, volume};
use crate::config::Policy;
use crate::error::{Context as _, Result, fail, log};
use crate::host::Host;

/// The snapshot with this ID, or else this host's last one that has `file`.
fn choose(
    host: &Host,
    all: &[OffsiteSnapshot],
    id: Option<&str>,
    file: Option<&String>,
) -> Result<OffsiteSnapshot> {
    let describe = |s: &OffsiteSnapshot| format!("{} {:.0} {}", s.short_id, s.time, s.hostname);
    let matches = |snapshot: &&OffsiteSnapshot| match id {
        Some(id) => id.starts_with(&snapshot.short_id),
        None => {
            snapshot.hostname == host.me.host
                && file.is_none_or(|file| snapshot.names().contains(file))
        }
    };
    let Some(snapshot) = all.iter().rfind(matches) else {
        if let (None, Some(file)) = (id, file) {
            fail!(
                "no off-site snapshot of {} has {file}; see `hive backup list --offsite`",
                host.me.host
            );
        }
        fail!(
            "the off-site repository has no snapshot {}; choose one of its {} with --snapshot{}",
            id.map_or(format!("of {}", host.me.host), str::to_owned),
            all.len(),
            String::from_iter(
                all.iter()
                    .rev()
                    .take(20)
                    .map(|s| format!("\n  {}", describe(s)))
            )
        );
    };
    let last = all
        .iter()
        .rfind(|other| other.hostname == snapshot.hostname);
    if let Some(last) = last.filter(|last| last.short_id != snapshot.short_id) {
        log(format_args!(
            "there are newer snapshots; the last is {}",
            describe(last)
        ));
    }
    Ok(snapshot.clone())
}

/// Names the backups on this host that are newer than the steps', as when the off-site copy has been failing.
fn name_local_ones(store: &Store, steps: &[RestoreStep]) -> Result {
    let local = store.catalog()?;
    for RestoreStep { target, file, .. } in steps {
        let series = |other: &&String| catalog::link_of(other) == catalog::link_of(file);
        let is_newer = |newest: &&String| match store.has(file) {
            true => local.is_newer(newest, file),
            false => *newest > file,
        };
        if let Some(newest) = local.all().rfind(series).filter(is_newer) {
            log(format_args!(
                "{target}: the repository host has the newer {newest}; `--file {newest}` without --offsite selects it"
            ));
        }
    }
    Ok(())
}

/// Downloads the files of a snapshot into the backup directory, and returns the steps that restore them.
pub(crate) fn plan(
    host: &Host,
    selection: &Selection,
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
    let Targets { all, implied } = Targets::expand(host, &selection.targets)?;
    let selection = &Selection {
        targets: all,
        file: selection.file.clone(),
    };
    let Selection { targets, file } = selection;
    let snapshot = choose(host, &offsite_snapshots(&restic)?, id, file.as_ref())?;
    if offsite::is_damaged(host)? {
        log(
            "warning: the off-site repository is damaged, so its data is read before anything is changed",
        );
    }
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
    let lines = |name: &str| -> Result<Vec<String>> {
        let text = text(name).transpose()?.unwrap_or_default();
        Ok(text.lines().map(str::to_owned).collect())
    };
    let names = sizes
        .keys()
        .map(|name| record::file_of(name).unwrap_or(name).to_owned());
    let names = BTreeSet::from_iter(names);
    // Older snapshots have no list, and only the latest files.
    let undated = names
        .iter()
        .filter(|name| name.contains("-latest."))
        .cloned();
    let latest = undated.chain(lines(LATEST_FILE)?);
    let links = latest.map(|file| (catalog::link_of(&file), file));
    let catalog = Catalog::new(&names, links.collect(), &lines(EARLIER_FILE)?);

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

    let stage = declared::gather(host);
    let config = host.config()?.with_volumes_of(&names);
    // The stored survey may predate the volumes of a rebuilt stage.
    let survey = Survey {
        mirrored: volume::names(&stage),
        ..Survey::default()
    };
    let services = Swarm::connect(host, &stage).and_then(|swarm| swarm.services());
    let is_everything = targets.is_empty() && file.is_none();
    let jobs = job::all_with(&host.root, &config, targets)?;
    let candidates = Candidates {
        catalog: &catalog,
        origin: Origin::Offsite {
            existing: &survey.mirrored,
            nightly: &survey.nightly_volumes(&host.stored_config()?, &Policy::load(&host.root)?),
        },
        jobs: &jobs,
        implied: &implied,
        services: &if is_everything || !implied.is_empty() {
            services?
        } else {
            services.unwrap_or_default()
        },
    };
    let choice = candidates.choose(selection);
    choice.notes.iter().for_each(log);
    let mut steps = choice.steps;
    for file in catalog.all().filter(|_| is_everything) {
        if !jobs
            .iter()
            .any(|job| catalog::time_of(&job.script, file).is_some())
        {
            log(format_args!("skipped {file}, which no backup defines"));
        }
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
    // The backups of a new installation are newer, but empty.
    if !offsite::holds_earlier_installation(host)? {
        name_local_ones(&store, &steps)?;
    }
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
    Ok(restore::with_ages(steps))
}
