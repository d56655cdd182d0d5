//! Reads the schedule, retention and budget of backups, and compares the volumes with that budget.

use std::iter::successors;

use hive_access::jobs::{Schedule, ScheduleError};
use hive_repository::backup::Retention;
use hive_repository::config::{Config, DEFAULT_KEEP_DAYS, Policy};
use hive_site::Stage;
use hive_site::service::model::{Services, VolumeKind};
use hive_site::yaml::spelling::nearest;
use jiff::Timestamp;

use super::config::{Desired, setting};
use super::endings::saves;
use super::{mapping, own_repository};
use crate::error::Result;
use crate::site::hive_variables::Variables;

pub const BUDGET: &str = "hive_backup_max_megabytes";
pub(crate) const SCHEDULE: &str = "hive_backup_schedule";
pub(super) const DIFFERENCE: &str = "backup policy";
const KEEP: &str = "hive_backup_keep";
const VOLUME_DAYS: &str = "hive_volume_backup_cleanup_days_before";
/// What the boot partition and the two slots take of the system disk.
const SYSTEM_GIB: u64 = 9;

pub(super) fn read(stage: &Stage, variables: &Variables<'_>, config: &Config) -> Result<Policy> {
    let mut policy = Policy::default();
    let all = variables
        .value("hive_backup_volumes")?
        .map(|value| value == "all");
    policy.all_volumes = all.filter(|all| *all != config.volumes.is_empty());
    policy.ignored = setting(variables, "hive_backup_ignore")?.unwrap_or_default();
    policy.max_megabytes = setting(variables, BUDGET)?;
    policy.volume_archives = setting(variables, "hive_backup_volume_archives")?.unwrap_or(false);
    if let Some(cron) = setting::<String>(variables, SCHEDULE)? {
        let zone = stage.settings.timezone.as_deref().unwrap_or("UTC");
        let invalid = |error: ScheduleError| {
            let form = r#"write minute, hour, day, month and weekday, such as "0 */6 * * *""#;
            match error {
                ScheduleError::Cron(_) => {
                    variables.invalid(SCHEDULE, &[], &format!("{error}; {form}"))
                }
                _ => variables.invalid("hive_timezone", &[], &error.to_string()),
            }
        };
        policy.schedule = Some(Schedule::new(&cron, zone, 0).map_err(invalid)?);
    }
    policy.retention = mapping::read(variables, KEEP, |value| Ok(serde_json::from_value(value)?))?;
    if policy.retention == Some(Retention::default()) {
        let cause = "it keeps nothing; set `last`, `hourly`, `daily`, `weekly` or `monthly`";
        return Err(variables.invalid(KEEP, &[], cause));
    }
    if policy.retention.is_some() && variables.value(VOLUME_DAYS)?.is_some() {
        let cause = format!("it replaces `{VOLUME_DAYS}`; remove one of them");
        return Err(variables.invalid(KEEP, &[], &cause));
    }
    policy.exact_days =
        config.volume_keep_days == DEFAULT_KEEP_DAYS && variables.value(VOLUME_DAYS)?.is_some();
    Ok(policy)
}

/// Refuses a name in `hive_backup_volumes` that resembles a mirrored volume without a backup. Any other unknown name may
/// be that of a volume in another stage.
pub(super) fn refuse_misspelled_volume(
    variables: &Variables<'_>,
    config: &Config,
    policy: &Policy,
    services: &Services,
) -> Result<()> {
    let unsaved = services.volumes.iter().filter(|(name, volume)| {
        matches!(volume.kind, VolumeKind::Drbd { .. })
            && !saves(config, policy, name)
            && !policy.ignored.contains(*name)
    });
    let listed = config.volumes.iter();
    for name in listed.filter(|name| !services.volumes.contains_key(*name)) {
        if let Some(meant) = nearest(name, unsaved.clone().map(|(name, _)| name.as_str())) {
            let cause = format!(
                "`{name}` is not a volume, and `{meant}` would have no backup; correct the name, or list `{meant}` in `hive_backup_ignore`"
            );
            return Err(variables.invalid("hive_backup_volumes", &[name], &cause));
        }
    }
    Ok(())
}

