//! The host's volume report, and the journal entries and notices that follow from it.

use std::sync::Arc;
use std::time::Duration;

use hive_inventory::volumes::{
    Cause, FileSystemReport, PoolReport, ResourceReport, VOLUMES_VERSION, VolumePeerReport,
    VolumeReport, VolumesReport,
};
use hive_volumes::backoff::Backoff;
use hive_volumes::health::findings::POOLS_FILE_NAME;
use hive_volumes::health::stall;
use hive_volumes::seen::{DiskState, Resource};
use hive_volumes::upkeep::{Next, Seen};
use hive_volumes::{PartKind, Record};
use tokio::time::{Instant, sleep};

use crate::volumes::host::Host;
use crate::volumes::locks::locked;
use crate::volumes::storage;

/// The thin pool usage that causes a notice, in hundredths of a percent.
const POOL_THRESHOLD: u32 = 8500;
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// An empty report.
pub fn nothing() -> VolumesReport {
    VolumesReport {
        version: VOLUMES_VERSION,
        pool: None,
        volumes: Default::default(),
        faults: Vec::new(),
    }
}

/// The report of a volume that could not be observed.
pub fn unseen(record: &Record, me: &str, backoff: &Backoff) -> VolumeReport {
    let part = record.state.part(me).map(|part| part.kind);
    let mut report = VolumeReport {
        turn: record.state.turn,
        birthmark: record.identity.birthmark.clone(),
        size: record.state.size,
        minor: record.identity.id,
        file_system: record.identity.file_system.name().to_owned(),
        part: match part {
            Some(PartKind::Copy) => "copy",
            Some(PartKind::Diskless) => "diskless",
            Some(PartKind::Gone) | None => "none",
        }
        .to_owned(),
        settled: false,
        removing: record.state.removal.is_some(),
        waiting_for: None,
        trouble: None,
        resource: None,
        mounted: None,
        users: 0,
    };
    match backoff.is_persistent() {
        true => report.trouble = backoff.message(),
        false => report.waiting_for = backoff.message(),
    }
    report
}

/// The report of an observed volume.
pub fn seen(
    record: &Record,
    me: &str,
    seen: &Seen,
    next: &Next,
    backoff: &Backoff,
    mounted: Option<FileSystemReport>,
) -> VolumeReport {
    let mut report = unseen(record, me, backoff);
    match next {
        Next::Do(step) if !backoff.is_persistent() => {
            report.waiting_for = Some(backoff.message().unwrap_or_else(|| step.to_string()));
        }
        Next::Do(_) => {}
        Next::Wait(why) => report.waiting_for = Some(why.clone()),
        Next::Stuck(why) => report.trouble = Some(why.clone()),
        Next::Settled => report.settled = true,
    }
    report.resource = seen.resource.as_ref().map(resource);
    report.mounted = mounted;
    report.users = seen.users;
    report
}

fn resource(resource: &Resource) -> ResourceReport {
    let peers = resource.peers.iter().map(|(host, peer)| {
        let report = VolumePeerReport {
            connection: format!("{:?}", peer.connection),
            primary: peer.primary,
            disk: disk_name(peer.disk),
            out_of_sync: peer.out_of_sync,
        };
        (host.clone(), report)
    });
    ResourceReport {
        primary: resource.primary,
        disk: disk_name(resource.disk),
        suspended: resource.suspended,
        quorum: resource.quorum,
        peers: peers.collect(),
    }
}

/// DRBD's name of a disk state.
fn disk_name(disk: DiskState) -> String {
    match disk {
        DiskState::Unknown => "DUnknown".into(),
        known => format!("{known:?}"),
    }
}

