//! Garbage collection of the site registry: when it runs, and which images it keeps.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use anyhow::{Context as _, anyhow};
use bollard::models::{Node, NodeState, ServiceSpec, Task, TaskState};
use hive_builder::lock::images::ImageLock;
use hive_site::service::ImageBase;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::registry;
use crate::error::Result;
use crate::output;
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::swarm::claim;
use crate::swarm::cluster::json;
use crate::swarm::manager::Manager;

const AUTOMATIC: &str = "hive_registry_gc";
const KEEP_TAGS: &str = "hive_registry_keep_tags";

struct Settings {
    is_automatic: bool,
    keep_tags: Option<NonZeroU32>,
}

impl Settings {
    fn of(context: &Context<'_>) -> Result<Self> {
        let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
        let variables = Variables::new(context, &evaluation);
        let count = variables.text(KEEP_TAGS)?.map(|text| text.parse());
        let invalid = |_| variables.invalid(KEEP_TAGS, &[], "expected a number of at least 1");
        Ok(Self {
            is_automatic: variables.truth(AUTOMATIC)?.unwrap_or(true),
            keep_tags: count.transpose().map_err(invalid)?,
        })
    }
}

/// bollard's type lacks `PreviousSpec`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Service {
    spec: Option<ServiceSpec>,
    previous_spec: Option<ServiceSpec>,
}

/// Deletes the images that nothing needs, and returns the bytes freed. The caller has the stage lock.
pub fn collect(context: &Context<'_>) -> Result<u64> {
    let settings = Settings::of(context)?;
    let in_use = swarm_images(&mut Manager::new(&context.private, context.stage)?)?;
    delete(context, &settings, "gc", in_use)
}

/// Collects at most once a day. Call it before a push, since only pushes make the registry grow. It never fails the push.
pub fn collect_if_due(context: &Context<'_>) {
    // This also fails on an older image, and if the host is unreachable, which the push reports.
    if context.options.check || registry::manage(context, "gc-due", String::new()).is_err() {
        return;
    }
    match collect_aged(context) {
        Ok(0) => {}
        Ok(freed) => output::say(&format!("registry: freed {}", output::size(freed))),
        Err(error) => output::warn(&format!(
            "skipping the registry's garbage collection: {}",
            error.last_cause()
        )),
    }
}

fn collect_aged(context: &Context<'_>) -> Result<u64> {
    let settings = Settings::of(context)?;
    if !settings.is_automatic {
        return Ok(0);
    }
    let manager = &mut Manager::new(&context.private, context.stage)?;
    claim::try_locked(context.global, manager, "images gc", |manager| {
        let state = |node: Node| node.status?.state;
        let mut states = list(manager, "nodes")?.into_iter().map(state);
        if states.any(|state| state != Some(NodeState::READY)) {
            return Err(anyhow!("a swarm node is down").into());
        }
        match swarm_images(manager)? {
            // A swarm without services is about to be deployed or restored.
            none if none.is_empty() => Ok(0),
            in_use => delete(context, &settings, "gc-aged", in_use),
        }
    })
}

fn list<T: DeserializeOwned>(manager: &mut Manager, objects: &str) -> Result<Vec<T>> {
    manager.block_on(async |link| {
        let response = json::ask(link.socket(), &format!("GET /{objects}"), "").await;
        let response = response.with_context(|| format!("listing the swarm's {objects}"))?;
        Ok(serde_json::from_value(response)?)
    })
}

/// The images of all services, which include jobs and stacks, and of their rollbacks and snapshots. After failed updates, a task may
/// run an even older one.
fn swarm_images(manager: &mut Manager) -> Result<BTreeSet<String>> {
    let services = list::<Service>(manager, "services")?.into_iter();
    let specs = services.flat_map(|service| [service.spec, service.previous_spec]);
    let tasks = list::<Task>(manager, "tasks")?.into_iter();
    let tasks = tasks.filter(|task| task.desired_state == Some(TaskState::RUNNING));
    let templates = (specs.map(|spec| spec?.task_template)).chain(tasks.map(|task| task.spec));
    let images = templates.filter_map(|template| template?.container_spec?.image);
    let kept = manager.block_on(async |link| {
        let engine = hive_docker::Engine::at(link.socket().to_owned());
        let read = move || hive_snapshots::checkpoints::images(&engine);
        Ok(tokio::task::spawn_blocking(read).await??)
    })?;
    Ok(images.chain(kept).collect())
}

fn delete(
    context: &Context<'_>,
    settings: &Settings,
    subcommand: &str,
    mut needed: BTreeSet<String>,
) -> Result<u64> {
    for service in super::services(context)?.services.values() {
        needed.insert(service.image.reference().to_owned());
        if let Some(build) = service.build_on(context.stage.name)
            && let ImageBase::Reference(base) = build.base()
        {
            needed.insert(base);
        }
    }
    for entry in ImageLock::load(&context.folder.root)?.entries() {
        needed.insert(format!("{}@{}", entry.key().reference, entry.pin().digest));
    }
    let registry = registry::connect(context)?;
    let mut keep = Vec::from_iter(needed.iter().cloned());
    if let Some(count) = settings.keep_tags {
        // A tag may have moved since a service pinned it, and the next deployment resolves it again.
        let pinned = needed.iter().filter_map(|image| image.split_once('@'));
        keep.extend(pinned.map(|(tag, _)| tag.to_owned()));
        let list = registry::keep_list(&registry, &keep)?;
        registry::manage(context, &format!("untag {count}"), list).map_err(|error| {
            error.hint(format!(
                "on an older image, `{KEEP_TAGS}` needs `hive upgrade`"
            ))
        })?;
    }
    registry::sweep(context, &registry, subcommand, keep)
}
