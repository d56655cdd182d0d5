//! Finds the updates in a plan that would undo a change which the site does not know: a rollback, a release, or an image
//! that another checkout deployed. All of this is read from the swarm, so it holds for every checkout.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use bollard::models::{ServiceSpec, ServiceUpdateStatusStateEnum as Update};
use hive_access::history;
use hive_access::release::repository;
use hive_deploy::actual::Actual;
use hive_deploy::desired::Desired;
use hive_deploy::plan::{self, Action, Images, Kind, Plan, Request, Step};
use hive_deploy::split_image;
use hive_docker::Engine;

use super::choice::{Choice, Origin};
use super::describe::{image_change, is_older};
use super::{Selection, copies};
use crate::error::Result;
use crate::swarm::cluster::{Cluster, json};

/// A plan, and what it was made from.
type Planned<'a> = (&'a Plan, &'a Desired, &'a Actual, &'a Images);

/// The attributes that an update changes.
fn paths(step: &Step) -> BTreeSet<&str> {
    let Action::Update { changes, .. } = &step.action else {
        return BTreeSet::new();
    };
    // `update` only resumes a paused update.
    let paths = changes.iter().map(|change| change.path.as_str());
    paths.filter(|path| *path != "update").collect()
}

/// The attributes that `step` would set to the value from which the service was rolled back by hand. Swarm keeps that
/// definition only after a manual rollback.
async fn rolled_back<'s>(
    cluster: &Cluster,
    step: &'s Step,
    (_, desired, actual, images): Planned<'_>,
) -> Result<BTreeSet<&'s str>> {
    let (name, found) = (&step.name, &actual.services[&step.name]);
    let states = [
        Update::ROLLBACK_STARTED,
        Update::ROLLBACK_PAUSED,
        Update::ROLLBACK_COMPLETED,
    ];
    if !found.update.is_some_and(|state| states.contains(&state)) {
        return Ok(BTreeSet::new());
    }
    let link = cluster.manager().await;
    let service = json::ask(link.socket(), &format!("GET /services/{}", found.id), "").await;
    let mut service = service.with_context(|| format!("inspecting service {name}"))?;
    let Some(previous): Option<ServiceSpec> =
        serde_json::from_value(service["PreviousSpec"].take())?
    else {
        return Ok(BTreeSet::new());
    };
    let mut before = actual.clone();
    (before.services.entry(name.clone())).and_modify(|found| found.spec = previous);
    let request = Request::everything().only([name.clone()]);
    let since = plan::plan(desired, &before, images, &request)?;
    let since = (since.steps.iter()).find(|it| it.kind == Kind::Service && it.name == *name);
    let edited = since.map(paths).unwrap_or_default();
    Ok((paths(step)
        .into_iter()
        .filter(|path| !edited.contains(path)))
    .collect())
}

/// The history's lines about `hive deploy`.
async fn releases(cluster: &Cluster) -> Result<BTreeSet<String>> {
    let link = cluster.manager().await;
    let engine = Engine::at(link.socket().to_owned());
    let history = tokio::task::spawn_blocking(move || history::read(&engine)).await??;
    let entries = history.entries.into_iter();
    let releases = entries.filter(|entry| entry.command == "deploy");
    Ok(releases.flat_map(|entry| entry.changes).collect())
}

impl Selection {
    /// For each such service, what the update would undo, and how to keep it. The images of `rebuilt` services are about
    /// to be replaced.
    pub async fn reverts(
        &self,
        cluster: &Cluster,
        planned: Planned<'_>,
        rebuilt: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, String>> {
        let updates = planned.0.steps.iter();
        let updates = updates.filter(|it| it.kind == Kind::Service && !paths(it).is_empty());
        let updates = Vec::from_iter(updates);
        let releases = match updates.iter().any(|step| image_change(step).is_some()) {
            true => releases(cluster).await?,
            false => BTreeSet::new(),
        };
        let mut reverts = BTreeMap::new();
        for step in updates {
            let name = &step.name;
            let mut repeated = rolled_back(cluster, step, planned).await?;
            repeated.retain(|path| *path != "image" || !rebuilt.contains(name));
            let keep = format!("to keep it, run `hive lock --keep-running {name}`");
            let text = if repeated == ["image"].into() && self.moves_pin(name) {
                format!("this REVERTS a rollback to the running image; {keep}")
            } else if !repeated.is_empty() {
                let paths = Vec::from_iter(repeated).join(", ");
                format!("this REVERTS a rollback; to keep it, undo the edit of {paths} in the site")
            } else if self.replaces_release(step, &releases) {
                "this REVERTS a release of `hive deploy`; to keep it, write its tag in the inventory, or list the service in `keep_running_tag`".to_owned()
            } else if self.returns_to_earlier_tag(step) {
                "this REVERTS a tag that the site does not know, as on an older branch; to keep it, write it in the inventory".to_owned()
            } else if self.replaces_unknown(step) {
                format!(
                    "this REVERTS an image that hive.lock does not know, as on an older branch; {keep}"
                )
            } else {
                continue;
            };
            reverts.insert(name.clone(), text);
        }
        Ok(reverts)
    }

    /// Whether the lock gives a service another image under the tag that it runs.
    fn moves_pin(&self, name: &str) -> bool {
        let service = &self.services[name];
        service.origin == Origin::Registry
            && service.running_digest.is_some()
            && matches!(service.choice, Choice::Digest(_))
    }

    fn replaces_release(&self, step: &Step, releases: &BTreeSet<String>) -> bool {
        let (name, Some((old, new))) = (&step.name, image_change(step)) else {
            return false;
        };
        let (service, running) = (&self.services[name], &self.running[name]);
        let (old_tag, old_digest) = split_image(old);
        // The history is limited. Deployments pin a digest, so a bare tag from a registry is a release too.
        let is_release = releases.contains(&format!("service {name} updated: image {running}"))
            || old_digest.is_none()
                && old_tag != service.key.reference
                && !self.hosts.is_loaded(&old_tag);
        let is_edited = (self.own_entries(name)).any(|entry| entry.key() != service.key);
        let is_updated = self.moves_pin(name) && !self.replaces_unknown(step);
        is_release && repository(old) == repository(new) && !is_edited && !is_updated
    }

    /// Whether the lock says that the stage already has the tag in the definition, although it runs another.
    fn returns_to_earlier_tag(&self, step: &Step) -> bool {
        let (service, Some((old, new))) = (&self.services[&step.name], image_change(step)) else {
            return false;
        };
        let own = Vec::from_iter(self.own_entries(&step.name).map(|entry| entry.key()));
        own == [service.key.clone()]
            && split_image(old).0 != split_image(new).0
            && repository(old) == repository(new)
            && !is_older(&self.details(old), &self.details(new))
            && copies::original(old, &service.key.reference) == old
    }

    fn replaces_unknown(&self, step: &Step) -> bool {
        let service = &self.services[&step.name];
        let (Some((old, new)), Some(digest)) = (image_change(step), &service.running_digest) else {
            return false;
        };
        let old = copies::original(old, &service.key.reference);
        let old = format!("{}@{digest}", split_image(&old).0);
        let own = self.lock.own(&service.key, self.stage);
        self.moves_pin(&step.name)
            && !own.is_some_and(|entry| entry.replaces(digest))
            && !is_older(&self.details(&old), &self.details(new))
    }
}