/// The journal entries for a change of a volume's report, with their priority as a prefix (sd-daemon(3)).
pub fn news(name: &str, before: Option<&VolumeReport>, now: &VolumeReport) -> Vec<String> {
    let mut lines = Vec::new();
    let had = before.and_then(|report| report.trouble.as_ref());
    match &now.trouble {
        Some(trouble) if had != Some(trouble) => lines.push(format!(
            "<4>hived: volume {name}: {trouble} EVENT=trouble VOLUME={name}"
        )),
        _ => {}
    }
    let was = before.map(|report| (report.settled, report.turn));
    if now.settled && now.part != "none" && was != Some((true, now.turn)) {
        lines.push(format!(
            "<6>hived: volume {name} is reconciled (revision {}) EVENT=settled VOLUME={name}",
            now.turn
        ));
    }
    lines
}

/// The notices for the node status.
pub fn notices(report: &VolumesReport) -> Vec<String> {
    let volumes = report.volumes.iter();
    let troubles = volumes.filter_map(|(name, volume)| {
        let trouble = volume.trouble.as_ref()?;
        Some(format!("volume {name}: {trouble}"))
    });
    let pool = report.pool.iter().flat_map(pool_notices);
    troubles.chain(pool).collect()
}

/// The notices about the thin pools that the report lacks.
pub(crate) fn other_pool_notices(host: &Host) -> Vec<String> {
    let pools = locked(&host.other_pools);
    pools.iter().flat_map(pool_notices).collect()
}

fn pool_notices(pool: &PoolReport) -> impl Iterator<Item = String> {
    let shares = [(pool.used, "data"), (pool.notes_used, "metadata")].into_iter();
    let full = shares.filter(|(share, _)| *share >= POOL_THRESHOLD);
    full.map(|(share, what)| {
        format!(
            "the {what} space of the thin pool {}/{} is {} % full, and when it is full no mirrored volume takes writes; give it more with `lvextend`, or remove what is not needed",
            pool.group,
            pool.pool,
            share / 100
        )
    })
}

/// Lists the thin pools besides the seed's, and writes their usage for the metrics.
pub(super) async fn refresh_other_pools(host: &Host) -> Result<(), storage::Error> {
    let cached = host.store.cached();
    let pools = host.lvm.other_pools(cached.records.volumes.values()).await;
    locked(&host.other_pools).clone_from(&pools);
    let path = host.paths.status.with_file_name(POOLS_FILE_NAME);
    if pools.is_empty() {
        return storage::removed(&path, std::fs::remove_file(&path));
    }
    let json = serde_json::to_vec(&pools).map_err(std::io::Error::from);
    let written = json.and_then(|json| crate::durable::replace(&path, &json));
    written.map_err(|error| storage::Error::io("writing", &path, error))
}

/// The error of a replica whose disk hangs.
pub(super) fn hung_disk(host: &Host, record: &Record) -> Option<String> {
    let is_stalled = host.drbd.is_stalled(record.identity.id);
    is_stalled.then(|| stall::message(record, host.me()))
}

/// Keeps DRBD's state in the reports current, also while passes wait for Raft, LVM or a lock.
pub(super) async fn refresh(host: Arc<Host>) {
    loop {
        sleep(REFRESH_INTERVAL).await;
        let (cached, start) = (host.store.cached(), Instant::now());
        let records = cached.records.volumes.iter();
        for (name, record) in records.filter(|(_, r)| r.state.part(host.me()).is_some()) {
            // A pass reports the error.
            let now = host.drbd.resource_since(record, start).await.ok().flatten();
            let old = (host.report.borrow().as_ref()).and_then(|r| r.volumes.get(name).cloned());
            let Some(old) = old else { continue };
            let mut new = VolumeReport {
                resource: now.as_ref().map(resource),
                ..old.clone()
            };
            let is_other = |text: &String| Cause::of(text) != Some(Cause::DiskHung);
            new.trouble = hung_disk(&host, record).or(new.trouble.filter(is_other));
            if new != old {
                publish(&host, name, new);
            }
        }
    }
}

/// Replaces a volume's report, and logs what changed.
pub(super) fn publish(host: &Host, name: &str, volume: VolumeReport) {
    host.report.send_if_modified(|slot| {
        let volumes = &mut slot.get_or_insert_with(nothing).volumes;
        for line in news(name, volumes.get(name), &volume) {
            crate::logging::line(&line);
        }
        let has_changed = volumes.get(name) != Some(&volume);
        volumes.insert(name.to_owned(), volume);
        has_changed
    });
}

