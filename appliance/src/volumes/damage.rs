//! File system damage: recognized by error code where it occurs, and remembered for the host's report.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use hive_inventory::volumes::Cause;
use hive_system::Failure;
use rustix::io::Errno;

use super::host::locked;

/// A repair may happen on another host, so a result expires. The swarm's retries renew it while the damage lasts.
const LIFETIME: Duration = Duration::from_secs(120);

/// The volumes whose last check or mount on this host found damage.
#[derive(Debug, Default)]
pub(super) struct Damage(Mutex<BTreeMap<String, (Instant, String)>>);

impl Damage {
    /// Records the result of a check or mount, and passes it on.
    pub fn record(&self, volume: &str, result: Result<(), String>) -> Result<(), String> {
        let mut volumes = locked(&self.0);
        match &result {
            Err(message) if Cause::of(message).is_some() => {
                volumes.insert(volume.to_owned(), (Instant::now(), message.clone()))
            }
            _ => volumes.remove(volume),
        };
        result
    }

    pub fn of(&self, volume: &str) -> Option<String> {
        let (at, message) = locked(&self.0).get(volume).cloned()?;
        (at.elapsed() < LIFETIME).then_some(message)
    }
}

/// Classifies a failed mount. Volumes are mounted without options, so `EINVAL` means an invalid superblock (mount(2)).
pub(super) fn of_mount(errno: Errno, message: String) -> String {
    match errno {
        Errno::UCLEAN | Errno::BADMSG | Errno::INVAL => Cause::FileSystemDamaged.message(&message),
        _ => message,
    }
}

/// Classifies a failed check. Status 4 means uncorrected errors, and 8 includes a bad superblock (e2fsck(8)).
pub(super) fn of_check(failure: &Failure, message: String) -> String {
    let Failure::Failed { status, stderr, .. } = failure else {
        return message;
    };
    match status.code().is_some_and(|code| code & 4 != 0) || stderr.contains("Bad magic number") {
        true => Cause::FileSystemDamaged.message(&message),
        false => message,
    }
}

#[cfg(test)]
mod tests {
    use hive_system::Program;

    use super::*;

    #[test]
    fn only_damage_is_reported_and_success_clears_it() {
        let damage = Damage::default();
        let is_reported = |result: Result<(), String>| {
            assert_eq!(damage.record("db", result.clone()), result);
            damage.of("db").is_some()
        };
        let check = |script| {
            Err(of_check(
                &Program::new("sh")
                    .args(["-c", script])
                    .output()
                    .unwrap_err(),
                "e2fsck".into(),
            ))
        };
        assert!(is_reported(Err(of_mount(Errno::UCLEAN, "mount".into()))));
        assert!(!is_reported(Ok(())));
        assert!(!is_reported(Err(of_mount(Errno::BUSY, "mount".into()))));
        assert!(is_reported(check("exit 4")) && !is_reported(check("exit 8")));
    }
}
