//! Evaluates the inventory without side effects: files that lookups create exist only in memory.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use hive_site::{InMemory, OnDisk, Surroundings};

/// Whether reading the inventory may query hosts, as `tls_logging` does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Network {
    /// It may.
    Online,
    /// It may not.
    Offline,
}

/// The state that all evaluations of a dry run share.
#[derive(Debug)]
pub struct DryRun {
    /// Whether hosts may be queried.
    pub network: Network,
    created: InMemory,
    missing: Mutex<BTreeSet<String>>,
}

impl DryRun {
    /// A dry run that has read nothing yet.
    pub fn new(network: Network) -> Arc<Self> {
        Arc::new(Self {
            network,
            created: InMemory::new(),
            missing: Mutex::default(),
        })
    }

    /// The paths that lookups did not find, as they were written.
    pub fn missing(&self) -> Vec<String> {
        let missing = self.missing.lock().unwrap_or_else(PoisonError::into_inner);
        missing
            .iter()
            .filter(|path| !self.created.exists(path))
            .cloned()
            .collect()
    }

    /// A read-only view of `disk`.
    pub fn over(self: &Arc<Self>, disk: OnDisk) -> Arc<dyn Surroundings> {
        Arc::new(View {
            disk,
            run: self.clone(),
        })
    }
}

struct View {
    disk: OnDisk,
    run: Arc<DryRun>,
}

impl Surroundings for View {
    fn read_file(&self, path: &str) -> io::Result<Vec<u8>> {
        match self.exists(path) {
            true => self
                .run
                .created
                .read_file(path)
                .or_else(|_| self.disk.read_file(path)),
            false => self.disk.read_file(path),
        }
    }

    fn exists(&self, path: &str) -> bool {
        let exists = self.disk.exists(path) || self.run.created.exists(path);
        if !exists {
            let mut missing = self
                .run
                .missing
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            missing.insert(path.to_owned());
        }
        exists
    }

    fn create_file(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        match self.disk.exists(path) {
            true => Err(io::ErrorKind::AlreadyExists.into()),
            false => self.run.created.create_file(path, bytes),
        }
    }

    fn env(&self, name: &str) -> Option<String> {
        self.disk.env(name)
    }

    fn random_bytes(&self, buffer: &mut [u8]) -> io::Result<()> {
        self.disk.random_bytes(buffer)
    }

    fn is_folder(&self, path: &str) -> bool {
        self.disk.is_folder(path)
    }

    fn is_link(&self, path: &str) -> bool {
        self.disk.is_link(path)
    }

    fn list_folder(&self, path: &str) -> io::Result<Vec<String>> {
        self.disk.list_folder(path)
    }

    fn vault_passwords(&self) -> io::Result<Vec<Vec<u8>>> {
        self.disk.vault_passwords()
    }
}
