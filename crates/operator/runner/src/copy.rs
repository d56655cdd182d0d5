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
/// Marks a copy that has the real stage's data and secrets.
const RESTORED: &str = ".hive/restored-copy";
/// Where the repository host of such a copy has the backups.
pub const RESTORE_REPOSITORY: &str = "/var/lib/hive/restore-source";
/// Of that repository. It protects nothing, since the same disks hold the restored data.
pub const RESTORE_PASSWORD: &str = "test-copy";
/// Prefixes of the keys and state in a stage's private directory. The other files there are the key of `secrets/` and the
/// site's own, such as the passwords of lookups.
const STATE: [&str; 9] = [
    ".",
    "id_",
    "identity",
    "known_hosts",
    "recovery_secret",
    "registry_p",
    "seed",
    "ssh_config",
    "alerts_configured",
];
/// The same by their whole names.
const STATE_DIRECTORIES: [&str; 8] = [
    "ansible", "ca", "hosts", "images", "isolated", "payload", "replaced", "run",
];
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

/// Whether the site in `root` is a copy of `hive test --restore`.
pub fn is_restored(root: &Path) -> bool {
    root.join(RESTORED).exists()
}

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
        self.copy_site((&self.original, real), settings, real, excluded)?;
        self.clear_results()
    }

    /// Marks the copy as one with real data. Returns a new directory for downloads, which is removed with it.
    pub fn mark_restored(&self) -> Result<PathBuf> {
        self.context().made()?;
        write(&self.root().join(RESTORED), 0o600, b"")?;
        fs::create_dir(self.downloads())?;
        Ok(self.downloads())
    }

    fn downloads(&self) -> PathBuf {
        self.directory.join("downloads")
    }

    /// Replaces the copy's files with those of a site. A restored copy also gets the secrets in that site and in its
    /// private directory.
    pub fn copy_site(
        &self,
        (site, private): (&Path, &ContextFolder),
        settings: &Settings,
        real: &ContextFolder,
        excluded: &[PathBuf],
    ) -> Result<()> {
        let (root, context) = (self.root(), self.context().made()?);
        let has_secrets = is_restored(&root);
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
            from: &fs::canonicalize(site)?,
            to: &root,
            excluded: &excluded,
            has_secrets,
        }
        .run()?;
        let mut sources = Vec::from(INPUTS.map(|name| (real.path(name), name.to_owned())));
        if has_secrets {
            for entry in fs::read_dir(private.path(""))? {
                let name = entry?.file_name().to_string_lossy().into_owned();
                let is_state = STATE.iter().any(|prefix| name.starts_with(prefix))
                    || STATE_DIRECTORIES
                        .iter()
                        .chain(&INPUTS)
                        .any(|it| *it == name)
                    || [".json", ".lock"].iter().any(|end| name.ends_with(end));
                if !is_state || name == "recovered_images.json" {
                    sources.push((private.path(&name), name));
                }
            }
        }
        for (from, name) in sources {
            let to = context.path(&name);
            files::remove(&to)?;
            if from.is_dir() {
                fs::create_dir(&to)?;
                files::Transfer {
                    from: &fs::canonicalize(from)?,
                    to: &to,
                    excluded: &[],
                    has_secrets,
                }
                .run()?;
            } else if from.exists() {
                fs::copy(from, to)?;
            }
        }
        Ok(())
    }

    /// Prepares the copy for a run.
    pub fn clear_results(&self) -> Result<()> {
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

    /// Kills the VMs and deletes the copy. The results stay, unless they may quote real data.
    pub fn remove(&self) -> Result<()> {
        process::kill_machines(&self.context().path("run"))?;
        files::remove(&self.directory.join("bin"))?;
        files::remove(&self.downloads())?;
        if is_restored(&self.root()) {
            files::remove(&self.results())?;
        }
        Ok(files::remove(&self.root())?)
    }
}
