//! Predicts whether the next backups fit.

use crate::backup::job::{self, Job, Source};
use crate::backup::storage::budget::Room;
use crate::backup::storage::incremental;
use crate::backup::storage::store::Store;
use crate::backup::volume;
use crate::config::{Config, Policy};
use crate::error::Result;
use crate::host::Host;
use crate::report::Stage;

/// The share of the available space above which a volume is reported, or goes directly off site.
pub fn threshold(available: i64) -> i64 {
    available / 5 * 4
}

/// The space that a backup of the volume would take alone: that of the latest one, plus the volume's growth since.
pub fn expected(store: &Store, job: &Job, used: Option<u64>) -> i64 {
    let Some(latest) = store.latest(&job.script) else {
        return used.unwrap_or(0).cast_signed();
    };
    let record = store.record(&latest).ok().flatten();
    let before = record.as_ref().and_then(|record| record.used);
    let growth = used.zip(before).map(|(now, then)| now.saturating_sub(then));
    let stored = match record.and_then(|record| record.snapshot) {
        Some(snapshot) => snapshot.stored.cast_signed(),
        None => store.footprint(&latest),
    };
    stored + growth.unwrap_or(0).cast_signed()
}

/// The space for these volumes' snapshots, which replace their latest backups.
pub fn available(store: &Store, room: &Room, jobs: &[Job]) -> i64 {
    let latest = jobs.iter().filter_map(|job| store.latest(&job.script));
    room.limit() + latest.map(|file| store.footprint(&file)).sum::<i64>()
}

/// Notices for the status.
pub fn notices(host: &Host, stage: &Stage, config: &Config) -> Result<Vec<String>> {
    if config.volumes.is_empty() && !Store::directory(host).is_ok_and(|path| path.exists()) {
        return Ok(Vec::new());
    }
    let store = Store::open(host)?;
    let room = store.room()?;
    let archives = Policy::load(&host.root)?.volume_archives;
    let is_incremental = |job: &Job| {
        matches!(job.source, Source::Volume(_)) && !archives && incremental::has_restic()
    };
    let size = |job: &Job| match &job.source {
        Source::Volume(name) => expected(&store, job, volume::used_bytes(stage, name)),
        _ => expected(&store, job, None),
    };
    let jobs = job::all(&host.root, config).into_iter();
    let (snapshots, files): (Vec<_>, Vec<_>) =
        jobs.filter(Job::has_nightly_work).partition(is_incremental);
    let mut notices = Vec::new();
    let mut compare = |what: &str, needed: i64, space: i64, advice: &str| {
        if needed > threshold(space).max(0) {
            notices.push(format!(
                "{what} may not fit: it needs up to {} MiB, and {} MiB are available; {advice}",
                needed >> 20,
                space.max(0) >> 20
            ));
        }
    };
    if config.restic.is_none() {
        compare(
            "the next backup of the mirrored volumes",
            snapshots.iter().map(size).sum(),
            available(&store, &room, &snapshots),
            "set hive_backup_restic, which takes volumes of any size, or raise hive_backup_max_megabytes",
        );
    }
    for job in files {
        let mut limit = room.limit();
        if job.source == Source::Registry {
            let mut store = Store::open(host)?;
            store.yield_to_other_backups()?;
            limit = store.room()?.limit();
        }
        compare(
            &format!("the next file of backup {}", job.script.name),
            size(&job),
            limit,
            "raise hive_backup_max_megabytes or back up less",
        );
    }
    Ok(notices)
}
