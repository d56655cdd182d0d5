//! Shows systemd and `hived` that the guard is working.

use std::path::PathBuf;
use std::time::Duration;

use hive_system::heartbeat;

use crate::notify;
use crate::paths::Paths;

const UNIT: &str = "systemd/system/hive-guard.service";
/// systemd has restarted a hung guard by then.
const MAX_AGE: Duration = Duration::from_secs(60);
/// The uptime in seconds by which the guard has started on any machine.
const START_TIMEOUT: f64 = 300.0;

fn file(paths: &Paths) -> PathBuf {
    paths.status.with_file_name("guard")
}

/// Called after each complete check.
pub(super) fn confirm(paths: &Paths) {
    // Either failure has its effect: a restart, or the notice.
    let _ = notify::alive();
    let _ = heartbeat::beat(&file(paths));
}

/// The notice for the node status if the guard is stopped or keeps failing.
pub(crate) fn notice(paths: &Paths, uptime: f64) -> Option<&'static str> {
    let is_down = match heartbeat::age(&file(paths)) {
        Some(age) => age > MAX_AGE,
        None => uptime > START_TIMEOUT && paths.etc(UNIT).exists(),
    };
    is_down.then_some(
        "hive-guard.service is not working, so one container can starve the others; \
         see `journalctl -u hive-guard`, and run `systemctl restart hive-guard`",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durable;

    #[test]
    fn a_guard_that_never_started_is_reported_until_it_works() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        durable::replace(&paths.etc(UNIT), b"").unwrap();
        durable::replace(&paths.status, b"").unwrap();
        assert_eq!(notice(&paths, 10.0), None);
        assert!(notice(&paths, 400.0).is_some());
        confirm(&paths);
        assert_eq!(notice(&paths, 400.0), None);
    }
}
