//! Mounts a volume before Docker asks for it, while Swarm moves its tasks to this host.

use std::sync::Arc;

use tokio::time::sleep;
use tracing::info;

use super::backend::Hands;
use super::{Driver, process};

/// The user that holds the volume meanwhile. It counts as an unfinished mount, so a restart of hived drops it.
pub(super) const USER: &str = "early";

impl<H: Hands> Driver<H> {
    /// Runs until the process exits.
    pub(super) async fn serve_early_mounts(self: Arc<Self>) {
        loop {
            let name = self.host.next_early_mount().await;
            let driver = Arc::clone(&self);
            tokio::spawn(async move {
                if let Err(error) = driver.mount_early(&name).await {
                    info!("volume {name}: {error}");
                }
            });
        }
    }

    /// Takes the steps of any mount, and releases the volume if no container comes.
    pub(super) async fn mount_early(self: &Arc<Self>, name: &str) -> Result<(), String> {
        let hived = process::run_of(std::process::id().try_into().ok());
        let is_idle = self.count(name, |users| {
            let is_idle = users.count() == 0;
            if is_idle {
                users.mounts(USER, &hived);
            }
            is_idle
        })?;
        if !is_idle {
            return Ok(());
        }
        let expire = async {
            sleep(self.times.linger).await;
            self.count(name, |users| users.gives_up(USER))
        };
        // Docker's own mount reports why the volume cannot be used.
        let (_, expired) = tokio::join!(self.acquire(name, USER), expire);
        self.release_in_background(name);
        expired
    }
}
