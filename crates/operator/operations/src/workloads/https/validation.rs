//! Starts Caddy with a new configuration in a container of its own, before that configuration is stored in the swarm.

use anyhow::{Context as _, anyhow};
use bollard::models::{ContainerCreateBody, HostConfig, ServiceSpec, TaskSpecContainerSpec};
use bollard::query_parameters::{
    CreateContainerOptions, RemoveContainerOptions, StartContainerOptions,
};
use hive_deploy::desired::{Content, Desired, DesiredMaterial};
use hive_deploy::plan::{Kind, Plan};
use hive_site::service::https::{CADDYFILE_VARIABLE, ISSUER, SERVICE};

use super::caddyfile_of;
use super::container::{Container, Outcome};
use crate::error::{CommandError, Result};
use crate::output;
use crate::workloads::deployment::connected::Connected;

/// The container removes itself after this many seconds, should the command be interrupted.
const LIFETIME: &str = "900";
const SECRETS: &str = "/run/secrets";

/// Refuses a configuration with which Caddy does not start. A preview is checked only if a host has the image.
pub(crate) async fn validate(
    connected: &Connected<'_>,
    plan: &Plan,
    desired: &Desired,
    is_preview: bool,
) -> Result<()> {
    let touched = plan.touched_services();
    for (service, flag) in [(SERVICE, ""), (ISSUER, " --issuer")] {
        let mut steps = plan
            .steps
            .iter()
            .filter(|step| step.kind == Kind::Service && touched.contains(&step.name));
        let Some(spec) = steps
            .find(|step| step.name == service)
            .and_then(|step| step.spec())
        else {
            continue;
        };
        match start_caddy(connected, service, spec, desired, is_preview).await? {
            None => output::warn(&format!(
                "the configuration of {service} is not validated, because no reachable host has its image yet"
            )),
            Some(Outcome {
                is_success: true, ..
            }) => {}
            Some(Outcome { output, .. }) => {
                let error =
                    anyhow!(output).context("Caddy rejects the new routes; no service was changed");
                return Err(CommandError::from(error).hint(format!(
                    "check `caddy` of the services, and `options` and `sites` of `hive_https`; `hive caddyfile{flag}` prints the file"
                )));
            }
        }
    }
    Ok(())
}

async fn start_caddy(
    connected: &Connected<'_>,
    service: &'static str,
    spec: &ServiceSpec,
    desired: &Desired,
    is_preview: bool,
) -> Result<Option<Outcome>> {
    let task = spec
        .task_template
        .as_ref()
        .and_then(|task| task.container_spec.as_ref());
    let Some((task, caddyfile)) = task.zip(caddyfile_of(spec)) else {
        return Ok(None);
    };
    let Some(container) = create(connected, service, task).await? else {
        return Ok(None);
    };
    let work = async {
        let started = container
            .docker
            .start_container(&container.id, None::<StartContainerOptions>)
            .await;
        started.with_context(|| {
            format!(
                "starting a container on {} to validate {service}",
                container.host
            )
        })?;
        match container.has_program().await? {
            true => {}
            false if is_preview => return Ok(None),
            false => {
                let error = anyhow!(
                    "the image of {service} is from an earlier release of hive; no service was changed"
                );
                return Err(
                    CommandError::from(error).hint("run `hive apply`, which builds it first")
                );
            }
        }
        let mut subcommand = "validate";
        for (path, content) in files(task, desired) {
            // Only the swarm knows an external secret, and Caddy may not start without it.
            if content.is_none() {
                subcommand = "parse";
            }
            let written = container.write(&path, content.unwrap_or_default()).await?;
            if !written.is_success {
                return Err(anyhow!(written.output)
                    .context(format!("writing {path} to validate {service}"))
                    .into());
            }
        }
        container.program(subcommand, caddyfile).await.map(Some)
    };
    let outcome = work.await;
    let options = RemoveContainerOptions {
        force: true,
        ..RemoveContainerOptions::default()
    };
    // If this fails, the container removes itself later.
    drop(
        container
            .docker
            .remove_container(&container.id, Some(options))
            .await,
    );
    outcome
}

/// Creates a container without a network on the first host that has the image.
async fn create(
    connected: &Connected<'_>,
    service: &'static str,
    task: &TaskSpecContainerSpec,
) -> Result<Option<Container>> {
    let environment = task
        .env
        .iter()
        .flatten()
        .filter(|entry| !entry.starts_with(CADDYFILE_VARIABLE));
    let body = ContainerCreateBody {
        image: task.image.clone(),
        entrypoint: Some(vec!["sleep".into(), LIFETIME.into()]),
        user: task.user.clone(),
        env: Some(environment.cloned().collect()),
        host_config: Some(HostConfig {
            auto_remove: Some(true),
            init: Some(true),
            network_mode: Some("none".into()),
            tmpfs: Some([(SECRETS.into(), String::new())].into()),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    };
    for (host, docker) in &connected.engines {
        let id = match docker
            .create_container(None::<CreateContainerOptions>, body.clone())
            .await
        {
            Err(bollard::errors::Error::DockerResponseServerError {
                status_code: 404, ..
            }) => continue,
            created => {
                created
                    .with_context(|| {
                        format!("creating a container on {host} to validate {service}")
                    })?
                    .id
            }
        };
        return Ok(Some(Container {
            service,
            host: host.clone(),
            id,
            docker: docker.clone(),
        }));
    }
    Ok(None)
}

/// The paths of a task's secrets and configs, with their content if it is known.
fn files<'d>(
    task: &TaskSpecContainerSpec,
    desired: &'d Desired,
) -> Vec<(String, Option<&'d [u8]>)> {
    let file = |directory: &str, target: &str, materials: &'d [DesiredMaterial], name: &str| {
        let path = std::path::Path::new(directory)
            .join(target)
            .to_string_lossy()
            .into_owned();
        match materials
            .iter()
            .find(|material| material.name == name)
            .map(|material| &material.content)
        {
            Some(Content::Bytes(bytes)) => (path, Some(bytes.as_slice())),
            _ => (path, None),
        }
    };
    let secrets = task.secrets.iter().flatten().filter_map(|grant| {
        let target = grant.file.as_ref()?.name.as_ref()?;
        Some(file(
            SECRETS,
            target,
            &desired.secrets,
            grant.secret_name.as_ref()?,
        ))
    });
    let configs = task.configs.iter().flatten().filter_map(|grant| {
        let target = grant.file.as_ref()?.name.as_ref()?;
        Some(file(
            "/",
            target,
            &desired.configs,
            grant.config_name.as_ref()?,
        ))
    });
    secrets.chain(configs).collect()
}
