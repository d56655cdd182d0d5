//! The `initialize-services` phase.

use std::collections::BTreeMap;

use anyhow::{Context as _, anyhow};
use bollard::models::Task;
use hive_roles::ansible::{Ansible, Container, Play};
use hive_site::service::model::Service;

use crate::error::{CommandError, Result};
use crate::output;
use crate::site::pending::Pending;
use crate::site::phase_context::Context;
use crate::swarm::cluster::tasks::Running;
use crate::swarm::cluster::{Cluster, session};

/// The selected services that have `initialize_roles`, in order of definition.
pub fn services(context: &Context<'_>) -> Result<Vec<Service>> {
    let mut services = Vec::from_iter(super::selected(context)?.0.services.into_values());
    services.retain(|service| !service.initialize_roles.is_empty());
    services.sort_by(|a, b| a.defined.cmp(&b.defined));
    Ok(services)
}

/// Applies `initialize_roles` in the first running task of each selected service. Services take turns,
/// because a role may use what an earlier one left behind.
pub fn phase(context: &Context<'_>) -> Result<()> {
    let services = services(context)?;
    if context.folder.root.join("initialize-services.yml").exists() {
        output::warn("initialize-services.yml is not run; move its tasks to `initialize_roles`");
    }
    if services.is_empty() {
        output::say("No service has initialize_roles: nothing to do.");
        return Ok(());
    }
    if context.options.check {
        // Ansible's check mode skips `raw`, so it fails in a container that has no Python yet.
        for service in services {
            output::say(&format!(
                "{}: would apply {}",
                service.name,
                service.initialize_roles.join(", ")
            ));
        }
        return Ok(());
    }
    let names = Vec::from_iter(services.iter().map(|service| service.name.as_str())).join(", ");
    let needed =
        |error: CommandError| error.hint(format!("these services have initialize_roles: {names}"));
    let installed = super::ansible(context.folder, &context.variables).require_for_containers();
    installed.map_err(|error| needed(error.into()))?;
    let ansible = super::prepare(context)?;
    let _tunnels = crate::site::proxy::forward(context)?;
    let work = async {
        let cluster = Cluster::connect(&context.private, context.stage)
            .await
            .map_err(needed)?;
        let (mut skipped, mut causes) = (Vec::new(), Vec::new());
        for service in &services {
            let running = Running::read(&*cluster.manager().await).await?;
            match running.running_task(&service.name) {
                Ok(task) => {
                    initialize(&cluster, &ansible, service, &running, task).await?;
                    Pending::update(&context.private, |pending| {
                        pending.initialize.remove(&service.name);
                    })?;
                    output::say(&format!("{}: initialized", service.name));
                }
                Err(error) => {
                    skipped.push(service.name.as_str());
                    causes.push(error.last_cause());
                }
            }
        }
        let Some(first) = skipped.first() else {
            return Ok(());
        };
        let error =
            anyhow!(causes.join("\n")).context(format!("not initialized: {}", skipped.join(", ")));
        Err(CommandError::from(error).hint(format!(
            "`hive ps {first}` shows task states and errors; once they run, use `hive initialize-services -l {}`",
            skipped.join(",")
        )))
    };
    session::run_part(work, || {
        "interrupted; some roles may be partly applied".into()
    })?;
    // Roles may have generated passwords in the site directory.
    crate::repository::update_kit(context);
    Ok(())
}

async fn initialize(
    cluster: &Cluster,
    ansible: &Ansible,
    service: &Service,
    running: &Running,
    task: &Task,
) -> Result<()> {
    let link = cluster
        .host(running.host(task).context("the task has no node")?)
        .await?;
    // Tasks of a global service have a node ID in place of the slot.
    let slot = task
        .slot
        .map(|slot| slot.to_string())
        .or(task.node_id.clone())
        .unwrap_or_default();
    let container = Container {
        host: &service.name,
        name: &format!(
            "{}.{slot}.{}",
            service.name,
            task.id.as_deref().unwrap_or_default()
        ),
        socket: link.socket(),
        environment: &BTreeMap::new(),
        standalone: service.standalone,
    };
    let play = Play::in_container(container, &service.initialize_roles);
    ansible
        .run(&play)
        .await
        .with_context(|| format!("initializing {}", service.name))?;
    Ok(())
}
