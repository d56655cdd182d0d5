//! Prepares a volume before a service first mounts it: sets its owner, and refuses an empty one in place of one with data.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::anyhow;
use hive_access::local_data::{Kind, Mount, Service};
use hive_access::release::repository;
use hive_deploy::actual::Actual;
use hive_deploy::desired::Desired;
use hive_deploy::from_site::mirrored::{self, DRIVER};
use hive_deploy::plan::{Action, Plan};
use hive_deploy::split_image;

use super::anonymous_volumes;
use super::connected::{Connected, told};
use crate::error::{CommandError, Result};
use crate::site::phase_context::Context;
use crate::ssh_files;
use crate::swarm::claim;
use crate::swarm::cluster::Cluster;

/// A mount may wait for another host to release the volume.
const TIMEOUT: Duration = Duration::from_secs(180);

/// `UID:GID` by volume.
pub(crate) type Owners = BTreeMap<String, String>;

/// A volume that needs preparation.
pub(crate) struct FirstMount {
    service: String,
    volume: String,
    is_mirrored: bool,
    owner: Option<String>,
    /// The service that has data in its place, and that mount.
    replaces: Option<(String, Mount)>,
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

/// The services that a new one may be with another name: the same owner no longer defines them, and their image is of
/// the same repository.
fn predecessors(image: &str, actual: &Actual, desired: &Desired) -> Vec<Service> {
    let name = |image: &str| repository(&split_image(image).0).to_owned();
    let is_predecessor = |(own, found): &(
        &String,
        &hive_deploy::actual::Found<bollard::models::ServiceSpec>,
    )| {
        let container = found
            .spec
            .task_template
            .as_ref()
            .and_then(|it| it.container_spec.as_ref());
        // The name of an image that the site builds follows that of its service.
        let is_built = |image: &str| image.contains("/image_");
        let is_same = |old: &String| name(old) == name(image) || is_built(old) && is_built(image);
        let owner = found
            .spec
            .labels
            .as_ref()
            .and_then(|it| it.get(&desired.owner.label));
        owner == Some(&desired.owner.value)
            && desired.services.iter().all(|it| it.name != **own)
            && container
                .and_then(|it| it.image.as_ref())
                .is_some_and(is_same)
    };
    let found = actual.services.iter().filter(is_predecessor);
    found.map(|(_, found)| Service::of(&found.spec)).collect()
}

/// The volumes that need preparation before the plan is applied.
pub(crate) fn of(
    plan: &Plan,
    actual: &Actual,
    desired: &Desired,
    owners: &Owners,
) -> Vec<FirstMount> {
    let mut found = Vec::<FirstMount>::new();
    for step in &plan.steps {
        let Some(spec) = step.spec() else { continue };
        let service = Service::of(spec);
        let earlier = match actual.services.get(&step.name) {
            Some(found) => vec![Service::of(&found.spec)],
            None => {
                let container = spec
                    .task_template
                    .as_ref()
                    .and_then(|it| it.container_spec.as_ref());
                let image = container
                    .and_then(|it| it.image.as_deref())
                    .unwrap_or_default();
                predecessors(image, actual, desired)
            }
        };
        let old = Vec::from_iter(
            earlier
                .iter()
                .flat_map(|it| it.mounts.iter().map(|mount| (&it.name, mount))),
        );
        let is_same = |a: &Mount, b: &Mount| {
            a.source == b.source && (a.kind == Kind::Mirrored) == (b.kind == Kind::Mirrored)
        };
        for new in service
            .mounts
            .iter()
            .filter(|it| it.kind != Kind::Bind && !it.source.is_empty())
        {
            if old
                .iter()
                .any(|(name, old)| **name == step.name && is_same(old, new))
            {
                continue;
            }
            let is_replaced = |(_, old): &&(&String, &Mount)| {
                let [before, after] = [old, new].map(|mount| Path::new(&mount.target));
                // The new volume hides part of the old one, or takes the place of one below it.
                let overlaps = after.starts_with(before)
                    || before.starts_with(after)
                        && !service.mounts.iter().any(|kept| is_same(kept, old));
                let is_kept = new.kind == Kind::Mirrored && old.kind != Kind::Mirrored
                    || !new.is_disposable && !old.is_disposable;
                overlaps
                    && is_kept
                    && new.kind != Kind::Other
                    && !old.source.is_empty()
                    && !is_same(old, new)
            };
            let first = FirstMount {
                service: step.name.clone(),
                volume: new.source.clone(),
                is_mirrored: new.kind == Kind::Mirrored,
                owner: owners.get(&new.source).cloned(),
                replaces: (old.iter().find(is_replaced))
                    .map(|(name, old)| ((*name).clone(), (*old).clone())),
            };
            let is_known = found.iter().any(|other| other.volume == first.volume);
            if first.replaces.is_some() || first.owner.is_some() && !is_known {
                found.push(first);
            }
        }
    }
    found
}

/// Refuses an empty volume at a path where a running task has data in a volume without a name.
pub(super) async fn refuse_lost_anonymous(
    cluster: &Cluster,
    connected: &mut Connected<'_>,
    plan: &Plan,
    actual: &Actual,
) -> Result<()> {
    for step in plan
        .steps
        .iter()
        .filter(|it| matches!(it.action, Action::Update { .. }))
    {
        let running = actual
            .services
            .get(&step.name)
            .filter(|it| it.tasks.is_some_and(|(count, _)| count > 0));
        let Some((found, spec)) = running.zip(step.spec()) else {
            continue;
        };
        let paths = anonymous_volumes::paths(&connected.engines, &found.spec).await;
        for new in Service::of(spec).mounts {
            let first = FirstMount {
                service: step.name.clone(),
                volume: new.source,
                is_mirrored: new.kind == Kind::Mirrored,
                owner: None,
                replaces: None,
            };
            let is_kept = matches!(new.kind, Kind::Named | Kind::Mirrored) && !new.is_disposable;
            if is_kept && paths.contains(&new.target) && first.is_empty(cluster, connected).await? {
                let error = anyhow!(
                    "service {} has its data at {} in a volume without a name, and volume {} is empty; no service was changed",
                    step.name,
                    new.target,
                    first.volume
                );
                return Err(CommandError::from(error)
                    .hint("`hive status` prints the commands that copy the data; do not stop the service, which deletes it")
                    .hint(format!("to start without the data instead, run `hive docker service rm {}`", step.name)));
            }
        }
    }
    Ok(())
}

impl FirstMount {
    fn description(&self) -> String {
        let kind = if self.is_mirrored {
            "mirrored"
        } else {
            "local"
        };
        format!("the {kind} volume {}", self.volume)
    }

