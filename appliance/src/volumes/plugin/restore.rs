//! Keeps containers away from a volume that is being restored.
//!
//! A restore mounts the volume under a prefixed name. That puts a marker file into the volume, where it is replicated
//! and survives crashes, and no other mount succeeds until the restore removes it.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hive_repository::backup::RESTORE_HOLD;
use tokio::task::spawn_blocking;
use tracing::info;

use super::Driver;
use super::backend::Hands;

/// Beside the directory that containers get. It keeps the space for the marker in a volume that they fill.
const RESERVE: &str = "../.hive-reserve";
/// XFS wants this much free space for the transaction that creates a file.
const RESERVE_BYTES: u64 = 1 << 20;

/// Creates the reserve of the volume whose files are in `directory`, unless it is there.
fn reserve(directory: &Path) -> io::Result<()> {
    let path = directory.join(RESERVE);
    if fs::metadata(&path).is_ok_and(|it| it.len() == RESERVE_BYTES) {
        return Ok(());
    }
    let flags = rustix::fs::FallocateFlags::empty();
    Ok(rustix::fs::fallocate(
        File::create(path)?,
        flags,
        0,
        RESERVE_BYTES,
    )?)
}

/// Creates the marker, if necessary in the space of the reserve.
fn mark(marker: &Path) -> io::Result<()> {
    let reserve = marker.with_file_name(RESERVE);
    match File::create(marker) {
        Err(error) if error.kind() == io::ErrorKind::StorageFull => {
            fs::remove_file(reserve).map_err(|_| error)?;
            File::create(marker).map(drop)
        }
        created => created.map(drop),
    }
}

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
        let path = marker.clone();
        if !restore {
            if let Err(error) = blocking(move || path.parent().map_or(Ok(()), reserve)).await {
                info!("volume {name}: reserving space for a restore: {error}");
            }
            return Ok(());
        }
        let failed = |error| format!("marking volume {name} for a restore: {error}");
        blocking(move || mark(&path)).await.map_err(failed)?;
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

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_full_volume_can_be_marked() {
        if let Some(reason) = hive_testkit::missing(&["mkfs.xfs", "mkfs.ext4", "losetup"]) {
            return hive_testkit::skip(reason);
        }
        for (file_system, size) in [("ext4", "16M"), ("xfs", "300M")] {
            let top = tempfile::tempdir().unwrap();
            let shell = |script: &str| {
                let output = Command::new("sh")
                    .args(["-ec", script])
                    .current_dir(&top)
                    .output()
                    .unwrap();
                assert!(
                    output.status.success(),
                    "{}",
                    String::from_utf8_lossy(&output.stderr)
                );
            };
            shell(&format!(
                "truncate -s {size} image; mkfs.{file_system} -q image; mkdir volume; mount image volume; mkdir volume/data"
            ));
            let directory = top.path().join("volume/data");
            let marker = directory.join(RESTORE_HOLD);
            let reserved = reserve(&directory);
            shell(
                "cd volume/data; for size in 8M 1M 64K 4K; do while fallocate -l $size $((n += 1)); do :; done; done",
            );
            // These names are as long as the marker's.
            let name = |number: u32| directory.join(format!("{number:015}"));
            let is_full = (0..100_000).any(|number| File::create(name(number)).is_err());
            let (before, after) = (File::create(&marker).is_ok(), mark(&marker));
            shell("umount volume");
            assert!(
                reserved.is_ok() && is_full && !before,
                "{file_system}: {reserved:?}"
            );
            after.unwrap();
        }
    }
}
