//! Prepares a volume before a service first mounts it: sets its owner, and refuses an empty one in place of local data.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::anyhow;
use bollard::models::{Mount, MountType, ServiceSpec};
use hive_deploy::actual::Actual;
use hive_deploy::desired::Desired;
use hive_deploy::from_site::mirrored::{self, DRIVER};
use hive_deploy::plan::Plan;

use super::connected::{Connected, told};
use crate::error::{CommandError, Result};
use crate::site::phase_context::Context;
use crate::ssh_files;
use crate::swarm::claim;
use crate::swarm::cluster::Cluster;
use crate::swarm::single_node::is_mirrored;

/// A mount may wait for another host to release the volume.
const TIMEOUT: Duration = Duration::from_secs(180);

/// `UID:GID` by volume.
pub(crate) type Owners = BTreeMap<String, String>;

/// A volume that needs preparation.
pub(crate) struct FirstMount {
    service: String,
    pub volume: String,
    is_mirrored: bool,
    owner: Option<String>,
    /// The local volume or path that the service has in its place.
    replaces: Option<String>,
}

pub(super) fn mounts(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    let containers = spec
        .task_template
        .iter()
        .flat_map(|task| &task.container_spec);
    containers.flat_map(|container| container.mounts.iter().flatten())
}

/// Docker would otherwise give an empty volume the owner of the image's directory.
pub(crate) fn keep_owners(desired: &mut Desired, owners: &Owners) {
    let tasks = desired
        .services
        .iter_mut()
        .flat_map(|service| &mut service.spec.task_template);
    let containers = tasks.flat_map(|task| &mut task.container_spec);
    for mount in containers.flat_map(|container| container.mounts.iter_mut().flatten()) {
        if mount
            .source
            .as_ref()
            .is_some_and(|name| owners.contains_key(name))
        {
            mount.volume_options.get_or_insert_default().no_copy = Some(true);
        }
    }
}

/// The volumes that need preparation before the plan is applied.
pub(crate) fn of(plan: &Plan, actual: &Actual, owners: &Owners) -> Vec<FirstMount> {
    let mut found = Vec::new();
    for (step, spec) in plan
        .steps
        .iter()
        .filter_map(|step| Some((step, step.spec()?)))
    {
        let deployed = actual.services.get(&step.name).into_iter();
        let old = Vec::from_iter(deployed.flat_map(|service| mounts(&service.spec)));
        let is_same =
            |a: &Mount, b: &Mount| a.source == b.source && is_mirrored(a) == is_mirrored(b);
        for new in mounts(spec).filter(|mount| mount.typ == Some(MountType::VOLUME)) {
            let Some(volume) = new
                .source
                .clone()
                .filter(|_| !old.iter().any(|old| is_same(old, new)))
            else {
                continue;
            };
            let is_replaced = |old: &&&Mount| {
                let [before, after] =
                    [old, new].map(|mount| Path::new(mount.target.as_deref().unwrap_or("/")));
                // The new volume hides part of the old one, or takes the place of one below it.
                let overlaps = after.starts_with(before)
                    || before.starts_with(after) && !mounts(spec).any(|kept| is_same(kept, old));
                overlaps && is_mirrored(new) && !is_mirrored(old)
            };
            let first = FirstMount {
                service: step.name.clone(),
                is_mirrored: is_mirrored(new),
                owner: owners.get(&volume).cloned(),
                replaces: old
                    .iter()
                    .filter(is_replaced)
                    .find_map(|old| old.source.clone()),
                volume,
            };
            let is_known = found
                .iter()
                .any(|other: &FirstMount| other.volume == first.volume);
            if first.replaces.is_some() || first.owner.is_some() && !is_known {
                found.push(first);
            }
        }
    }
    found
}

impl FirstMount {
    /// The volume that `spec` mounts at `path`, unless its data is meant to be local.
    pub fn at(service: &str, spec: &ServiceSpec, path: &str) -> Option<Self> {
        let mount = mounts(spec)
            .find(|mount| mount.target.as_deref().map(Path::new) == Some(Path::new(path)))?;
        let is_kept =
            mount.typ == Some(MountType::VOLUME) && !super::local_data::is_exempt(spec, path);
        Some(Self {
            service: service.to_owned(),
            volume: mount
                .source
                .clone()
                .filter(|name| is_kept && !name.is_empty())?,
            is_mirrored: is_mirrored(mount),
            owner: None,
            replaces: None,
        })
    }

    /// What a plan says about it.
    pub fn note(&self) -> Option<String> {
        Some(format!(
            "service {} changes from {} to the mirrored volume {}, which is refused while that is empty",
            self.service,
            self.replaces.as_ref()?,
            self.volume
        ))
    }

