//! Releases volumes that Docker never unmounts: after dockerd has died, after a missed request, or after a restart of
//! `hived` in the middle of a release.

use std::collections::BTreeMap;
use std::sync::Arc;

use hive_volumes::Record;
use hive_volumes::driver::users::Users;
use tokio::time::{Instant, sleep};
use tracing::info;

use super::Driver;
use super::backend::Hands;
use super::process;

/// Consecutive checks without a container after which a volume is unused. Docker mounts shortly before it starts a
/// container, and while it copies files from a stopped one.
const IDLE_CHECKS: u32 = 5;

/// A volume that counts as used, and that no container has.
struct Missed {
    users: Users,
    checks: u32,
    next: Instant,
}

impl<H: Hands> Driver<H> {
    /// Drops the mounts that were in progress when `hived` last exited. It must run before Docker can connect.
    pub fn forget_unfinished(&self) {
        for record in self.host.known() {
            let name = record.identity.name.as_str();
            if let Err(why) = self.count(name, |users| users.forget_unfinished()) {
                info!("volume {name}: {why}");
            }
        }
    }

    /// Runs until the process exits.
    pub async fn sweep(self: Arc<Self>) {
        for record in self.host.known() {
            // Finishes an interrupted release.
            self.release_in_background(record.identity.name.as_str());
        }
        let (mut logged, mut missed) = (BTreeMap::new(), BTreeMap::new());
        loop {
            let mut faults = BTreeMap::new();
            for record in self.host.known() {
                let name = record.identity.name.as_str();
                let forgotten = match self.forget_ended(&record).await {
                    Ok(false) => self.forget_missed(&record, &mut missed).await,
                    forgotten => forgotten,
                };
                match forgotten {
                    Ok(false) => {}
                    Ok(true) => self.release_in_background(name),
                    Err(why) => {
                        if logged.get(name) != Some(&why) {
                            info!("volume {name}: {why}");
                        }
                        faults.insert(name.to_owned(), why);
                    }
                }
            }
            logged = faults;
            sleep(self.times.later).await;
        }
    }

    /// Drops users whose containers are long gone although dockerd is running. Docker repeats an unmount only for a few
    /// seconds. Returns whether it dropped any.
    async fn forget_missed(
        &self,
        record: &Record,
        missed: &mut BTreeMap<String, Missed>,
    ) -> Result<bool, String> {
        let name = record.identity.name.as_str();
        let (users, now) = (self.host.users(name)?, Instant::now());
        let before = missed.remove(name).filter(|before| before.users == users);
        let (checks, due) = before.map_or((0, now), |before| (before.checks, before.next));
        if !users.are_at_rest() {
            return Ok(false);
        }
        let (checks, next) = if now < due {
            (checks, due)
        } else {
            let has = self.host.in_containers(record).await?;
            (if has { 0 } else { checks + 1 }, now + self.times.missed)
        };
        if checks < IDLE_CHECKS {
            let found = Missed {
                users,
                checks,
                next,
            };
            missed.insert(name.to_owned(), found);
            return Ok(false);
        }
        self.count(name, |now| {
            let same = *now == users;
            if same {
                *now = Users::none();
            }
            same
        })
    }

    /// Drops the users of dockerd processes that have exited, and returns whether there were any. While a container
    /// still has the volume all are kept, since the kernel does not show which one it is.
    pub async fn forget_ended(&self, record: &Record) -> Result<bool, String> {
        let name = record.identity.name.as_str();
        let users = self.host.users(name)?;
        // Checked before the containers, since a running dockerd may be about to start one.
        let ended: Vec<&str> = users.runs().filter(|run| process::has_ended(run)).collect();
        if ended.is_empty() || self.host.in_containers(record).await? {
            return Ok(false);
        }
        self.count(name, |users| ended.iter().for_each(|run| users.forget(run)))?;
        Ok(true)
    }
}