/// The message and the next step if the schedule runs in every minute of only some hours or days.
pub(crate) fn schedule_warning(policy: &Policy) -> Option<(String, String)> {
    let schedule = policy.schedule.as_ref()?.to_string();
    let fields = Vec::from_iter(schedule.split(' ').take(5));
    let (minute, others) = fields.split_first()?;
    let is_any = |field: &&str| matches!(*field, "*" | "*/1");
    (is_any(minute) && !others.iter().all(is_any)).then(|| {
        let hour = if is_any(&others[0]) { "1" } else { others[0] };
        (
            format!("`{SCHEDULE}` starts a backup in every minute of the hours that it selects"),
            format!(
                "name a minute, as in \"0 {hour} {}\"",
                others[1..].join(" ")
            ),
        )
    })
}

/// The next runs and the retention, for a plan.
fn describe(policy: &Policy, now: Timestamp) -> Vec<String> {
    let runs = policy.schedule.iter().map(|schedule| {
        let times = successors(schedule.next_after(now), |time| schedule.next_after(*time));
        let times = times.take(3).map(|time| time.strftime("%F %R").to_string());
        let times = Vec::from_iter(times).join(", ");
        format!("schedule {schedule}; the next runs are at {times} UTC")
    });
    let kept = policy.retention.iter().map(|retention| {
        let counts = serde_json::to_value(retention).unwrap_or_default();
        let counts =
            ["last", "hourly", "daily", "weekly", "monthly"].map(|key| (key, &counts[key]));
        let counts = counts.iter().filter(|(_, count)| **count != 0);
        let counts = Vec::from_iter(counts.map(|(key, count)| format!("{key} {count}")));
        format!("keep {}", counts.join(", "))
    });
    runs.chain(kept).collect()
}

/// [`differences`](super::config::differences), with what a changed policy will do.
pub(crate) fn detailed(differences: Vec<&str>, desired: &Desired) -> Vec<String> {
    let details = match differences.contains(&DIFFERENCE) {
        true => describe(&desired.policy, Timestamp::now()),
        false => Vec::new(),
    };
    (differences.into_iter().map(str::to_owned).chain(details)).collect()
}

/// The message and the next step if the volumes will outgrow the backup space before they are full.
pub fn space_warning(
    stage: &Stage,
    desired: &Desired,
    services: &Services,
) -> Option<(String, &'static str)> {
    let Desired { config, policy, .. } = desired;
    let archives = policy.volume_archives || stage.image.suite == "bookworm";
    if config.restic.is_some() && !archives {
        return None;
    }
    let disk = own_repository(stage)?
        .disk_gb
        .filter(|gib| *gib > SYSTEM_GIB);
    let (budget, source) = match policy.max_megabytes {
        Some(megabytes) => (u64::from(megabytes.get()), format!("`{BUDGET}`")),
        None => (
            (disk? - SYSTEM_GIB) * 1024 / 2,
            format!("half of /var on a disk of {} GiB", disk?),
        ),
    };
    let is_saved = |name: &String| saves(config, policy, name);
    let sizes = services
        .volumes
        .iter()
        .filter_map(|(name, volume)| match volume.kind {
            VolumeKind::Drbd { size, .. } if is_saved(name) => Some(size >> 20),
            _ => None,
        });
    // A new archive is written beside the previous one.
    let needed = sizes.clone().sum::<u64>() + sizes.max().filter(|_| archives).unwrap_or(0);
    let message = format!(
        "the backups of the mirrored volumes need up to {needed} MiB once these are full, but may use {budget} MiB ({source})"
    );
    let help = match archives {
        true => {
            "raise `hive_backup_max_megabytes` if the repository host has the space, or back up less"
        }
        false => {
            "set `hive_backup_restic`, which takes volumes of any size, or raise `hive_backup_max_megabytes` if the repository host has the space"
        }
    };
    (needed > budget).then_some((message, help))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_shows_the_next_runs_and_the_retention() {
        let mut policy = Policy::default();
        policy.schedule = Some(Schedule::new("0 */6 * * *", "Asia/Tokyo", 0).unwrap());
        policy.retention = serde_json::from_str(r#"{"weekly": 4, "last": 28}"#).unwrap();
        assert_eq!(
            describe(&policy, "2027-01-04T10:00Z".parse().unwrap()),
            [
                "schedule 0 */6 * * * Asia/Tokyo; the next runs are at 2027-01-04 15:00, 2027-01-04 21:00, 2027-01-05 03:00 UTC",
                "keep last 28, weekly 4"
            ]
        );
    }
}