    pub async fn prepare(
        &self,
        context: &Context<'_>,
        cluster: &Cluster,
        connected: &mut Connected<'_>,
    ) -> Result<()> {
        claim::before_change()?;
        let is_empty = self.initialize(cluster, connected).await?;
        let Some(old) = self.replaces.as_ref().filter(|_| is_empty) else {
            return Ok(());
        };
        let Self {
            service, volume, ..
        } = self;
        let config = ssh_files::config_file(&context.private);
        let error = anyhow!(
            "service {service} has its data in {old}, and the mirrored volume {volume} is empty; no service was changed"
        );
        Err(CommandError::from(error)
            .hint(format!("find its host with `hive ps {service}`, stop it with `hive docker service scale {service}=0`, and wait until its container has exited"))
            .hint(format!(
                "run `hive volumes import {volume} --from HOST:{old} --ssh-config {} --final`, repeat this command, and check that `hive ps {service}` has tasks again",
 config.display()
            ))
            .hint(format!("to start without the data instead, run `hive docker service rm {service}`")))
    }

    /// Runs the script on the first host that can mount the volume, and returns whether it is empty.
    pub async fn initialize(
        &self,
        cluster: &Cluster,
        connected: &mut Connected<'_>,
    ) -> Result<bool> {
        let nodes = connected.swarm.ask("listing nodes", |docker| async move {
            docker.list_nodes(None).await
        });
        let label = mirrored::label(&self.volume);
        let mut hosts = Vec::from_iter(nodes.await.map_err(told)?.into_iter().filter_map(|node| {
            let state = node.spec?.labels.unwrap_or_default().remove(&label);
            Some((state, node.description?.hostname?))
        }));
        hosts.retain(|(_, host)| connected.engines.contains_key(host));
        // `true` sorts after `standby`, and both after no label.
        hosts.sort();
        let driver = if self.is_mirrored { DRIVER } else { "local" };
        let owner = self.owner.as_deref().unwrap_or_default();
        let words = [
            "sh",
            "-c",
            include_str!("first_mount.sh"),
            "sh",
            &self.volume,
            driver,
            owner,
        ];
        let command = words
            .map(|word| format!("'{}'", word.replace('\'', r"'\''")))
            .join(" ");
        let (mut is_empty, mut errors) = (None, Vec::new());
        for (_, host) in hosts.iter().rev() {
            match cluster.output(host, &[&command], TIMEOUT).await {
                Ok(output) => {
                    is_empty = Some(is_empty != Some(false) && output.trim_end().ends_with("empty"))
                }
                Err(error) => errors.push(format!("{host}: {error}")),
            }
            if self.is_mirrored && is_empty.is_some() {
                break;
            }
        }
        is_empty.ok_or_else(|| {
            let error = anyhow!(errors.join("\n")).context(format!(
                "no host can mount volume {}; no service was changed",
                self.volume
            ));
            CommandError::from(error).hint("check `hive volumes`, and repeat this command")
        })
    }
}

#[cfg(test)]
mod tests {
    use hive_deploy::actual::Found;
    use hive_deploy::desired::DesiredService;
    use hive_deploy::plan::{self, Images, Request};
    use serde_json::json;

    use super::*;

    /// Mounts are `DRIVER:NAME:TARGET`.
    fn spec(mounts: &str) -> ServiceSpec {
        let mounts = Vec::from_iter(mounts.split_whitespace().map(|mount| {
            let parts = Vec::from_iter(mount.split(':'));
            json!({"Type": "volume", "VolumeOptions": {"DriverConfig": {"Name": parts[0]}}, "Source": parts[1], "Target": parts[2]})
        }));
        serde_json::from_value(json!({"TaskTemplate": {"ContainerSpec": {"Mounts": mounts}}}))
            .unwrap()
    }

    #[test]
    fn only_a_mirrored_volume_that_hides_local_data_replaces_it() {
        for (old, new, expected) in [
            ("local:a:/d", "drbd:b:/d/", "a"),
            ("local:a:/d", "drbd:a:/d", "a"),
            ("local:a:/d/e", "drbd:b:/d", "a"),
            ("local:a:/d", "local:a:/d drbd:b:/d/e", "a"),
            ("local:a:/d/e", "local:a:/d/e drbd:b:/d", ""),
            ("local:a:/d", "drbd:b:/data", ""),
            ("drbd:a:/d", "drbd:b:/d", ""),
            ("", "drbd:b:/d", ""),
        ] {
            let (mut desired, mut actual) = (Desired::default(), Actual::default());
            desired.services.push(DesiredService {
                name: "db".into(),
                spec: spec(new),
                keep_replicas: false,
            });
            actual.services.insert(
                "db".into(),
                Found {
                    spec: spec(old),
                    ..Found::default()
                },
            );
            let plan =
                plan::plan(&desired, &actual, &Images::default(), &Request::services()).unwrap();
            let replaced = of(&plan, &actual, &Owners::new())
                .into_iter()
                .filter_map(|first| first.replaces);
            assert_eq!(String::from_iter(replaced), expected, "{old} to {new}");
        }
    }
}
