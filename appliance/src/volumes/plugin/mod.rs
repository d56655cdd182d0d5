//! Docker's volume driver `drbd`.
//!
//! [`protocol`] serves Docker, [`mounting`] mounts and unmounts, [`sweep`] releases volumes that Docker never unmounts,
//! and [`backend`] is the interface to the host. A volume's lock is held only during a step, because reconciliation holds
//! it while it queries Docker, which in turn queries this driver.
//!
//! Containers can outlive dockerd, after a crash or with `live-restore`. They count as users until that
//! [process](process) has exited *and* [no mount namespace](containers_have) has the volume.

mod backend;
mod early;
mod linger;
mod mounting;
mod process;
mod protocol;
mod restore;
mod sweep;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hive_volumes::driver::users::Users;

pub use super::storage::containers::have as containers_have;
pub use backend::Hands;
pub use protocol::serve;

/// The driver's timeouts and intervals.
#[derive(Debug, Clone, Copy)]
struct Times {
    /// How long a mount waits for the volume. A step that has started may take longer.
    acquire: Duration,
    /// The deadline for the response to a mount. Docker gives up after two minutes, and the task then shows no cause.
    mount: Duration,
    /// How long a release is retried before Docker gets an error.
    release: Duration,
    /// The deadline for the response to an unmount. Docker gives up after one minute.
    unmount: Duration,
    /// How long a mount that finished too late is kept for the next attempt, which Swarm makes after 5 s by default.
    keep: Duration,
    /// How long a volume waits for a container that is created or scheduled. Swarm's default restart delay is 5 s.
    linger: Duration,
    /// Between background attempts, and between sweeps.
    later: Duration,
    /// Between checks for containers whose exit Docker did not report.
    missed: Duration,
}

const TIMES: Times = Times {
    acquire: Duration::from_secs(60),
    mount: Duration::from_secs(110),
    release: Duration::from_secs(40),
    unmount: Duration::from_secs(50),
    keep: Duration::from_secs(20),
    linger: Duration::from_secs(15),
    later: Duration::from_secs(5),
    missed: Duration::from_secs(60),
};

/// The driver.
struct Driver<H> {
    host: Arc<H>,
    times: Times,
    /// The volumes that are checked but not yet mounted. An entry lasts only while the volume has users, and so stays
    /// primary here.
    checked: Mutex<BTreeSet<String>>,
    first_mounts: linger::FirstMounts,
}

impl<H: Hands> Driver<H> {
    fn new(host: Arc<H>, times: Times) -> Arc<Self> {
        Arc::new(Self {
            host,
            times,
            checked: Mutex::default(),
            first_mounts: Mutex::default(),
        })
    }

    /// Edits a volume's list of users, under a mutex.
    fn count<T>(&self, name: &str, change: impl FnOnce(&mut Users) -> T) -> Result<T, String> {
        let mut checked = self.checked.lock().unwrap_or_else(|e| e.into_inner());
        let mut users = self.host.users(name)?;
        let before = users.clone();
        let result = change(&mut users);
        if users != before {
            self.host.set_users(name, &users)?;
        }
        if users.count() == 0 {
            checked.remove(name);
        }
        Ok(result)
    }

    fn is_checked(&self, name: &str) -> bool {
        let checked = self.checked.lock().unwrap_or_else(|e| e.into_inner());
        checked.contains(name)
    }

    fn set_checked(&self, name: &str, is: bool) -> Result<(), String> {
        let mut checked = self.checked.lock().unwrap_or_else(|e| e.into_inner());
        match is && self.host.users(name)?.count() > 0 {
            true => checked.insert(name.to_owned()),
            false => checked.remove(name),
        };
        Ok(())
    }
}
