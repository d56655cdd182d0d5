//! Mounts a volume for its first container, and releases it after its last.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use hive_volumes::Record;
use hive_volumes::driver::{Next, Step};
use tokio::time::{Instant, sleep, timeout_at};
use tracing::info;

use super::backend::Hands;
use super::{Driver, early};

/// Between attempts that wait for another host.
const PAUSE: Duration = Duration::from_millis(500);
/// The first pause of a mount, which doubles up to [`PAUSE`]. DRBD may be about to drop its peer.
const FIRST_PAUSE: Duration = Duration::from_millis(60);

impl<H: Hands> Driver<H> {
    /// Mounts a volume for Docker's mount `id`. `daemon` identifies the dockerd process. The error appears in
    /// `docker service ps`.
    pub async fn mount(
        self: &Arc<Self>,
        name: &str,
        id: &str,
        daemon: &str,
    ) -> Result<PathBuf, String> {
        // Counted first, so that reconciliation does not demote the volume meanwhile.
        let was_idle = self.count(name, |users| {
            users.gives_up(early::USER);
            let was_idle = users.count() == 0;
            users.mounts(id, daemon);
            was_idle
        })?;
        let mut result = self.acquire(name, id).await;
        self.count(name, |users| match &result {
            Ok(_) if users.is_mounted(id) => {}
            Ok(_) => result = Err(not_awaited(name)),
            // Docker sends no unmount after a failed mount.
            Err(_) => users.gives_up(id),
        })?;
        if result.is_err() {
            self.release_in_background(name);
        } else {
            self.note_mount(name, daemon, was_idle);
        }
        self.host.look_again(name);
        result
    }

    pub(super) async fn acquire(&self, name: &str, id: &str) -> Result<PathBuf, String> {
        let (host, mut pause) = (&self.host, FIRST_PAUSE);
        let limit = self.times.acquire;
        let until = Instant::now() + limit;
        loop {
            let why = {
                let held = self.lock(name, limit, until).await?;
                if !host.users(name)?.is_mounting(id) {
                    return Err(not_awaited(name));
                }
                match host.record(name).await {
                    Ok(Some(record)) => {
                        match host.to_mount(&record, self.is_checked(name)).await {
                            Ok(Next::Done) => return Ok(host.folder(&record)),
                            Ok(Next::Refuse(why)) => return Err(why),
                            Ok(Next::Wait(why)) => why,
                            Ok(Next::Do(step)) => match self.step(&held, &record, step).await {
                                Ok(()) => continue,
                                // Retrying does not repair a file system.
                                Err(why) if step == Step::Check => return Err(why),
                                Err(why) => why,
                            },
                            Err(why) => why,
                        }
                    }
                    Ok(None) => return Err(unknown(name)),
                    Err(why) => why,
                }
            };
            if Instant::now() >= until {
                return Err(format!("{why} (waited {} s for it)", limit.as_secs()));
            }
            sleep(pause).await;
            pause = PAUSE.min(2 * pause);
        }
    }

    /// Executes a step of a mount. A check may outlast Docker's timeout, so its result is kept for the next attempt.
    async fn step(&self, held: &H::Held, record: &Record, step: Step) -> Result<(), String> {
        let name = record.identity.name.as_str();
        if step == Step::Promote {
            // Another host may have written since.
            self.set_checked(name, false)?;
        }
        self.host.carry_out(held, record, step).await?;
        self.set_checked(name, step == Step::Check)
    }

    /// Waits for the volume's lock until `until`, which is `limit` after the start of the request.
    async fn lock(&self, name: &str, limit: Duration, until: Instant) -> Result<H::Held, String> {
        let held = timeout_at(until, self.host.lock(name)).await;
        held.map_err(|_| {
            let doing = self.doing(name);
            format!(
                "volume {name}: {doing} (waited {} s for it); this continues in the background, \
                 so try again later or see `journalctl -u hived` on {}",
                limit.as_secs(),
                self.host.me()
            )
        })
    }

    /// What the lock's holder is doing.
    pub fn doing(&self, name: &str) -> String {
        let me = self.host.me();
        match self.host.doing(name) {
            Some(doing) => format!("{me} has been {doing}"),
            None => format!("{me} is checking it"),
        }
    }

    /// Ends Docker's mount `id`. This uses the cached record, so it works without Raft. After an error the release
    /// continues in the background.
    pub async fn unmount(self: &Arc<Self>, name: &str, id: &str) -> Result<(), String> {
        self.linger(name)?;
        self.count(name, |users| users.unmounts(id))?;
        if let Some(record) = self.named(name)
            && let Err(why) = self.forget_ended(&record).await
        {
            info!("volume {name}: {why}");
        }
        self.release(name).await
    }

    /// Releases an unused volume in the background.
    pub fn release_in_background(self: &Arc<Self>, name: &str) {
        let (driver, name) = (Arc::clone(self), name.to_owned());
        tokio::spawn(async move {
            if let Err(why) = driver.release(&name).await {
                info!("volume {name}: {why}");
            }
        });
    }

    /// Releases an unused volume, and keeps retrying in the background if that fails.
    async fn release(self: &Arc<Self>, name: &str) -> Result<(), String> {
        let result = self.try_release(name, self.times.release).await;
        if result.is_err() {
            let (driver, name) = (Arc::clone(self), name.to_owned());
            tokio::spawn(async move {
                loop {
                    sleep(driver.times.later).await;
                    // This also succeeds if the volume has users again.
                    if driver.try_release(&name, Duration::ZERO).await.is_ok() {
                        return;
                    }
                }
            });
        }
        result
    }

    /// Unmounts and demotes unless there are users.
    async fn try_release(&self, name: &str, limit: Duration) -> Result<(), String> {
        let host = &self.host;
        let until = Instant::now() + limit;
        loop {
            // A mount in progress may hold the lock for long.
            if host.users(name)?.count() > 0 {
                return Ok(());
            }
            let why = {
                let held = self.lock(name, limit, until).await?;
                // A volume without a record has nothing left to release.
                let Some(record) = self.named(name) else {
                    return Ok(());
                };
                match host.to_unmount(&record).await {
                    Ok(Next::Do(step)) => match host.carry_out(&held, &record, step).await {
                        Ok(()) => continue,
                        Err(why) => why,
                    },
                    Ok(Next::Done) => break,
                    Ok(Next::Wait(why) | Next::Refuse(why)) | Err(why) => why,
                }
            };
            if Instant::now() >= until {
                return Err(why);
            }
            sleep(PAUSE).await;
        }
        host.look_again(name);
        Ok(())
    }

    /// The record of a volume as it was read last.
    pub fn named(&self, name: &str) -> Option<Record> {
        self.host.cached_record(name)
    }
}

fn not_awaited(name: &str) -> String {
    format!("docker did not wait for volume {name}")
}

/// The error for a volume without a record.
pub fn unknown(name: &str) -> String {
    format!("the swarm has no mirrored volume {name}; `hive apply` creates it")
}
