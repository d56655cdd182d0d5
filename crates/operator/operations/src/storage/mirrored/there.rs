//! What there is of mirrored volumes: records in the swarm, and what docker has beside them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use anyhow::anyhow;
use bollard::Docker;
use bollard::query_parameters::ListContainersOptions;
use futures_util::future::try_join_all;
use hive_deploy::actual::Actual;
use hive_deploy::from_site::mirrored::DRIVER;
use hive_deploy::managers::{Managers, Swarm};
use hive_inventory::volumes::VolumePeerReport;
use hive_records::Records;
use hive_volumes::plan::{There, Told};

use crate::error::{CommandError, Result};
use crate::storage::mirrored::reports::Reports;
use crate::workloads::deployment::connected::{Connected, told};

/// The records, all of which have to read: nobody may act beside one that does not.
///
/// # Errors
/// No manager answers, or a record does not read.
pub async fn records<M: Managers>(swarm: &mut Swarm<M>) -> Result<Records> {
    let records = all_records(swarm).await?;
    match records.unreadable.is_empty() {
        true => Ok(records),
        false => Err(CommandError::from(
            anyhow!(records.unreadable.join("\n"))
                .context("the swarm has invalid volume records; nothing was changed"),
        )),
    }
}

/// The records, and what is wrong with those that do not read.
pub async fn all_records<M: Managers>(swarm: &mut Swarm<M>) -> Result<Records> {
    let doing = "reading the records of volumes";
    let list = |docker: Docker| async move { hive_records::list(&docker).await };
    swarm.ask(doing, list).await.map_err(told)
}

/// For a plan. Who uses what is left out: that is asked for what is to be removed only.
pub fn there(records: Records, actual: &Actual) -> There {
    let records = records.volumes.into_values();
    let others = actual.volumes.iter().map(|(host, volumes)| {
        let others = volumes.iter().filter(|(_, volume)| volume.driver != DRIVER);
        let others = others.map(|(name, volume)| (name.clone(), volume.driver.clone()));
        (host.clone(), others.collect())
    });
    There {
        records: records
            .map(|record| (record.identity.name.clone(), record))
            .collect(),
        others: others.collect(),
        users: BTreeMap::new(),
        told: BTreeMap::new(),
    }
}

/// What hosts tell of each volume.
pub fn by_reports(reports: &Reports) -> BTreeMap<String, Told> {
    let mut all: BTreeMap<String, Told> = BTreeMap::new();
    let reports = reports.iter();
    let reports = reports.filter_map(|(host, report)| Some((host, report.as_ref().ok()?)));
    for (host, report) in reports {
        for (name, volume) in &report.volumes {
            let told = all.entry(name.clone()).or_default();
            let list = match (&volume.resource, volume.part.as_str()) {
                (Some(resource), "copy") if resource.is_up_to_date() => Some(&mut told.whole),
                (None, "none") if volume.settled => Some(&mut told.clean),
                (None, "none") if volume.trouble.is_some() => Some(&mut told.old),
                _ => None,
            };
            list.map(|list| list.insert(host.clone()));
            if let Some(resource) = &volume.resource {
                let away = |peer: &VolumePeerReport| {
                    ["Trying", "StandAlone"].contains(&peer.connection.as_str())
                };
                let alone = volume.part == "copy" && resource.peers.values().all(away);
                told.alone.extend(alone.then(|| host.clone()));
                let peers = resource.peers.iter().filter(|(_, peer)| peer.primary);
                told.used_on.extend(peers.map(|(peer, _)| peer.clone()));
                told.used_on.extend(resource.primary.then(|| host.clone()));
            }
        }
    }
    all
}

/// Who uses a volume: services that mount it, and containers of all hosts, stopped ones, too.
pub async fn users(
    connected: &Connected<'_>,
    actual: &Actual,
    volume: &str,
) -> Result<BTreeSet<String>> {
    let services = services(actual, volume).map(|name| format!("service {name}"));
    let mut users: BTreeSet<String> = services.collect();
    let asked = connected
        .engines
        .keys()
        .map(|host| containers(connected, host, volume));
    users.extend(try_join_all(asked).await?.into_iter().flatten());
    Ok(users)
}

/// Services that mount a volume.
pub fn services<'a>(actual: &'a Actual, volume: &'a str) -> impl Iterator<Item = &'a String> {
    let services = actual.services.iter().filter(move |(_, found)| {
        let task = found.spec.task_template.as_ref();
        let mounts = task.and_then(|task| task.container_spec.as_ref()?.mounts.as_ref());
        mounts
            .into_iter()
            .flatten()
            .any(|mount| mount.source.as_deref() == Some(volume))
    });
    services.map(|(name, _)| name)
}

/// Containers of a host that mount it, stopped ones, too.
pub async fn containers(
    connected: &Connected<'_>,
    host: &str,
    volume: &str,
) -> Result<Vec<String>> {
    let options = ListContainersOptions {
        all: true,
        filters: Some(HashMap::from([(
            "volume".to_owned(),
            vec![volume.to_owned()],
        )])),
        ..Default::default()
    };
    let listed = connected.engines[host].list_containers(Some(options)).await;
    let listed = listed.map_err(|error| {
        anyhow!(
            "listing containers of {host}: {}",
            hive_deploy::error::told(&error)
        )
    })?;
    let names = listed
        .into_iter()
        .filter_map(|container| container.names?.into_iter().next());
    let names = names.map(|name| name.trim_start_matches('/').to_owned());
    Ok(names
        .map(|name| format!("container {name} on {host}"))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use hive_inventory::volumes::VolumesReport;
    use serde_json::{Value, json};

    fn report(part: &str, more: &Value) -> VolumesReport {
        let mut volume = json!({
            "turn": 1, "birthmark": "b", "size": 1, "minor": 1, "file_system": "xfs", "part": part, "settled": false
        });
        for (key, value) in more.as_object().unwrap() {
            volume[key] = value.clone();
        }
        serde_json::from_value(json!({"version": 1, "volumes": {"db": volume}})).unwrap()
    }

    #[test]
    fn hosts_tell_what_they_have_and_who_uses_it() {
        let peer = json!({"connection": "Connected", "primary": true, "disk": "UpToDate", "out_of_sync": 0});
        let resource = json!({"resource": {
            "primary": false, "disk": "UpToDate", "suspended": false, "quorum": true, "peers": {"h9": peer}
        }});
        let mut filled = resource.clone();
        filled["resource"]["disk"] = json!("Inconsistent");
        let mut alone = resource.clone();
        alone["resource"]["peers"]["h9"]["connection"] = json!("Trying");
        alone["resource"]["peers"]["h9"]["primary"] = json!(false);
        let reports = Reports::from([
            ("h0".to_owned(), Ok(report("copy", &resource))),
            ("h1".to_owned(), Ok(report("copy", &filled))),
            (
                "h2".to_owned(),
                Ok(report("none", &json!({"settled": true}))),
            ),
            (
                "h3".to_owned(),
                Ok(report("none", &json!({"trouble": "lvremove"}))),
            ),
            ("h4".to_owned(), Err("no answer".to_owned())),
            ("h5".to_owned(), Ok(report("copy", &alone))),
        ]);
        let only = |host: &str| BTreeSet::from([host.to_owned()]);
        let told = Told {
            whole: ["h0", "h5"].map(str::to_owned).into(),
            alone: only("h5"),
            used_on: only("h9"),
            clean: only("h2"),
            old: only("h3"),
        };
        assert_eq!(
            by_reports(&reports),
            BTreeMap::from([("db".to_owned(), told)])
        );
    }
}
