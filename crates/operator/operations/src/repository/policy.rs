//! Reads the schedule, retention and budget of backups, and compares the volumes with that budget.

use hive_access::jobs::{Schedule, ScheduleError};
use hive_repository::backup::Retention;
use hive_repository::config::{Config, Policy};
use hive_site::Stage;
use hive_site::service::model::{Services, VolumeKind};

use super::config::{Desired, setting};
use super::{mapping, own_repository};
use crate::error::Result;
use crate::site::hive_variables::Variables;

pub const BUDGET: &str = "hive_backup_max_megabytes";
const SCHEDULE: &str = "hive_backup_schedule";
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
    Ok(policy)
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
    let is_saved = |name: &String| match policy.all_volumes.unwrap_or(config.volumes.is_empty()) {
        true => !policy.ignored.contains(name),
        false => config.volumes.contains(name),
    };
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
