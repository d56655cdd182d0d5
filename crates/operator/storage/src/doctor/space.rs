//! Full pools and volumes.

use hive_inventory::volumes::{PoolReport, VolumesReport};
use hive_volumes::Record;
use hive_volumes::storage::Kind;

use super::Case;
use super::findings::{Finding, Situation, Step};
use crate::status::{NEARLY_FULL, percent, share};
use crate::{Observation, snapshots};

/// The thin pools of a host whose data or metadata is nearly full. Its report has only the seed's pool.
pub(super) fn pools(host: &str, report: &VolumesReport, observation: &Observation) -> Vec<Finding> {
    let mut pools = Vec::from_iter(report.pool.clone());
    for record in observation
        .records
        .iter()
        .flat_map(|all| all.volumes.values())
    {
        let identity = &record.identity;
        let is_known = |pool: &PoolReport| holds(pool, record);
        let found = (observation.group(record, host)).and_then(|group| group.get(&identity.pool));
        if let Some(found) = found.filter(|_| !pools.iter().any(is_known)) {
            pools.push(PoolReport {
                group: identity.group.clone(),
                pool: identity.pool.clone(),
                bytes: found.bytes,
                used: found.used.unwrap_or(0),
                notes_used: found.metadata_used.unwrap_or(0),
            });
        }
    }
    let finding = |pool| full_pool(host, report, pool, observation);
    pools.iter().filter_map(finding).collect()
}

fn holds(pool: &PoolReport, record: &Record) -> bool {
    pool.group == record.identity.group && pool.pool == record.identity.pool
}

fn full_pool(
    host: &str,
    report: &VolumesReport,
    pool: &PoolReport,
    observation: &Observation,
) -> Option<Finding> {
    let reports = &observation.reports;
    let is_in_pool = |name: &str| observation.record(name).ok().is_none_or(|r| holds(pool, r));
    let (data, metadata) = (u64::from(pool.used), u64::from(pool.notes_used));
    if data < NEARLY_FULL && metadata < NEARLY_FULL {
        return None;
    }
    let path = format!("{}/{}", pool.group, pool.pool);
    let what = format!(
        "thin pool {path} is nearly full (data {}, metadata {}); writes to all its volumes fail \
         when either reaches 100%",
        percent(data),
        percent(metadata)
    );
    let mut steps = vec![Step::on(host, &["lvs", "-a", &pool.group])];
    if data >= NEARLY_FULL {
        // DRBD passes discards on to every replica, so trim each volume where it is mounted.
        for (name, _) in report
            .volumes
            .iter()
            .filter(|(name, volume)| volume.part == "copy" && is_in_pool(name))
        {
            let is_mounted = |report: &VolumesReport| {
                report
                    .volumes
                    .get(name)
                    .is_some_and(|volume| volume.mounted.is_some())
            };
            if let Some((user, _)) = reports
                .iter()
                .find(|(_, report)| report.as_ref().is_ok_and(is_mounted))
            {
                steps.push(Step::on(
                    user,
                    &[
                        "fstrim",
                        "--verbose",
                        &format!("/var/lib/hive/volumes/{name}"),
                    ],
                ));
            }
        }
    }
    if metadata >= NEARLY_FULL {
        // The other half is for LVM's spare, which grows with the metadata.
        steps.push(Step::on(
            host,
            &[
                "lvextend",
                "--extents",
                // lvextend reads +50%FREE as 50 extents here. The quotes leave the expansion to the host's shell.
                &format!("'+$(($(sudo lvs --noheadings -o vg_free_count {path}) / 2))'"),
                &format!("{path}_tmeta"),
            ],
        ));
    }
    let mut snapshots = snapshots::list(observation, None);
    snapshots.retain(|entry| {
        entry.host == host && entry.kind == Kind::Manual && is_in_pool(&entry.volume)
    });
    steps.extend(snapshots.iter().map(|entry| {
        let name = entry.name.to_string();
        Step::here(&[
            "hive",
            "volumes",
            "snapshot",
            "delete",
            &entry.volume,
            &name,
            "--on",
            host,
        ])
    }));
    let mut finding = Finding::of(Situation::PoolFull, "", &[host], what).steps(steps);
    finding.volume = None;
    Some(finding.advice(
        "enlarge the host's disk for mirrored volumes, and the pool grows within a minute; or remove \
         unused volumes with `hive build-volumes -D -l NAME`",
    ))
}

/// A volume that is nearly full.
pub(super) fn volume(case: &Case<'_>) -> Option<Finding> {
    let mut mounted = case.reports.iter();
    let (host, fs) = mounted.find_map(|(host, volume)| Some((*host, volume.mounted.as_ref()?)))?;
    let part = share(fs.used, fs.bytes);
    if part < NEARLY_FULL {
        return None;
    }
    let what = format!("it is {} full on {host}", percent(part));
    Some(
        Finding::of(Situation::VolumeNearlyFull, case.name, &[host], what)
            .steps(vec![Step::here(&[
                "hive",
                "build-volumes",
                "-l",
                case.name,
            ])])
            .advice("raise its `size` in the inventory; it grows while it is in use"),
    )
}

#[cfg(test)]
mod tests {
    use super::super::examine;
    use super::*;
    use crate::status::tests::pair;

    #[test]
    fn a_pool_that_is_nearly_full_is_told_with_what_frees_it() {
        let mut reports = pair();
        let first = reports.get_mut("h0").unwrap().as_mut().unwrap();
        first.pool.as_mut().unwrap().used = 9500;
        first.pool.as_mut().unwrap().notes_used = 9100;
        let found = examine(&reports, None);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].situation, Situation::PoolFull);
        assert!(!found[0].safe && found[0].volume.is_none());
        assert!(found[0].what.contains("data 95.0 %, metadata 91.0 %"));
        let commands: Vec<String> = found[0].steps.iter().map(Step::command).collect();
        assert_eq!(commands[0], "hive ssh -t h0 -- sudo lvs -a drbdvg");
        assert!(commands[1].contains("fstrim"));
        assert!(commands[2].ends_with("lvextend --extents '+$(($(sudo lvs --noheadings -o vg_free_count drbdvg/drbdpool) / 2))' drbdvg/drbdpool_tmeta"));
    }

    #[test]
    fn a_volume_that_is_nearly_full_grows() {
        let mut reports = pair();
        let first = reports.get_mut("h0").unwrap().as_mut().unwrap();
        let volume = first.volumes.get_mut("data").unwrap();
        volume.mounted.as_mut().unwrap().used = 950 << 20;
        let found = examine(&reports, None);
        assert_eq!(found[0].situation, Situation::VolumeNearlyFull);
        assert_eq!(found[0].steps[0].command(), "hive build-volumes -l data");
    }

    #[test]
    fn a_volume_is_trimmed_on_the_host_that_mounts_it() {
        let mut reports = pair();
        let second = reports.get_mut("h1").unwrap().as_mut().unwrap();
        second.pool.as_mut().unwrap().used = 9500;
        assert_eq!(
            examine(&reports, None)[0].steps[1].command(),
            "hive ssh -t h0 -- sudo fstrim --verbose /var/lib/hive/volumes/data"
        );
    }
}
