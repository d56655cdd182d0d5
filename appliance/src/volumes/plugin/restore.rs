//! Keeps containers away from a volume that is being restored.
//!
//! A restore mounts the volume under a prefixed name. That puts a marker file into the volume, where it is replicated
//! and survives crashes, and no other mount succeeds until the restore removes it.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use hive_repository::backup::RESTORE_HOLD;
use tokio::task::spawn_blocking;
use tracing::info;

use super::Driver;
use super::backend::Hands;

/// File access blocks while DRBD suspends I/O.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await?
}

impl<H: Hands> Driver<H> {
    /// Mounts a volume for a restore, or for another container.
    ///
    /// # Errors
    /// The mount fails, or the two kinds would share the volume.
    pub async fn mount_for(
        self: &Arc<Self>,
        restore: bool,
        name: &str,
        id: &str,
        daemon: &str,
    ) -> Result<PathBuf, String> {
        let folder = self.mount(name, id, daemon).await?;
        let Err(refusal) = self.admit(restore, name, folder.join(RESTORE_HOLD)).await else {
            return Ok(folder);
        };
        if let Err(error) = self.unmount(name, id).await {
            info!("volume {name}: {error}");
        }
        Err(refusal)
    }

    /// A container is counted before it checks the marker, and a restore sets the marker before it checks the count.
    /// So of two concurrent mounts, at least one sees the other.
    async fn admit(&self, restore: bool, name: &str, marker: PathBuf) -> Result<(), String> {
        let path = marker.clone();
        let was_held = blocking(move || path.try_exists()).await.unwrap_or(false);
        if !restore && was_held {
            return Err(format!(
                "volume {name} is being restored; if that was interrupted, `hive status` shows how to resume, and \
                 `hive backup restore --abort -l volume:{name}` releases it as it is"
            ));
        }
        if !restore {
            return Ok(());
        }
        let path = marker.clone();
        let failed = |error| format!("marking volume {name} for a restore: {error}");
        blocking(move || File::create(path)).await.map_err(failed)?;
        if self.host.users(name)?.count() <= 1 {
            return Ok(());
        }
        if !was_held {
            blocking(move || fs::remove_file(marker))
                .await
                .map_err(failed)?;
        }
        Err(format!(
            "volume {name} is in use, so it cannot be restored; stop its containers first"
        ))
    }
}
