//! Ansible on the operator's machine.

mod collections;
mod files;
mod operator_config;
mod play;
mod run;

use std::collections::BTreeMap;
use std::env;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

pub use files::SETTINGS;
pub use operator_config::configured_vault_password_file;
pub use play::{Container, Play};
pub use run::{PlayFailed, RPM_GUARD, TaskFailure};

/// Ansible's view of a stage.
#[derive(Debug, Clone, Default)]
pub struct Ansible {
    /// Name or path of `ansible-playbook`.
    pub program: PathBuf,
    /// The site root.
    pub root: PathBuf,
    /// The stage's context directory.
    pub context: PathBuf,
    /// The directory that contains `group_vars` and `host_vars`.
    pub inventory_dir: PathBuf,
    /// Overrides of [`SETTINGS`], by variable name.
    pub settings: BTreeMap<String, String>,
    /// Variables that take precedence over all others.
    pub extra_vars: BTreeMap<String, serde_json::Value>,
    /// Whether to pass `-vvv`.
    pub verbose: bool,
}

impl Ansible {
    /// The directory of the generated files.
    pub fn directory(&self) -> PathBuf {
        self.context.join("ansible")
    }

    /// The generated `ansible.cfg`.
    pub fn config_file(&self) -> PathBuf {
        self.directory().join("ansible.cfg")
    }

    /// The directories of a search path such as `roles_path`: the operator's, then the defaults.
    pub(crate) fn search_path(&self, setting: &str) -> Vec<PathBuf> {
        let (root, context) = (&self.root, &self.context);
        let defaults = match setting {
            "roles_path" => vec![
                root.join("roles"),
                self.directory().join("roles"),
                context.join("roles"),
            ],
            "collections_path" => vec![root.join(".collections"), context.join("collections")],
            "library" => vec![root.join("lib")],
            "filter_plugins" => vec![root.join("plugins/filter")],
            _ => return Vec::new(),
        };
        let given = self
            .settings
            .get(setting)
            .into_iter()
            .flat_map(|list| list.split(':'));
        let resolve = |path: &str| match (path.strip_prefix("~/"), env::home_dir()) {
            (Some(rest), Some(home)) => home.join(rest),
            _ => root.join(path),
        };
        given
            .filter(|path| !path.is_empty())
            .map(resolve)
            .chain(defaults)
            .collect()
    }

    /// The directory of a role, unless it is missing or part of a collection.
    pub fn role(&self, name: &str) -> Option<PathBuf> {
        let directories = self.search_path("roles_path").into_iter();
        directories
            .map(|directory| directory.join(name))
            .find(|role| role.is_dir())
    }

    /// Checks that Ansible is installed.
    ///
    /// # Errors
    /// It is not; the message includes the install command.
    pub fn require(&self) -> Result<()> {
        ensure!(
            is_installed(&self.program),
            "roles need Ansible, but {} was not found; install it with `sudo apt install ansible` or \
             `pipx install --include-deps ansible`, or run `hive set ansible_playbook PATH`",
            self.program.display()
        );
        Ok(())
    }

    /// Checks that Ansible and the Docker CLI, through which it reaches containers, are installed.
    pub fn require_for_containers(&self) -> Result<()> {
        self.require()?;
        ensure!(
            is_installed(Path::new("docker")),
            "Ansible needs the Docker CLI to reach containers; install it with `sudo apt install docker-cli` \
             (`docker.io` on Ubuntu and Debian 12)"
        );
        Ok(())
    }
}

fn is_installed(program: &Path) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).any(|directory| directory.join(program).is_file())
}
