//! Finds the volumes that are local on a stage's only swarm node, so that reading the site leaves them as they are.

use std::collections::BTreeSet;
use std::fs;

use bollard::models::{Mount, MountType, ServiceSpec};
use bollard::query_parameters::{ListServicesOptions, ListVolumesOptions};
use hive_deploy::from_site::mirrored::DRIVER;
use hive_inventory::image::DrbdModule;
use hive_records::Records;
use hive_repository::request::Capabilities;
use hive_seeds::machines::are_here;
use hive_seeds::seeds::document;
use hive_site::service::SingleNode;
use hive_site::{Host, Provider};
use hive_volumes::replicas;

use super::cluster::Link;
use super::manager::Manager;
use crate::error::Result;
use crate::site::outside::{self, SINGLE_NODE};
use crate::site::phase_context::Context;
use crate::{context_folder, output, remote, ssh_files};

/// On a service that `hive volumes convert` has stopped: the volume, `=`, and its number of replicas if it has one.
pub(crate) const CONVERTING: &str = "hive.converting";
/// In seconds.
const CONNECT_TIMEOUT: u64 = 20;

pub(crate) fn volume_mounts(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    let containers = spec
        .task_template
        .iter()
        .flat_map(|task| &task.container_spec);
    let mounts = containers.flat_map(|container| container.mounts.iter().flatten());
    mounts.filter(|mount| mount.typ == Some(MountType::VOLUME))
}

pub(crate) fn is_mirrored(mount: &Mount) -> bool {
    let options = mount.volume_options.as_ref();
    options.and_then(|options| options.driver_config.as_ref()?.name.as_deref()) == Some(DRIVER)
}

/// The volumes whose data is local, given the names of Docker's volumes of other drivers.
///
/// A local volume counts beside a record while its conversion is unfinished. It never hides a volume that a service
/// mounts as mirrored, or that has had a peer.
fn local(
    mut names: BTreeSet<String>,
    services: &[ServiceSpec],
    records: &Records,
) -> BTreeSet<String> {
    let mounts = || services.iter().flat_map(volume_mounts);
    // Docker creates a volume only when a task starts.
    let mounted = mounts().filter_map(|mount| mount.source.clone());
    names.extend(mounted.filter(|name| !records.volumes.contains_key(name)));
    names.retain(|name| {
        let record = records.volumes.get(name);
        record.is_none_or(|record| replicas::is_single(&record.state))
            && !mounts().any(|mount| mount.source.as_ref() == Some(name) && is_mirrored(mount))
    });
    names
}

async fn read(link: &Link) -> Result<SingleNode> {
    let docker = link.docker();
    let (volumes, services, records) = tokio::try_join!(
        docker.list_volumes(None::<ListVolumesOptions>),
        docker.list_services(None::<ListServicesOptions>),
        hive_records::list(&docker)
    )?;
    let services = Vec::from_iter(services.into_iter().filter_map(|service| service.spec));
    for spec in &services {
        if let Some((volume, _)) =
            (spec.labels.as_ref()).and_then(|all| all.get(CONVERTING)?.split_once('='))
        {
            let name = spec.name.as_deref().unwrap_or_default();
            output::warn(&format!(
                "service {name} is stopped until `hive volumes convert {volume}` completes"
            ));
        }
    }
    let others = volumes
        .volumes
        .into_iter()
        .flatten()
        .filter(|volume| volume.driver != DRIVER);
    let mut seen = SingleNode::default();
    seen.local = local(
        others.map(|volume| volume.name).collect(),
        &services,
        &records,
    );
    seen.recorded = records.volumes.into_keys().collect();
    Ok(seen)
}

