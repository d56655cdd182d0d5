//! The scratch volume, and the service that writes to it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use bollard::Docker;
use bollard::errors::Error::DockerResponseServerError;
use bollard::models::ServiceSpec;
use futures_util::future::try_join_all;
use hive_deploy::desired::{Desired, DesiredService};
use hive_deploy::from_site::mirrored::{self, Reach};
use hive_inventory::image::DrbdModule;
use hive_site::Host;
use hive_volumes::plan::Wanted;
use serde_json::json;

use super::wait;
use crate::doctor::run;
use crate::error::Result;
use crate::site::phase_context::Context;
use crate::storage::mirrored::build::Mirrored;
use crate::storage::mirrored::there;
use crate::swarm::cluster::Cluster;
use crate::workloads::deployment::account::Account;
use crate::workloads::deployment::connected::{Connected, told};

/// Of both the volume and the service.
pub const NAME: &str = "hive-doctor-failover";
pub const WRITER: &str = include_str!("writer.py");
/// It has only links to the host's programs. Swarm tries to pull it, which this name makes fail at once.
const IMAGE: &str = "localhost:1/hive-doctor-failover";

fn volume(id: u8) -> Wanted {
    Wanted {
        name: NAME.into(),
        declared: "hive doctor failover".into(),
        size: 64 << 20,
        file_system: "ext4".into(),
        id: id.into(),
        diskless: BTreeSet::new(),
        group: None,
    }
}

fn service(module: DrbdModule) -> Result<ServiceSpec> {
    let spec = serde_json::from_value(json!({
        "Name": NAME,
        "TaskTemplate": {
            "ContainerSpec": {
                "Image": IMAGE,
                "Command": ["/usr/bin/python3", "-Ic", WRITER, "write"],
                "Mounts": [
                    {"Type": "bind", "Source": "/usr", "Target": "/usr", "ReadOnly": true},
                    {"Type": "volume", "Source": NAME, "Target": "/volume"},
                ],
            },
            "Networks": [{"Target": "host"}],
            "RestartPolicy": {"Delay": 1_000_000_000},
        },
    }))?;
    let mut desired = Desired::default();
    desired.services.push(DesiredService {
        name: NAME.into(),
        spec,
        keep_replicas: false,
    });
    mirrored::complete(
        &mut desired,
        |_| true,
        if module == DrbdModule::Kernel {
            Reach::WithCopies
        } else {
            Reach::Everywhere
        },
    );
    Ok(desired.services.remove(0).spec)
}

/// Treats an HTTP status as success, since a request may be repeated.
fn allowing<T>(
    status: u16,
    result: Result<T, bollard::errors::Error>,
) -> Result<(), bollard::errors::Error> {
    match result {
        Err(DockerResponseServerError { status_code, .. }) if status_code == status => Ok(()),
        result => result.map(drop),
    }
}

async fn on_all_nodes(context: &Context<'_>, script: &str) -> Result<()> {
    let command = ["sh", "-ec", script, IMAGE, NAME];
    try_join_all(
        context
            .stage
            .service_nodes()
            .map(|host| run(context, host, &command)),
    )
    .await?;
    Ok(())
}

/// Creates whatever does not exist.
pub async fn create(context: &Context<'_>, timeout: Duration) -> Result<()> {
    on_all_nodes(context, r#"cd /; docker image inspect "$0" || tar -c --no-recursion bin lib* | docker import - "$0"; sync -f /var"#).await?;
    let cluster = Cluster::connect(&context.private, context.stage).await?;
    let (connected, account) = (
        &mut Connected::to_swarm(&cluster).await,
        &Account::default(),
    );
    let (actual, records) = (
        connected.actual(false).await?,
        there::records(&mut connected.swarm).await?,
    );
    // The inventory's volumes take the lowest free IDs.
    let is_free = |id: &u8| {
        records
            .volumes
            .iter()
            .all(|(name, record)| name == NAME || record.identity.id != *id)
    };
    let id = (1..=u8::MAX)
        .rfind(is_free)
        .context("all device IDs are in use, so the scratch volume cannot be created")?;
    let mut plan = Mirrored::scratch(context, connected, &actual, volume(id)).await?;
    plan.write(context.global, connected, account).await?;
    plan.wait(connected, timeout.as_secs(), account).await?;
    let spec = &service(context.stage.drbd.module)?;
    let create = |docker: Docker| async move {
        allowing(409, docker.create_service(spec.clone(), None).await)
    };
    connected
        .swarm
        .ask("creating the writer", create)
        .await
        .map_err(told)
}

/// The writer's file, from the host that has it mounted.
pub async fn read(context: &Context<'_>, host: &Host) -> Result<String> {
    Ok(run(
        context,
        host,
        &["cat", &format!("/var/lib/hive/volumes/{NAME}/data/records")],
    )
    .await?)
}

/// Removes whatever exists, and waits for hosts that are restarting.
pub async fn remove(context: &Context<'_>, timeout: Duration) -> Result<()> {
    let cluster = wait("a manager", timeout, async || {
        Cluster::connect(&context.private, context.stage).await
    })
    .await?;
    let delete = |docker: Docker| async move { allowing(404, docker.delete_service(NAME).await) };
    Connected::to_swarm(&cluster)
        .await
        .swarm
        .ask("removing the writer", delete)
        .await
        .map_err(told)?;
    // Swarm can forget a container that was running during a reset.
    let script = r#"image=$(docker image ls -q "$0"); [ -n "$image" ] || exit 0
        docker ps -aq --filter "label=com.docker.swarm.service.name=$1" | xargs -r docker rm --force
        docker image rm "$0""#;
    wait("the writer to stop on all hosts", timeout, async || {
        on_all_nodes(context, script).await
    })
    .await?;
    wait("the removal of the scratch volume", timeout, async || {
        let (connected, account) = (
            &mut Connected::to_all(&cluster, "waiting for it").await,
            &Account::default(),
        );
        let actual = connected.actual(true).await?;
        let mut plan = Mirrored::removal(context, connected, &actual, vec![volume(0)], &[]).await?;
        plan.write(context.global, connected, account).await?;
        plan.wait(connected, timeout.as_secs(), account).await
    })
    .await
}
