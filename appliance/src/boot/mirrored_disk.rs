//! `hived disks`: prepares the disk for mirrored volumes, beside the boot and not in its way.
//!
//! While a person has to decide, it looks again every few seconds, so that plugging in a disk or
//! clearing one is enough; what it waits for stands in the node's status and above the login prompt.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use hive_disks::encrypted::Keys;
use hive_disks::{Outcome, prepare, prepare_groups, report};
use hive_inventory::node::{BootReport, DiskReport, NODE_VERSION};
use hive_inventory::options::{ETC_VOLUME_GROUPS, VolumeGroup};
use tracing::info;

use crate::durable;
use crate::error::{Error, Result};
use crate::paths::Paths;
use crate::status::observe;

/// Pause between looks while a person has to decide.
const PAUSE: Duration = Duration::from_secs(5);

/// Works until the disk is there; returns at once for a host that has none.
///
/// # Errors
/// Seed or boot report can't be used, the report can't be written, or a recovery key can't be replaced.
pub fn run(paths: &Paths) -> Result<(), String> {
    wait_for_disk(paths)?;
    // Finishes a rotation that was interrupted, or that the disk missed.
    let rekeyed =
        Keys::load(paths.root()).and_then(|keys| keys.map_or(Ok(()), |keys| keys.rekey()));
    Ok(rekeyed.map_err(Error::Disks)?)
}

fn wait_for_disk(paths: &Paths) -> Result<()> {
    let seed = observe::read_seed(&paths.seed)?;
    let host = seed
        .as_ref()
        .map_or("", |seed| seed.short_name())
        .to_owned();
    let groups = volume_groups(paths, &host)?;
    let Some(wanted) = seed.and_then(|seed| seed.disks.mirrored) else {
        return match fs::remove_file(&paths.disk_report) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => {
                Err(Error::file("removing", &paths.disk_report)(e))
            }
            _ => Ok(()),
        };
    };
    let boot: BootReport = observe::read_boot_report(&paths.boot_report)?;
    let mut published = None;
    publish(paths, &mut published, &begun())?;
    let before = spares(&paths.spare_disks);
    loop {
        let selected = match observe::platform() {
            Some(platform) => hive_disks::cloud::select(platform, &wanted, &boot.disk),
            None => Ok(wanted.clone()),
        };
        let outcome = selected.and_then(|wanted| match &groups {
            Some(groups) => prepare_groups(groups, wanted.device, &boot.disk),
            None => prepare(&wanted, &boot.disk, &before),
        });
        let mut report = report(&outcome);
        report.waiting_for = report
            .waiting_for
            .map(|text| text.replace("-t HOST ", &format!("-t {host} ")));
        publish(paths, &mut published, &report)?;
        if let Ok(Outcome::Ready { spares, .. }) = outcome {
            if spares != before {
                remember(&paths.spare_disks, &spares);
            }
            return Ok(());
        }
        sleep(PAUSE);
    }
}

/// `hived disks wipe`.
pub fn wipe(
    paths: &Paths,
    device: &str,
    force: bool,
) -> Result<(), impl std::error::Error + use<>> {
    let boot = observe::read_boot_report(&paths.boot_report)?;
    let groups = pools(paths)?.into_iter().map(|(group, _)| group);
    // hive-builder's volumes count on a host without a disk for them too.
    let groups = Vec::from_iter(groups.chain(["drbdvg".into()]));
    hive_disks::wipe(
        &hive_disks::Layout::host(),
        device,
        &boot.disk,
        &groups,
        force,
    )
    .map_err(Error::Wipe)
}

/// The names of the host's volume groups and their thin pools.
pub(crate) fn pools(paths: &Paths) -> Result<Vec<(String, String)>> {
    let seed = observe::read_seed(&paths.seed)?;
    let groups = volume_groups(paths, seed.as_ref().map_or("", |seed| seed.short_name()))?;
    Ok(match (seed.and_then(|seed| seed.disks.mirrored), groups) {
        (None, _) => Vec::new(),
        (Some(disk), None) => vec![(disk.volume_group, disk.pool)],
        (Some(_), Some(groups)) => groups.into_iter().map(|g| (g.name, g.pool)).collect(),
    })
}

/// The host's `hive_mirrored_disk_devices`, if the site sets it.
fn volume_groups(paths: &Paths, host: &str) -> Result<Option<Vec<VolumeGroup>>> {
    let path = paths.etc(ETC_VOLUME_GROUPS);
    let read =
        || -> io::Result<BTreeMap<String, _>> { Ok(serde_json::from_slice(&fs::read(&path)?)?) };
    match read() {
        Ok(mut hosts) => Ok(hosts.remove(host)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::file("reading", &path)(error)),
    }
}

/// Serial numbers of disks that were beside the one for mirrored volumes; none are known at the first start.
fn spares(path: &Path) -> BTreeSet<String> {
    let text = fs::read(path).ok();
    text.and_then(|text| serde_json::from_slice(&text).ok())
        .unwrap_or_default()
}

/// Without it, the host works all the same.
fn remember(path: &Path, spares: &BTreeSet<String>) {
    let text = serde_json::to_vec(spares).unwrap_or_default();
    if let Err(error) = durable::store(path, &text) {
        info!("the host's other disks are not remembered: {error}");
    }
}

/// A host that is to have the disk is not ready before it has.
fn begun() -> DiskReport {
    DiskReport {
        version: NODE_VERSION,
        device: None,
        waiting_for: Some("the disk for mirrored volumes is being prepared".into()),
    }
}

fn publish(paths: &Paths, published: &mut Option<DiskReport>, report: &DiskReport) -> Result<()> {
    if published.as_ref() == Some(report) {
        return Ok(());
    }
    match (&report.device, &report.waiting_for) {
        (Some(device), _) => info!("mirrored volumes are on {device}"),
        (None, Some(cause)) => info!("{cause}"),
        (None, None) => {}
    }
    let text = serde_json::to_vec_pretty(report).map_err(io::Error::from)?;
    durable::replace(&paths.disk_report, &text)?;
    *published = Some(report.clone());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_without_such_a_disk_is_done_at_once_and_an_old_report_goes() {
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths::below(dir.path());
        fs::create_dir_all(paths.seed.parent().unwrap()).unwrap();
        let seed = r#"{"version":2,"site":"s","stage":"private","host":"h0.s"}"#;
        fs::write(&paths.seed, seed).unwrap();
        let mut published = None;
        publish(&paths, &mut published, &begun()).unwrap();
        assert!(paths.disk_report.exists());
        run(&paths).unwrap();
        assert!(!paths.disk_report.exists());
        run(&paths).unwrap();
    }

    #[test]
    fn without_a_boot_report_no_disk_is_touched_because_the_running_one_is_unknown() {
        let dir = tempfile::tempdir().unwrap();
        let paths = Paths::below(dir.path());
        fs::create_dir_all(paths.seed.parent().unwrap()).unwrap();
        let seed = r#"{"version":2,"site":"s","stage":"private","host":"h0.s",
            "disks":{"mirrored":{"volume_group":"drbdvg","pool":"drbdpool"}}}"#;
        fs::write(&paths.seed, seed).unwrap();
        let refused = run(&paths).unwrap_err();
        assert!(refused.contains("boot.json"), "{refused}");
    }
}