    /// What a plan says about it.
    pub fn note(&self) -> Option<String> {
        Some(format!(
            "service {} changes from {} to {}, which is refused while that is empty",
            self.service,
            self.replaces.as_ref()?.1.source,
            self.description()
        ))
    }

    pub async fn prepare(
        &self,
        context: &Context<'_>,
        cluster: &Cluster,
        connected: &mut Connected<'_>,
    ) -> Result<()> {
        claim::before_change(context.global)?;
        let is_empty = self.is_empty(cluster, connected).await?;
        let Some((service, old)) = self.replaces.as_ref().filter(|_| is_empty) else {
            return Ok(());
        };
        let (volume, source) = (&self.volume, &old.source);
        let mut error = CommandError::from(anyhow!(
            "service {service} has its data in {source}, and {} is empty; no service was changed",
            self.description()
        ));
        if self.is_mirrored && old.kind != Kind::Mirrored {
            error = error
                .hint(format!("find its host with `hive ps {service}`, stop it with `hive docker service scale {service}=0`, and wait until its container has exited"))
                .hint(format!(
                    "run `hive volumes import {volume} --from HOST:{source} --ssh-config {} --final`, repeat this command, and check that `hive ps {}` has tasks again",
                    ssh_files::config_file(&context.private).display(),
                    self.service
                ));
        } else if old.kind != Kind::Bind {
            error = error.hint(format!(
                "to keep the data, mount {source} as before; in a stack, give the volume `name: {source}`"
            ));
        }
        Err(error.hint(format!(
            "to start without the data instead, run `hive docker service rm {service}`"
        )))
    }

    /// Whether the volume has no content. If so, it gets its owner.
    async fn is_empty(&self, cluster: &Cluster, connected: &mut Connected<'_>) -> Result<bool> {
        match self.is_mirrored || self.owner.is_some() {
            true => self.initialize(cluster, connected).await,
            false => Ok(connected
                .filled(&[self.volume.as_str()].into())
                .await?
                .is_empty()),
        }
    }

    /// Runs the script on the first host that can mount the volume, and returns whether it is empty.
    async fn initialize(&self, cluster: &Cluster, connected: &mut Connected<'_>) -> Result<bool> {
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
        let command = shlex::try_join(words)?;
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
    use bollard::models::ServiceSpec;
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
        serde_json::from_value(
            json!({"Name": "db", "TaskTemplate": {"ContainerSpec": {"Mounts": mounts}}}),
        )
        .unwrap()
    }

    #[test]
    fn only_a_volume_that_hides_other_data_replaces_it() {
        for (old, new, expected) in [
            ("local:a:/d", "drbd:b:/d/", "a"),
            ("local:a:/d", "drbd:a:/d", "a"),
            ("local:a:/d/e", "drbd:b:/d", "a"),
            ("local:a:/d", "local:a:/d drbd:b:/d/e", "a"),
            ("local:a:/d/e", "local:a:/d/e drbd:b:/d", ""),
            ("local:a:/d", "drbd:b:/data", ""),
            ("drbd:a:/d", "drbd:b:/d", "a"),
            ("drbd:a:/d", "local:a:/d", "a"),
            ("local:a:/d", "local:b:/d", "a"),
            ("local:a:/d", "local:a:/e", ""),
            ("local:a:/d", "nas:b:/d", ""),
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
            let replaced = of(&plan, &actual, &desired, &Owners::new())
                .into_iter()
                .filter_map(|first| Some(first.replaces?.1.source));
            assert_eq!(String::from_iter(replaced), expected, "{old} to {new}");
        }
    }
}
