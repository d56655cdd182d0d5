//! `hive_backup_schedule`. The agent then starts `hive-backup.service`, and `hive-backup.timer` is off.

use std::path::Path;

use hive_access::jobs::Schedule;
use hive_system::Program;
use jiff::{SignedDuration, Timestamp};

use crate::backup::job::Source;
use crate::backup::state;
use crate::config::Policy;
use crate::error::Result;
use crate::files;
use crate::host::{Host, below};

/// When the last run started. The timer has a condition that this file is absent.
const LAST_RUN: &str = "/var/lib/hive/repository/last-scheduled-run";
/// Each archive of the registry and of Zabbix is complete, so frequent ones would displace other backups.
const BUILT_IN_INTERVAL: SignedDuration = SignedDuration::from_hours(20);
const MIN_GRACE: SignedDuration = SignedDuration::from_hours(1);
const MAX_GRACE: SignedDuration = SignedDuration::from_hours(12);

fn systemctl(args: &[&str]) -> Result {
    Program::new("systemctl").args(args).output()?;
    Ok(())
}

fn record(root: &Path, time: Timestamp) -> Result {
    files::write(&below(root, LAST_RUN), 0o644, &serde_json::to_vec(&time)?)
}

/// Starts a run if one is due. Runs that were missed, or that fell into another backup or a restore, become one.
pub fn tick(host: &Host) -> Result {
    let (path, now) = (host.path(LAST_RUN), Timestamp::now());
    let last = files::read_json::<Timestamp>(&path).ok().flatten();
    match (Policy::load(&host.root)?.schedule, last) {
        (None, _) if !path.exists() => Ok(()),
        (None, _) => {
            files::remove(&path)?;
            // With the file, the next tick tries again.
            systemctl(&["start", "hive-backup.timer"])
                .or_else(|error| record(&host.root, now).and(Err(error)))
        }
        (Some(_), None) => {
            systemctl(&["stop", "hive-backup.timer"])?;
            record(&host.root, now)
        }
        // The clock was set back.
        (Some(_), Some(last)) if last > now => record(&host.root, now),
        (Some(schedule), Some(last)) => {
            let is_due = schedule.next_after(last).is_some_and(|next| next <= now);
            if is_due && !state::is_locked(&host.root) {
                // A full disk must not start a run at every tick.
                record(&host.root, now)?;
                systemctl(&["start", "hive-backup.service", "--no-block"])?;
            }
            Ok(())
        }
    }
}

/// How long after its last success scheduled runs leave a backup out.
pub(crate) fn pause(source: &Source) -> SignedDuration {
    match source {
        Source::Registry | Source::Zabbix => BUILT_IN_INTERVAL,
        Source::Service(_) | Source::Volume(_) => SignedDuration::ZERO,
    }
}

/// When the first run after `time` is overdue: halfway to the run after it, within limits.
pub(crate) fn deadline(schedule: &Schedule, time: Timestamp) -> Option<Timestamp> {
    let due = schedule.next_after(time)?;
    let interval = schedule.next_after(due)?.duration_since(due);
    due.checked_add((interval / 2).clamp(MIN_GRACE, MAX_GRACE))
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deadline_follows_the_schedule() {
        let time = |text: &str| format!("2027-01-{text}Z").parse::<Timestamp>().unwrap();
        // The first is a Friday.
        for (cron, expected) in [
            ("0 1 * * *", "02T13:00"),
            ("*/15 * * * *", "01T02:15"),
            ("0 */6 * * *", "01T09:00"),
            ("0 1 * * mon-fri", "04T13:00"),
            ("0 1 * * fri", "08T13:00"),
        ] {
            let schedule = Schedule::new(cron, "UTC", 0).unwrap();
            let deadline = deadline(&schedule, time("01T01:05"));
            assert_eq!(deadline, Some(time(expected)), "{cron}");
        }
    }
}
