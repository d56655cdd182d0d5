//! The container that becomes an image.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::{Context, Result};
use bollard::Docker;
use bollard::models::{
    ContainerConfig, ContainerCreateBody, HostConfig, ImageConfig, ImageInspect,
};
use bollard::query_parameters::{
    CommitContainerOptions, CreateContainerOptions, KillContainerOptions, RemoveContainerOptions,
    StopContainerOptions,
};
use futures_util::StreamExt;
use hive_inventory::kills::BATCH_CPU_SHARES;

use super::engine::{Engine, found, message};
use super::{Job, Source};

const IDLE: &str = "while :; do sleep 3600; done";
const BOOT: &str =
    "mount -t cgroup2 cgroup2 /sys/fs/cgroup && export container=docker && exec /sbin/init";
/// What a deployed standalone service has, so that systemd also boots without `privileged`.
const CAPABILITIES: [&str; 5] = [
    "NET_ADMIN",
    "SYS_ADMIN",
    "SYSLOG",
    "SYS_PTRACE",
    "AUDIT_CONTROL",
];
/// Asks systemd to shut down (systemd(1)).
const HALT: &str = "SIGRTMIN+3";
/// Time for the services of a standalone container to stop.
const SHUTDOWN: Duration = Duration::from_secs(100);

pub(super) struct BuildContainer<'a> {
    docker: &'a Docker,
    job: &'a Job,
    id: String,
    pub name: String,
}

/// Creates the container, replacing one left by an interrupted build.
pub(super) async fn create<'a>(
    engine: &'a Engine,
    job: &'a Job,
    base: &ImageInspect,
    hosts: &[String],
) -> Result<BuildContainer<'a>> {
    let (docker, build) = (&engine.docker, &job.build);
    let name = format!("build_{}", job.name);
    remove(docker, &name).await?;
    let (script, host_config) = match build.standalone {
        true => (BOOT, for_systemd()),
        false => (IDLE, HostConfig::default()),
    };
    let body = ContainerCreateBody {
        image: base.id.clone(),
        hostname: Some(job.name.chars().take(63).collect()),
        // A commit can clear the entrypoint but not the command, so the command stays empty.
        entrypoint: Some(["/bin/sh", "-c", script].map(str::to_owned).into()),
        env: Some(
            build
                .env
                .iter()
                .map(|(name, value)| format!("{name}={value}"))
                .collect(),
        ),
        user: build
            .user
            .clone()
            .filter(|_| matches!(job.source, Source::Reference(_))),
        working_dir: build.working_dir.clone(),
        host_config: Some(HostConfig {
            privileged: Some(build.privileged),
            extra_hosts: Some(hosts.to_vec()),
            cpu_shares: Some(BATCH_CPU_SHARES.into()),
            ..host_config
        }),
        ..Default::default()
    };
    let options = CreateContainerOptions {
        name: Some(name.clone()),
        ..Default::default()
    };
    let created = docker.create_container(Some(options), body).await;
    let id = created
        .map_err(message)
        .context("creating the build container")?
        .id;
    Ok(BuildContainer {
        docker,
        job,
        id,
        name,
    })
}

fn for_systemd() -> HostConfig {
    let tmpfs = ["/run", "/sys/fs/cgroup"].map(|path| (path.to_owned(), "exec".to_owned()));
    HostConfig {
        cap_add: Some(CAPABILITIES.map(str::to_owned).into()),
        security_opt: Some(vec!["apparmor=unconfined".to_owned()]),
        tmpfs: Some(tmpfs.into()),
        ..Default::default()
    }
}

impl BuildContainer<'_> {
    pub async fn start(&self) -> Result<()> {
        let started = self.docker.start_container(&self.id, None).await;
        started
            .map_err(message)
            .context("starting the build container")
    }

    pub async fn stop(&self) -> Result<()> {
        if self.job.build.standalone {
            let halt = KillContainerOptions {
                signal: HALT.to_owned(),
            };
            self.docker
                .kill_container(&self.id, Some(halt))
                .await
                .map_err(message)?;
            let mut exit = self.docker.wait_container(&self.id, None);
            // An init that ignores the signal is killed below.
            let _ = tokio::time::timeout(SHUTDOWN, exit.next()).await;
        }
        let now = StopContainerOptions {
            t: Some(0),
            ..Default::default()
        };
        let stopped = self.docker.stop_container(&self.id, Some(now)).await;
        stopped
            .map_err(message)
            .context("stopping the build container")
    }

    /// Tags the container's state as the job's image. Unset attributes keep the container's values.
    pub async fn commit(&self, base: ImageConfig, labels: HashMap<String, String>) -> Result<()> {
        let build = &self.job.build;
        let (entrypoint, cmd) = match build.standalone {
            true => (None, Some(vec!["/sbin/init".to_owned()])),
            false => (
                build.entrypoint.clone().or(base.entrypoint),
                build.command.clone().or(base.cmd),
            ),
        };
        let config = ContainerConfig {
            entrypoint: Some(entrypoint.unwrap_or_default()),
            cmd,
            user: build.user.clone(),
            stop_signal: build
                .stop_signal
                .clone()
                .or(build.standalone.then(|| HALT.to_owned())),
            exposed_ports: Some(build.expose.clone()),
            labels: Some(labels),
            ..Default::default()
        };
        let options = CommitContainerOptions {
            container: Some(self.id.clone()),
            repo: Some(self.job.repository.clone()),
            tag: Some("latest".to_owned()),
            ..Default::default()
        };
        let committed = self.docker.commit_container(options, config).await;
        committed
            .map(drop)
            .map_err(message)
            .context("committing the build container")
    }

    pub async fn remove(self) -> Result<()> {
        remove(self.docker, &self.id).await
    }
}

async fn remove(docker: &Docker, container: &str) -> Result<()> {
    let options = RemoveContainerOptions {
        force: true,
        v: true,
        link: false,
    };
    let removed = found(docker.remove_container(container, Some(options)).await);
    removed.map(drop).context("removing the build container")
}
