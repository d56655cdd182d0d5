//! What the inventory requests from the repository host. A host that has received nothing uses the defaults.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use hive_access::jobs::Schedule;
use serde::{Deserialize, Serialize};

use crate::backup::Retention;
use crate::backup::dump::{self, Engine};
use crate::backup::saving::coverage::Survey;
use crate::error::{Result, fail};
use crate::files::{self, is_plain_name};
use crate::host::{CONFIG, below};

const VERSION: u32 = 1;
const POLICY: &str = "/var/lib/hive/repository/policy-v1.json";
/// hive-builder's retention for its built-in backups.
pub const DEFAULT_KEEP_DAYS: u32 = 3;
/// Leaves space in a 255-byte file name for the prefix, the timestamp and temporary suffixes.
const MAX_NAME_BYTES: usize = 200;

/// The configuration of the repository host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Config {
    /// The version of this document.
    pub version: u32,
    /// The `backup_scripts` of each service.
    pub scripts: BTreeMap<String, Vec<Script>>,
    /// Mirrored volumes that are backed up nightly.
    pub volumes: BTreeSet<String>,
    /// Retention of volume backups.
    pub volume_keep_days: u32,
    /// Retention of registry backups.
    pub registry_keep_days: u32,
    /// Retention of Zabbix backups.
    pub zabbix_keep_days: u32,
    /// The off-site copy.
    pub restic: Option<Restic>,
    /// Log collection.
    pub logs: Logs,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            version: VERSION,
            scripts: BTreeMap::new(),
            volumes: BTreeSet::new(),
            volume_keep_days: DEFAULT_KEEP_DAYS,
            registry_keep_days: DEFAULT_KEEP_DAYS,
            zabbix_keep_days: DEFAULT_KEEP_DAYS,
            restic: None,
            logs: Logs::default(),
        }
    }
}

/// Backup settings that older images would ignore. They have a request of their own, which those refuse.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Policy {
    /// Whether all mirrored volumes are backed up; by default, if [`Config::volumes`] names none.
    pub all_volumes: Option<bool>,
    /// Volumes that need no backup.
    pub ignored: BTreeSet<String>,
    /// The limit for all backup files, in MiB.
    pub max_megabytes: Option<std::num::NonZeroU32>,
    /// When backups run; by default at 01:00.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
    /// The retention of volumes, and of the backups without [`Script::keep_days`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
    /// Whether volumes are saved as complete archives instead of restic snapshots.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub volume_archives: bool,
    /// Whether the site has set [`Config::volume_keep_days`] to its default, so that no older backup is kept.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub exact_days: bool,
}

impl Policy {
    pub(crate) fn load(root: &Path) -> Result<Self> {
        Ok(files::read_json(&below(root, POLICY))?.unwrap_or_default())
    }

    pub(crate) fn save(&self, root: &Path) -> Result {
        files::write(&below(root, POLICY), 0o600, &serde_json::to_vec(self)?)
    }
}

/// An item of `backup_scripts`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Script {
    /// The name in the backup's file name.
    pub name: String,
    /// The extension of the file.
    pub ext: String,
    /// A directory whose content is archived.
    pub directory: Option<String>,
    /// A command that writes the backup to standard output or to `backup_file`.
    pub backup_command: Option<String>,
    /// The file that `backup_command` writes.
    pub backup_file: Option<String>,
    /// A command that reads the backup from standard input or from `restore_file`.
    pub restore_command: Option<String>,
    /// The file that `restore_command` reads.
    pub restore_file: Option<String>,
    /// Days to keep besides today; `None` keeps all files.
    pub keep_days: Option<u32>,
    /// Maintenance commands that run before the backup.
    pub batch_scripts: Vec<String>,
    /// The server whose databases hive dumps and restores itself, instead of running the commands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dump: Option<Engine>,
}

impl Script {
    /// The `dump` of a service.
    pub fn dump(service: &str, engine: Engine) -> Self {
        // A host that returns to the image of release 0.5.0 ignores `dump`, and must not skip the backup silently.
        let outdated = "echo 'the repository host runs an image without dumps; run `hive upgrade`' >&2; exit 1";
        Self {
            name: service.into(),
            ext: dump::EXTENSION.into(),
            backup_command: Some(outdated.into()),
            restore_command: Some(outdated.into()),
            dump: Some(engine),
            ..Self::default()
        }
    }
}

/// A restic repository that receives the latest backups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Restic {
    /// The value of `RESTIC_REPOSITORY`.
    pub repository: String,
    /// The encryption password.
    pub password: String,
    /// Credentials of the storage back end.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// The number of daily snapshots to keep; `None` keeps all.
    pub keep_daily: Option<std::num::NonZeroU32>,
}

/// Settings of the log receiver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Logs {
    /// The port for UDP and for TLS.
    pub port: u16,
    /// The limit for all collected logs, in MiB; `None` is a tenth of the file system.
    pub max_megabytes: Option<std::num::NonZeroU32>,
    /// Alert patterns by service.
    pub alerts: BTreeMap<String, Patterns>,
}

impl Default for Logs {
    fn default() -> Self {
        Self {
            port: 10514,
            max_megabytes: None,
            alerts: BTreeMap::new(),
        }
    }
}

/// POSIX extended regular expressions over a log message.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Patterns {
    /// `monitor_error`.
    pub monitor: Vec<String>,
    /// `ignore_error`.
    pub ignore: Vec<String>,
}

impl Config {
    pub(crate) fn stored(root: &Path) -> Result<Self> {
        let config: Self = files::read_json(&below(root, CONFIG))?.unwrap_or_default();
        config.validate()?;
        Ok(config)
    }

    pub(crate) fn effective(root: &Path) -> Result<Self> {
        let mut config = Self::stored(root)?;
        config.volumes = Survey::load(root).nightly_volumes(&config, &Policy::load(root)?);
        Ok(config)
    }

    /// Whether a service has a `dump`.
    pub fn has_dumps(&self) -> bool {
        self.scripts.values().flatten().any(|it| it.dump.is_some())
    }

    /// Checks the version and everything that becomes part of a file name.
    ///
    /// # Errors
    /// The version is unknown or a name is unusable.
    pub fn validate(&self) -> Result {
        if self.version != VERSION {
            fail!(
                "the repository configuration has version {}, but this image reads version {VERSION}; use the CLI that baked the image",
                self.version
            );
        }
        for (service, scripts) in &self.scripts {
            for script in scripts {
                let name = format!("{}.{}", script.name, script.ext);
                if !is_plain_name(&name) || name.len() > MAX_NAME_BYTES {
                    fail!(
                        "backup_scripts of {service}: {name:?} cannot be part of a file name; keep `name` and `ext` within {MAX_NAME_BYTES} bytes, without slashes or control characters"
                    );
                }
            }
        }
        self.volumes
            .iter()
            .try_for_each(|name| validate_volume(name))
    }
}

pub(crate) fn validate_volume(name: &str) -> Result {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.chars().all(allowed) {
        fail!("{name:?} is not a volume name; see `hive volumes`");
    }
    Ok(())
}
