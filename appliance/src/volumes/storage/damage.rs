//! File system damage: recognized by error code where it occurs, and remembered for the host's report.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use hive_system::Failure;
use rustix::io::Errno;

use super::error::{Error, Result};
use crate::volumes::locks::locked;

/// A repair may happen on another host, so a result expires. The swarm's retries renew it while the damage lasts.
const LIFETIME: Duration = Duration::from_secs(120);

/// The volumes whose last check or mount on this host found damage.
#[derive(Debug, Default)]
pub(super) struct Damage(Mutex<BTreeMap<String, (Instant, Error)>>);

impl Damage {
    /// Records the result of a check or mount, and passes it on.
    pub fn record(&self, volume: &str, result: Result<()>) -> Result<()> {
        let mut volumes = locked(&self.0);
        match &result {
            Err(error @ Error::Damaged(_)) => {
                volumes.insert(volume.to_owned(), (Instant::now(), error.clone()))
            }
            _ => volumes.remove(volume),
        };
        result
    }

    pub fn of(&self, volume: &str) -> Option<Error> {
        let (at, error) = locked(&self.0).get(volume).cloned()?;
        (at.elapsed() < LIFETIME).then_some(error)
    }
}

/// Classifies a failed mount. The mount options are fixed, so `EINVAL` means an invalid superblock (mount(2)).
pub(super) fn of_mount(errno: Errno, error: Error) -> Error {
    match errno {
        Errno::UCLEAN | Errno::BADMSG | Errno::INVAL => Error::Damaged(Box::new(error)),
        _ => error,
    }
}

/// Classifies a failed check. Status 4 means uncorrected errors, and 8 includes a bad superblock (e2fsck(8)).
pub(super) fn of_check(failure: &Failure, device: &str) -> Error {
    let error = Error::Check {
        device: device.to_owned(),
        cause: failure.to_string(),
    };
    let Failure::Failed { status, stderr, .. } = failure else {
        return error;
    };
    match status.code().is_some_and(|code| code & 4 != 0) || stderr.contains("Bad magic number") {
        true => Error::Damaged(Box::new(error)),
        false => error,
    }
}

#[cfg(test)]
mod tests {
    use hive_inventory::volumes::Cause;
    use hive_system::Program;

    use super::*;

    #[test]
    fn only_damage_is_reported_and_success_clears_it() {
        let damage = Damage::default();
        let is_reported = |result: Result<()>| {
            assert_eq!(damage.record("db", result.clone()), result);
            (damage.of("db")).is_some_and(|error| Cause::of(&error.to_string()).is_some())
        };
        let check = |script| {
            let failure = Program::new("sh").args(["-c", script]).output();
            Err(of_check(&failure.unwrap_err(), "/dev/drbd1"))
        };
        let mount = |errno| Err(of_mount(errno, Error::Busy("/mnt".into())));
        assert!(is_reported(mount(Errno::UCLEAN)));
        assert!(!is_reported(Ok(())));
        assert!(!is_reported(mount(Errno::BUSY)));
        assert!(is_reported(check("exit 4")) && !is_reported(check("exit 8")));
    }
}
