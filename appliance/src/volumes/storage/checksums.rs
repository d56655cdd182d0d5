//! SHA-256 checksums of flagged replicas. They are computed in the background, one at a time.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tracing::warn;

use super::direct::DirectReader;
use crate::volumes::locks::locked;

const READ_SIZE: usize = 1 << 20;
/// Before a replica that could not be read is read again.
const RETRY: Duration = Duration::from_secs(300);

/// The state of a replica's checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Checksum {
    /// The replica is not flagged, or cannot be read.
    Unavailable,
    Pending,
    Ready([u8; 32]),
}

/// A checksum, or the time at which reading failed. Dropping it cancels the computation.
type Job = OnceLock<Result<[u8; 32], Instant>>;

#[derive(Default)]
pub struct Checksums {
    /// By the volume's instance ID.
    jobs: Mutex<BTreeMap<String, Arc<Job>>>,
    reading: Arc<Mutex<()>>,
}

impl Checksums {
    /// The checksum of the first `bytes` of `device`, which is started if necessary. It is kept until it is
    /// [discarded](Self::discard), so the data must not change until then.
    pub fn get(&self, instance: &str, device: PathBuf, bytes: u64) -> Checksum {
        let mut jobs = locked(&self.jobs);
        match jobs.get(instance).map(|job| job.get()) {
            Some(None) => return Checksum::Pending,
            Some(Some(Ok(checksum))) => return Checksum::Ready(*checksum),
            Some(Some(Err(failed))) if failed.elapsed() < RETRY => return Checksum::Unavailable,
            Some(Some(Err(_))) | None => {}
        }
        let job = Arc::new(Job::new());
        let (weak, reading) = (Arc::downgrade(&job), Arc::clone(&self.reading));
        jobs.insert(instance.to_owned(), job);
        thread::spawn(move || {
            let _reading = locked(&reading);
            let result = compute(&device, bytes, &weak);
            if let Some(job) = weak.upgrade() {
                let result = result.map_err(|error| {
                    warn!("reading {}: {error}", device.display());
                    Instant::now()
                });
                job.get_or_init(|| result);
            }
        });
        Checksum::Pending
    }

    pub fn discard(&self, instance: &str) {
        locked(&self.jobs).remove(instance);
    }
}

fn compute(device: &Path, bytes: u64, job: &Weak<Job>) -> io::Result<[u8; 32]> {
    let mut reader = DirectReader::open(device)?;
    let mut hasher = Sha256::new();
    for offset in (0..bytes).step_by(READ_SIZE) {
        if job.strong_count() == 0 {
            return Err(io::ErrorKind::Interrupted.into());
        }
        let length = (bytes - offset).min(READ_SIZE as u64);
        hasher.update(reader.read(offset, length as usize)?);
    }
    Ok(hasher.finalize().into())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::direct::BLOCK;
    use super::*;

    #[test]
    fn a_checksum_covers_the_data_without_the_metadata_until_it_is_discarded() {
        // tmpfs supports `O_DIRECT` only since Linux 6.6.
        let dir = tempfile::tempdir_in("/var/tmp").unwrap();
        let (path, checksums) = (dir.path().join("replica"), Checksums::default());
        let size = 2 * READ_SIZE + BLOCK;
        let finished = || loop {
            match checksums.get("0a", path.clone(), size as u64) {
                Checksum::Pending => thread::sleep(Duration::from_millis(5)),
                checksum => return checksum,
            }
        };
        let mut content = vec![7; size + BLOCK];
        let expected = Checksum::Ready(Sha256::digest(&content[..size]).into());
        fs::write(&path, &content).unwrap();
        assert_eq!(finished(), expected);

        content[size - 1] = 8;
        fs::write(&path, &content).unwrap();
        assert_eq!(finished(), expected);
        checksums.discard("0a");
        let changed = Checksum::Ready(Sha256::digest(&content[..size]).into());
        assert_eq!(finished(), changed);

        fs::write(&path, &content[..READ_SIZE]).unwrap();
        checksums.discard("0a");
        assert_eq!(finished(), Checksum::Unavailable);
    }
}
