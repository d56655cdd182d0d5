//! The backups that a configuration defines, and their selection by `-l`.

use std::collections::BTreeSet;
use std::path::Path;

use super::storage::catalog::{Catalog, Dated};
use crate::config::{Config, Script, validate_volume};
use crate::error::{Result, fail};
use crate::host::below;
use crate::zabbix;

pub const REGISTRY: &str = "hive-registry";
const REGISTRY_DATA: &str = "/var/lib/docker-registry";
const VOLUME_PREFIX: &str = "volume:";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    Service(String),
    Volume(String),
    Registry,
    Zabbix,
}

#[derive(Debug, Clone)]
pub struct Job {
    pub source: Source,
    pub script: Script,
}

impl Job {
    fn directory(source: Source, name: String, directory: String, keep_days: u32) -> Self {
        let script = Script {
            name,
            ext: "tar.gz".into(),
            directory: Some(directory),
            keep_days: Some(keep_days),
            ..Script::default()
        };
        Self { source, script }
    }

    pub fn volume(config: &Config, name: &str) -> Self {
        let directory = super::volume::MOUNT_POINT.into();
        Self::directory(
            Source::Volume(name.into()),
            format!("volume@{name}"),
            directory,
            config.volume_keep_days,
        )
    }

    /// The volume whose backup has this file name.
    pub fn volume_of_file(file: &str) -> Option<&str> {
        let rest = file
            .strip_prefix("backup-volume@")?
            .strip_suffix(".tar.gz")?;
        Some(rest.rsplit_once('-')?.0).filter(|name| validate_volume(name).is_ok())
    }

    /// The name by which `-l` selects this job.
    pub fn target(&self) -> String {
        match &self.source {
            Source::Service(name) => name.clone(),
            Source::Volume(name) => volume_target(name),
            Source::Registry => REGISTRY.into(),
            Source::Zabbix => zabbix::image::NAME.into(),
        }
    }

    pub fn is_restorable(&self) -> bool {
        let script = &self.script;
        script.directory.is_some() || script.restore_command.is_some() || script.dump.is_some()
    }

    /// False for an item that only has a `restore_command`.
    pub fn has_nightly_work(&self) -> bool {
        let script = &self.script;
        script.directory.is_some()
            || script.dump.is_some()
            || script.backup_command.is_some()
            || !script.batch_scripts.is_empty()
    }
}

pub fn volume_target(name: &str) -> String {
    format!("{VOLUME_PREFIX}{name}")
}

/// The volume that a target names.
pub fn volume_of(target: &str) -> Option<&str> {
    target.strip_prefix(VOLUME_PREFIX)
}

/// The backups that have files but are no longer configured. Their target is their name, which for a dump is its service.
pub fn removed(root: &Path, config: &Config, catalog: &Catalog) -> Vec<Job> {
    let mut jobs = all(root, config);
    let configured = jobs.len();
    let files = catalog.all().filter(|it| Job::volume_of_file(it).is_none());
    for Dated { name, ext, .. } in files.filter_map(|file| Dated::parse(file)) {
        if !(jobs.iter()).any(|job| job.script.name == name && job.script.ext == ext) {
            let service = name.rsplit_once('@').map_or(name, |(_, service)| service);
            jobs.push(Job {
                source: Source::Service(service.into()),
                script: Script {
                    name: name.into(),
                    ext: ext.into(),
                    ..Script::default()
                },
            });
        }
    }
    jobs.split_off(configured)
}

impl Config {
    /// Adds the volumes that these files are backups of.
    pub(crate) fn with_volumes_of<'a>(
        mut self,
        files: impl IntoIterator<Item = &'a String>,
    ) -> Self {
        let volumes = files
            .into_iter()
            .filter_map(|file| Job::volume_of_file(file));
        self.volumes.extend(volumes.map(str::to_owned));
        self
    }
}

/// All configured jobs, with unique names.
pub fn all(root: &Path, config: &Config) -> Vec<Job> {
    let mut jobs = Vec::new();
    for (service, scripts) in &config.scripts {
        jobs.extend(scripts.iter().map(|script| Job {
            source: Source::Service(service.clone()),
            script: script.clone(),
        }));
    }
    jobs.extend(config.volumes.iter().map(|name| Job::volume(config, name)));
    let registry = below(root, REGISTRY_DATA);
    if registry.is_dir() {
        jobs.push(Job::directory(
            Source::Registry,
            REGISTRY.into(),
            registry.display().to_string(),
            config.registry_keep_days,
        ));
    }
    jobs.extend(
        zabbix::backup_script(root, config.zabbix_keep_days).map(|script| Job {
            source: Source::Zabbix,
            script,
        }),
    );
    // Services that use the same name must not expire or restore each other's files.
    let names: Vec<String> = jobs.iter().map(|job| job.script.name.clone()).collect();
    for job in &mut jobs {
        if let Source::Service(service) = &job.source
            && names
                .iter()
                .filter(|name| **name == job.script.name)
                .count()
                > 1
        {
            job.script.name += &format!("@{service}");
        }
    }
    jobs
}

/// The jobs of `targets`, or all.
pub fn select(root: &Path, config: &Config, targets: &[String]) -> Result<Vec<Job>> {
    let mut jobs = all_with(root, config, targets)?;
    jobs.retain(|job| targets.is_empty() || targets.contains(&job.target()));
    Ok(jobs)
}

/// All jobs, including those of `targets`. A mirrored volume can be named without being configured.
pub fn all_with(root: &Path, config: &Config, targets: &[String]) -> Result<Vec<Job>> {
    let mut jobs = all(root, config);
    for target in targets {
        if jobs.iter().any(|job| job.target() == *target) {
            continue;
        }
        let Some(volume) = target.strip_prefix(VOLUME_PREFIX) else {
            let known: BTreeSet<String> = jobs.iter().map(|job| job.target() + ", ").collect();
            fail!(
                "unknown backup target {target:?} (targets: {}{VOLUME_PREFIX}NAME, or a stack); run `hive apply` after changing `dump` or backup_scripts",
                String::from_iter(known)
            );
        };
        validate_volume(volume)?;
        jobs.push(Job::volume(config, volume));
    }
    Ok(jobs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selection_keeps_shared_names_apart_and_rejects_unknown_targets() {
        let root = tempfile::tempdir().unwrap();
        let config =
            r#"{"scripts": {"a": [{"name": "data"}, {"name": "own"}], "b": [{"name": "data"}]}}"#;
        let config = serde_json::from_str(config).unwrap();
        let names = |target: &str| {
            let jobs = select(root.path(), &config, &[target.into()]).ok()?;
            Some(Vec::from_iter(jobs.into_iter().map(|job| job.script.name)))
        };
        assert_eq!(names("a").unwrap(), ["data@a", "own"]);
        assert_eq!(names("volume:db").unwrap(), ["volume@db"]);
        for target in ["", "c", "volume:", "volume:../x", "volume:a,b"] {
            assert_eq!(names(target), None, "{target}");
        }
    }
}