/// Whether the host can create a volume with one replica.
pub(crate) fn is_supported(context: &Context<'_>, host: &Host) -> Result<bool> {
    let (private, stage) = (&context.private, context.stage);
    let here = stage.provider == Provider::Qemu || are_here(private, stage);
    if document::mirrored(stage, host, here).is_none() {
        return Ok(false);
    }
    // An older host may not know the request, which differs from a failure of ssh.
    let words = ["sudo -n hived repository request 2>/dev/null || true"];
    let ssh = remote::on_host(
        &ssh_files::config_file(private),
        &host.name,
        CONNECT_TIMEOUT,
        &words,
    );
    let request = serde_json::to_vec(&hive_repository::request::Request::Capabilities)?;
    let response = serde_json::from_slice::<Capabilities>(&ssh.stdin(request).output()?.stdout);
    Ok(response.is_ok_and(|capabilities| capabilities.single_replica))
}

/// Renews the stage directory's record of the node.
pub(crate) fn observe(
    context: &Context<'_>,
    manager: &mut Manager,
    is_preview: bool,
) -> Result<()> {
    let stage = context.stage;
    let nodes = Vec::from_iter(stage.hosts().iter().filter(|host| host.is_hive()));
    let [host] = nodes[..] else {
        return Ok(());
    };
    if stage.drbd.module != DrbdModule::Kernel || document::mirrored(stage, host, false).is_none() {
        return Ok(());
    }
    let mut seen = match manager.block_on(read) {
        // The command reports an unreachable swarm itself.
        Err(_) if is_preview => return Ok(()),
        seen => seen?,
    };
    seen.is_unsupported = !is_supported(context, host)?;
    match seen == outside::single_node(&context.private) {
        true => Ok(()),
        false => context_folder::write(
            &context.private.path(SINGLE_NODE),
            0o600,
            &serde_json::to_vec(&seen)?,
        ),
    }
}

/// Removes the record of a stage whose machines are gone.
pub(crate) fn forget(context: &Context<'_>) {
    // It usually does not exist. One that remains is renewed once there is a swarm.
    drop(fs::remove_file(context.private.path(SINGLE_NODE)));
}

#[cfg(test)]
mod tests {
    use hive_volumes::{Part, PartKind, Record};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_local_volume_counts_unless_the_data_is_mirrored() {
        let record = |peer: Option<PartKind>| {
            let identity = json!({"version": 1, "name": "db", "birthmark": "0000000000000002", "id": 2, "file_system": "xfs",
                "group": "vg", "pool": "pool", "module": "drbd84", "peers": 1, "secret": "s"});
            let state = json!({"turn": 1, "size": 1, "on_no_quorum": "io-error", "birth": "formatted",
                "hosts": {"a": {"node_id": 0, "kind": "copy"}}, "lease": {"holder": null, "current": ["a"], "epoch": 0}});
            let mut record = Record {
                identity: serde_json::from_value(identity).unwrap(),
                state: serde_json::from_value(state).unwrap(),
                config: String::new(),
                version: 0,
            };
            record
                .state
                .hosts
                .extend(peer.map(|kind| ("b".into(), Part::new(1, kind))));
            Some(record)
        };
        let service = |driver: Option<&str>| {
            let mount = json!({"Type": "volume", "Source": "db", "VolumeOptions": {"DriverConfig": {"Name": driver}}});
            Some(
                serde_json::from_value(
                    json!({"TaskTemplate": {"ContainerSpec": {"Mounts": [mount]}}}),
                )
                .unwrap(),
            )
        };
        for (case, in_docker, service, record, is_local) in [
            ("new", false, None, None, false),
            ("of release 0.4.0", true, service(None), None, true),
            ("without its service", true, None, None, true),
            ("never mounted", false, service(None), None, true),
            ("being copied", true, service(None), record(None), true),
            ("switched", false, service(None), record(None), false),
            (
                "hidden by accident",
                true,
                service(Some(DRIVER)),
                record(None),
                false,
            ),
            (
                "after losing a peer",
                true,
                service(None),
                record(Some(PartKind::Copy)),
                false,
            ),
        ] {
            let mut records = Records::default();
            records
                .volumes
                .extend(record.map(|record| ("db".to_owned(), record)));
            let names = BTreeSet::from_iter(in_docker.then(|| "db".to_owned()));
            assert_eq!(
                local(names, service.as_slice(), &records).contains("db"),
                is_local,
                "{case}"
            );
        }
    }
}