/// Edits the host's report, and notifies its readers if it changed.
pub(super) fn update(host: &Host, edit: impl FnOnce(&mut VolumesReport)) {
    host.report.send_if_modified(|slot| {
        let mut report = slot.clone().unwrap_or_else(nothing);
        edit(&mut report);
        let has_changed = slot.as_ref() != Some(&report);
        *slot = Some(report);
        has_changed
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::sample;
    use hive_volumes::upkeep::Step;

    fn observed() -> Seen {
        Seen {
            resource: Some(sample::resource(&["h1"])),
            users: 2,
            ..Seen::default()
        }
    }

    fn report_of(next: Next, backoff: &Backoff) -> VolumeReport {
        seen(
            &sample::pair("db", 2),
            "h0",
            &observed(),
            &next,
            backoff,
            None,
        )
    }

    #[test]
    fn a_report_has_the_state_of_drbd() {
        let report = report_of(Next::Settled, &Backoff::default());
        assert!(report.settled && report.trouble.is_none());
        assert_eq!((report.turn, report.minor, report.users), (5, 2, 2));
        assert_eq!(
            (report.part.as_str(), report.file_system.as_str()),
            ("copy", "xfs")
        );
        let resource = report.resource.unwrap();
        assert_eq!(resource.disk, "UpToDate");
        assert_eq!(resource.peers["h1"].connection, "Connected");
        assert_eq!(disk_name(DiskState::Unknown), "DUnknown");
        let outside = unseen(&sample::pair("db", 2), "h2", &Backoff::default());
        assert_eq!(outside.part, "none");
    }

    #[test]
    fn progress_and_errors_have_separate_fields() {
        let mut backoff = Backoff::default();
        let adjust = || Next::Do(Step::Adjust);
        let waits = report_of(adjust(), &backoff).waiting_for;
        assert_eq!(waits.as_deref(), Some("bringing the resource up"));
        for _ in 0..5 {
            backoff.attempted(&Step::Adjust, Err("no"));
        }
        let report = report_of(adjust(), &backoff);
        assert_eq!(
            report.trouble.as_deref(),
            Some("bringing the resource up: no")
        );
        assert_eq!(report.waiting_for, None);
        let unused = Backoff::default();
        let stuck = report_of(Next::Stuck("why".into()), &unused);
        assert_eq!(stuck.trouble.as_deref(), Some("why"));
        let waits = report_of(Next::Wait("h1".into()), &unused);
        assert_eq!(waits.waiting_for.as_deref(), Some("h1"));
    }

    #[test]
    fn a_change_is_logged_once() {
        let unused = Backoff::default();
        let settled = report_of(Next::Settled, &unused);
        let stuck = report_of(Next::Stuck("why".into()), &unused);
        assert!(news("db", None, &settled)[0].contains("EVENT=settled VOLUME=db"));
        assert_eq!(news("db", Some(&settled), &settled), [""; 0]);
        assert!(news("db", Some(&settled), &stuck)[0].starts_with("<4>hived: volume db: why"));
        assert_eq!(news("db", Some(&stuck), &stuck), [""; 0]);
    }

    #[test]
    fn errors_and_a_full_pool_are_notices() {
        let mut report = nothing();
        let stuck = report_of(Next::Stuck("why".into()), &Backoff::default());
        report.volumes.insert("db".into(), stuck);
        report.pool = Some(PoolReport {
            group: "drbdvg".into(),
            pool: "drbdpool".into(),
            bytes: 1 << 30,
            used: 9123,
            notes_used: 100,
        });
        let notices = notices(&report);
        assert_eq!(notices[0], "volume db: why");
        assert!(notices[1].contains("data space of the thin pool drbdvg/drbdpool is 91 %"));
        assert_eq!(notices.len(), 2);
    }
}
