//! Installs collections with `ansible-galaxy`.

use std::collections::BTreeMap;
use std::env;

use anyhow::{Context, Result, ensure};
use hive_context::output;
use hive_system::Program;
use serde::de::IgnoredAny;

use super::Ansible;

/// Ansible's own search path.
pub(super) const DEFAULT_PATH: [&str; 2] =
    ["~/.ansible/collections", "/usr/share/ansible/collections"];

/// Where a site lists its collections.
const REQUIREMENTS: [&str; 4] = [
    "requirements.yml",
    "requirements.yaml",
    "collections/requirements.yml",
    "collections/requirements.yaml",
];

/// What hive needs, and what roles written for hive-builder use without listing it.
const IMPLIED: [&str; 4] = [
    "ansible.posix",
    "community.crypto",
    "community.docker",
    "community.general",
];

impl Ansible {
    /// Installs the collections of the site's requirements files into `.collections`, and then those
    /// of the implied ones that Ansible still lacks.
    pub fn install_collections(&self) -> Result<()> {
        self.require()?;
        let target = self.root.join(".collections");
        // `collection list` fails if none of its directories exists.
        std::fs::create_dir_all(target.join("ansible_collections"))
            .with_context(|| format!("creating {}", target.display()))?;
        let mut search_path = self.search_path("collections_path");
        search_path.extend(DEFAULT_PATH.map(Into::into));
        let search_path = env::join_paths(search_path)
            .context("Ansible cannot use a site whose path contains `:`")?;
        let galaxy = |verb: &str| {
            Program::new(self.program.with_file_name("ansible-galaxy"))
                .dir(&self.root)
                .env("ANSIBLE_COLLECTIONS_PATH", &search_path)
                .args(["collection", verb])
        };
        let install = |arguments: &[&str]| {
            let program = galaxy("install").arg("-p").arg(&target).args(arguments);
            let status = program
                .command()
                .status()
                .map_err(|error| program.start_error(error))?;
            ensure!(
                status.success(),
                "`ansible-galaxy collection install {}` failed ({status}); see its output above",
                arguments.join(" ")
            );
            Ok(())
        };
        for file in REQUIREMENTS
            .into_iter()
            .filter(|file| self.root.join(file).is_file())
        {
            install(&["-r", file])?;
        }
        let listed = galaxy("list").args(["--format", "json"]).text()?;
        let listed: BTreeMap<String, BTreeMap<String, IgnoredAny>> = serde_json::from_str(&listed)
            .context("reading the output of `ansible-galaxy collection list`")?;
        let is_missing = |name: &&str| !listed.values().any(|names| names.contains_key(*name));
        let missing = Vec::from_iter(IMPLIED.into_iter().filter(is_missing));
        if !missing.is_empty() {
            install(&missing)?;
        }
        output::say("All collections are installed.");
        Ok(())
    }
}
