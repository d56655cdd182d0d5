//! The temporary copy of a site in `.hive/test/STAGE`.

use std::fs::{self, File, TryLockError};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, anyhow};
use hive_context::context_folder::{ContextFolder, write};
use hive_context::error::Result;
use hive_site::StageName;
use hive_site::test_copy::Overrides;
use serde::{Deserialize, Serialize};

use crate::{files, process};

const SETTINGS: &str = ".hive/test-copy.json";
/// Inputs in a stage's private directory, as opposed to its keys and state.
const INPUTS: [&str; 4] = ["bundle", "roles", "collections", "tag-mapping.json"];
/// Prefixes of the environment variables that lead to a provider or a real engine.
const HIDDEN: [&str; 7] = [
    "AWS_",
    "AZURE_",
    "CLOUDSDK_",
    "GOOGLE_",
    "OS_",
    "DOCKER_HOST",
    "DOCKER_CONTEXT",
];

/// Marks a site as a test copy.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Settings {
    /// The only stage that commands may use.
    pub stage: String,
    /// Replaces the number of hosts.
    pub hosts: Option<usize>,
    /// Replaces the memory of each host.
    pub memory_mb: Option<u64>,
    /// Whether the hosts have a route out.
    pub online: bool,
}

impl Settings {
    /// Reads the settings of the site in `root`; `None` if it is not a copy.
    pub fn of(root: &Path) -> Result<Option<Self>> {
        let path = root.join(SETTINGS);
        if !path.exists() {
            return Ok(None);
        }
        let reading = || {
            format!(
                "reading {}; `hive test --clean` removes the copy",
                path.display()
            )
        };
        let json = fs::read(&path).with_context(reading)?;
        Ok(Some(serde_json::from_slice(&json).with_context(reading)?))
    }

    /// The changes to the inventory.
    pub fn overrides(&self) -> Overrides {
        Overrides {
            hosts: self.hosts,
            memory_mb: self.memory_mb,
        }
    }
}

/// Exclusive access to the test directory of a stage.
#[derive(Debug)]
pub struct TestCopy {
    original: PathBuf,
    directory: PathBuf,
    stage: StageName,
    _lock: File,
}

impl TestCopy {
    /// Locks the directory. Fails if another test of the stage is running.
    pub fn open(original: &Path, stage: StageName) -> Result<Self> {
        let private = ContextFolder::at(original.join(".hive/test").join(stage.name())).made()?;
        let directory = fs::canonicalize(private.path(""))?;
        let lock = File::open(&directory)?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => Err(anyhow!(
                "another `hive test` of stage {stage} is running; wait for it or interrupt it"
            )),
            other => other.with_context(|| format!("locking {}", directory.display())),
        }?;
        Ok(Self {
            original: fs::canonicalize(original)?,
            directory,
            stage,
            _lock: lock,
        })
    }

    /// The site directory of the copy.
    pub fn root(&self) -> PathBuf {
        self.directory.join("site")
    }

    /// The logs of the last run, which outlive the copy.
    pub fn results(&self) -> PathBuf {
        self.directory.join("results")
    }

    /// The copy's keys and machines.
    pub fn context(&self) -> ContextFolder {
        ContextFolder::of(&self.root(), self.stage)
    }

    /// Creates or refreshes the copy and clears the results. `real` is the real stage's private directory.
    pub fn update(
        &self,
        settings: &Settings,
        real: &ContextFolder,
        excluded: &[PathBuf],
    ) -> Result<()> {
        let (root, context) = (self.root(), self.context().made()?);
        // First, so that an interrupted copy is never taken for a real site.
        write(&root.join(SETTINGS), 0o600, &serde_json::to_vec(settings)?)?;
        if !settings.online {
            write(&context.isolation_marker(), 0o600, b"")?;
        }
        let excluded: Vec<_> = excluded
            .iter()
            .chain([&self.directory])
            .flat_map(fs::canonicalize)
            .collect();
        files::Transfer {
            from: &self.original,
            to: &root,
            excluded: &excluded,
        }
        .run()?;
        for name in INPUTS {
            let (from, to) = (real.path(name), context.path(name));
            files::remove(&to)?;
            if from.is_dir() {
                fs::create_dir(&to)?;
                files::Transfer {
                    from: &fs::canonicalize(from)?,
                    to: &to,
                    excluded: &[],
                }
                .run()?;
            } else if from.exists() {
                fs::copy(from, to)?;
            }
        }
        for directory in [self.results(), self.directory.join("bin")] {
            files::remove(&directory)?;
            fs::create_dir(directory)?;
        }
        Ok(symlink(std::env::current_exe()?, self.hive())?)
    }

    /// The running CLI under the name `hive`.
    pub fn hive(&self) -> PathBuf {
        self.directory.join("bin/hive")
    }

    /// A command in which `hive` is this CLI and addresses the copy.
    pub fn command(&self, program: &Path) -> Command {
        let mut path = self.directory.join("bin").into_os_string();
        path.push(":");
        path.push(std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into()));
        let mut command = Command::new(program);
        command
            .current_dir(self.root())
            .env("PATH", path)
            .env("HIVE_ROOT_DIR", self.root())
            .env("HIVE_STAGE", self.stage.name());
        for (name, _) in std::env::vars_os() {
            if HIDDEN
                .iter()
                .any(|prefix| name.to_string_lossy().starts_with(prefix))
            {
                command.env_remove(name);
            }
        }
        command
    }

    /// Kills the VMs and deletes the copy. The results stay.
    pub fn remove(&self) -> Result<()> {
        process::kill_machines(&self.context().path("run"))?;
        files::remove(&self.directory.join("bin"))?;
        Ok(files::remove(&self.root())?)
    }
}
