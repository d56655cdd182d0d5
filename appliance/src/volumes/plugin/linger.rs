//! Keeps a volume mounted between the creation and the start of a container.
//!
//! Docker mounts a volume briefly when it creates a container, to copy the image's files into it if it is
//! empty. Releasing it then would repeat the promotion and the file system check seconds later.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::info;

use super::Driver;
use super::backend::Hands;
use crate::volumes::locks::locked;

/// The user that holds the volume meanwhile. It counts as an unfinished mount, so a restart of hived drops it.
const USER: &str = "linger";
/// A first mount that ends within this time is taken for the creation of a container.
const BRIEF: Duration = Duration::from_secs(2);

/// When, and for which dockerd, each volume was mounted, if that was its only mount since it was idle.
pub(super) type FirstMounts = Mutex<BTreeMap<String, (Instant, String)>>;

impl<H: Hands> Driver<H> {
    /// Records a successful mount, which takes over a lingering volume.
    pub(super) fn note_mount(&self, name: &str, daemon: &str, was_idle: bool) {
        let mut mounts = locked(&self.first_mounts);
        if was_idle {
            mounts.insert(name.to_owned(), (Instant::now(), daemon.to_owned()));
        } else {
            mounts.remove(name);
            self.stop_lingering(name);
        }
    }

    /// Called before an unmount. Holds the volume if a container is probably about to start.
    pub(super) fn linger(self: &Arc<Self>, name: &str) -> Result<(), String> {
        let first = locked(&self.first_mounts).remove(name);
        let brief = first.filter(|(mounted, _)| mounted.elapsed() < BRIEF.min(self.times.linger));
        let Some((_, daemon)) = brief else {
            return Ok(());
        };
        self.count(name, |users| users.mounts(USER, &daemon))?;
        let (driver, name) = (Arc::clone(self), name.to_owned());
        tokio::spawn(async move {
            sleep(driver.times.linger).await;
            driver.stop_lingering(&name);
            driver.release_in_background(&name);
        });
        Ok(())
    }

    fn stop_lingering(&self, name: &str) {
        if let Err(error) = self.count(name, |users| users.gives_up(USER)) {
            info!("volume {name}: {error}");
        }
    }
}
