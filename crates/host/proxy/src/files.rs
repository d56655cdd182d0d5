//! The container's two directories. hived of release 0.4.0 reads `status` and `stopping` in the first.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use hive_system::LockFile;
use hive_system::atomic::{self, Durability};
use ring::rand::{SecureRandom as _, SystemRandom};

use crate::error::{Error, Result};

/// Below `data`: the root certificate of Caddy's own CA.
pub(crate) const LOCAL_ROOT: &str = "caddy/pki/authorities/local/root.crt";
/// Starts the name of a file that is being written.
pub(crate) const TEMPORARY: &str = "next-";
const LOADED: &str = "loaded";
/// Less than the CLI waits for a command.
const TIMEOUT: Duration = Duration::from_secs(240);

#[derive(Clone)]
pub(crate) struct Files {
    /// Lasts as long as the container.
    pub state: PathBuf,
    /// The volume. During an update, two proxies share it.
    pub data: PathBuf,
}

impl Files {
    pub fn in_container() -> Self {
        Self {
            state: "/run/hive-proxy".into(),
            data: "/data".into(),
        }
    }

    #[cfg(test)]
    pub fn below(root: &Path) -> Self {
        Self {
            state: root.join("state"),
            data: root.join("data"),
        }
    }

    /// Replaces a file in `state`.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> Result<()> {
        replace(&self.state, name, content.as_ref(), Durability::Buffered)
    }

    /// Replaces a file in `data`, unless it has this content.
    pub fn store(&self, name: &str, content: impl AsRef<[u8]>) -> Result<()> {
        if fs::read(self.data.join(name)).is_ok_and(|old| old == content.as_ref()) {
            return Ok(());
        }
        replace(&self.data, name, content.as_ref(), Durability::Synced)
    }

    /// The Caddyfile with which Caddy runs, once it has started.
    pub fn loaded(&self) -> Option<String> {
        fs::read_to_string(self.state.join(LOADED)).ok()
    }

    pub fn is_loaded(&self, caddyfile: &str) -> bool {
        self.loaded().is_some_and(|loaded| loaded == caddyfile)
    }

    pub fn set_loaded(&self, caddyfile: &str) -> Result<()> {
        self.write(LOADED, caddyfile)
    }

    /// Waits until Caddy has started and no other command changes its configuration.
    ///
    /// If a node reconnects to the managers while a task starts, Swarm may report it as running before it is healthy.
    pub fn lock(&self) -> Result<LockFile> {
        wait_until(|| self.loaded().is_some())?;
        self.lock_file("lock")
    }

    /// Locks a file in `state`.
    pub fn lock_file(&self, name: &str) -> Result<LockFile> {
        let lock = LockFile::create(self.state.join(name));
        lock.and_then(|file| file.lock().map(|()| file))
            .map_err(Error::io(format!("locking {name}")))
    }
}

/// Waits for a step that ends with Caddy's start.
pub(crate) fn wait_until(is_done: impl Fn() -> bool) -> Result<()> {
    let start = Instant::now();
    while !is_done() {
        if start.elapsed() > TIMEOUT {
            return Err(Error::NotStarted);
        }
        sleep(Duration::from_millis(200));
    }
    Ok(())
}

/// A word that no other container uses.
pub(crate) fn unique() -> String {
    let mut bytes = [0; 8];
    // The time alone is nearly as good.
    let _ = SystemRandom::new().fill(&mut bytes);
    let time = jiff::Timestamp::now().as_nanosecond();
    format!("{time:x}{:x}", u64::from_ne_bytes(bytes))
}

fn replace(directory: &Path, name: &str, content: &[u8], durability: Durability) -> Result<()> {
    let path = directory.join(name);
    let temporary = directory.join(format!("{TEMPORARY}{}", unique()));
    atomic::replace(&path, &temporary, 0o600, content, durability).map_err(|error| {
        // On a full disk, each attempt would leave another one.
        drop(fs::remove_file(&temporary));
        Error::Io(format!("writing {}", path.display()), error)
    })
}
