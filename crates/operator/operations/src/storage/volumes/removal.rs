//! Removing volumes: first a look at everything that uses them, then a question, then all hosts.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::anyhow;
use bollard::query_parameters::RemoveVolumeOptions;
use hive_deploy::actual::Actual;
use hive_deploy::desired::VolumeSource;
use hive_volumes::plan;
use hive_volumes::record::document::CONFIG_PREFIX;

use super::nfs::Share;
use super::{How, snapshot_records};
use crate::error::{CommandError, Result, Usage};
use crate::output;
use crate::site::phase_context::Context;
use crate::storage::mirrored::build::Mirrored;
use crate::storage::mirrored::{there, wanted as files};
use crate::swarm::confirmation;
use crate::workloads::deployment::account::{Account, State};
use crate::workloads::deployment::connected::Connected;
use crate::workloads::desired::Wanted;

/// Removes the volumes that docker's drivers keep, and the mirrored ones. Returns the shares whose
/// data may now be deleted.
///
/// # Errors
/// One is in use, or nobody confirmed; nothing was removed then. A host did not let go of a mirrored one.
pub async fn remove<'s>(
    context: &Context<'_>,
    mut connected: Connected<'_>,
    wanted: &Wanted,
    shares: &'s [Share],
    how: &How,
    account: &Account,
) -> Result<&'s [Share]> {
    let actual = connected.actual(true).await?;
    let asked = asked(context, wanted, &actual)?;
    let there = plain(wanted, &actual, &asked);
    let has_plain = wanted
        .desired
        .volumes
        .iter()
        .any(|volume| volume.source != VolumeSource::Elsewhere && asked.contains(&volume.name));
    let unseen = (has_plain || !there.is_empty()) && !connected.is_whole();
    let mut used = Vec::new();
    for (host, name) in &there {
        let services = there::services(&actual, name);
        used.extend(
            services.map(|service| format!("volume {name} is mounted by service {service}")),
        );
        let containers = there::containers(&connected, host, name).await?;
        used.extend(
            containers
                .iter()
                .map(|user| format!("volume {name} is used by {user}")),
        );
    }
    used.sort();
    used.dedup();
    if !used.is_empty() {
        let error = anyhow!(used.join("\n")).context("volumes are in use; nothing was removed");
        return Err(CommandError::from(error).hint(
            "remove the services first with `hive deploy-services -D -l SERVICE`, then wait for \
             their containers to stop",
        ));
    }
    let volumes = mirrored_volumes(wanted, &actual, &asked);
    let mut mirrored =
        Mirrored::removal(context, &mut connected, &actual, volumes, &how.lost).await?;
    let records = snapshot_records::of(&actual, &asked);
    if there.is_empty() && shares.is_empty() && mirrored.plan.lines.is_empty() && records.is_empty()
    {
        output::say("None of these volumes exists on a reachable host: nothing to do.");
        return all_seen(unseen).map(|()| shares);
    }
    for (host, name) in &there {
        output::data(&format!("- remove volume {name} on {host}\n"))?;
    }
    for Share { export, .. } in shares {
        output::data(&format!("- delete {}{}\n", export.server, export.device()))?;
    }
    output::data(&mirrored.plan.to_string())?;
    for name in &records {
        output::data(&format!(
            "- remove config {name}, the record of a snapshot\n"
        ))?;
    }
    if context.options.check {
        return Ok(&[]);
    }
    let stage = context.stage.name.to_string();
    let what = format!(
        "{} volumes of stage {stage} will be removed with all their data.",
        there.len().max(shares.len()) + mirrored.plan.lines.len()
    );
    let yes = how.yes;
    confirmation::ask_async(context.global, &what, &stage, yes).await?;
    // First, since a repeated command no longer knows a volume that is gone.
    snapshot_records::remove(&mut connected, &records).await?;
    remove_plain(&connected, &there, account).await?;
    mirrored
        .write(context.global, &mut connected, account)
        .await?;
    if how.waiting.detach {
        if mirrored.is_awaited() {
            output::say("not waiting; `hive volumes` shows progress");
        }
        return all_seen(unseen).map(|()| shares);
    }
    let seconds = how.waiting.timeout;
    mirrored.wait(&mut connected, seconds, account).await?;
    all_seen(unseen).map(|()| shares)
}

/// A host that was out of reach would give its old data to the next service that mounts the volume.
fn all_seen(unseen: bool) -> Result<()> {
    match unseen {
        false => Ok(()),
        true => Err(CommandError::from(anyhow!(
            "the volumes were not removed from the unreachable hosts listed above"
        ))
        .hint("run this again when they are back")),
    }
}

/// The names that were asked for: all of the files, or those of `-l`, which may have left the files.
fn asked(context: &Context<'_>, wanted: &Wanted, actual: &Actual) -> Result<BTreeSet<String>> {
    let defined = wanted.services.volumes.keys();
    let limit = &context.options.limit;
    if limit.is_empty() {
        return Ok(defined.cloned().collect());
    }
    let saved = snapshot_records::volumes(actual);
    let on_hosts = actual.volumes.values().flat_map(BTreeMap::keys);
    let known: BTreeSet<&str> = (defined.chain(&saved))
        .chain(on_hosts.filter(|name| limit.contains(name)))
        .map(String::as_str)
        .chain(recorded(actual))
        .collect();
    if let Some(name) = limit.iter().find(|name| !known.contains(name.as_str())) {
        let stage = context.stage.name;
        let names: Vec<&str> = known.into_iter().collect();
        let has = match names.is_empty() {
            true => "it has none".to_owned(),
            false => format!("it has {}", names.join(", ")),
        };
        return Err(Usage(format!("stage {stage} has no volume `{name}`; {has}")).into());
    }
    Ok(limit.iter().cloned().collect())
}

/// Volumes that the swarm has a record of.
fn recorded(actual: &Actual) -> impl Iterator<Item = &str> {
    let names = actual.configs.keys();
    names.filter_map(|name| name.strip_prefix(CONFIG_PREFIX))
}

/// Those of docker's drivers, by host.
fn plain(wanted: &Wanted, actual: &Actual, asked: &BTreeSet<String>) -> Vec<(String, String)> {
    let mut there = Vec::new();
    for name in asked {
        let defined = wanted.desired.volumes.iter().find(|it| it.name == *name);
        match defined {
            Some(volume) if volume.source == VolumeSource::Elsewhere => {
                output::warn(&format!(
                    "keeping volume {name}, which this command did not create"
                ));
                continue;
            }
            Some(_) => {}
            None if wanted.services.volumes.contains_key(name) => continue,
            None if recorded(actual).any(|other| other == name) => continue,
            // It has left the files.
            None => {}
        }
        let hosts = (actual.volumes.iter()).filter(|(_, has)| has.contains_key(name));
        there.extend(hosts.map(|(host, _)| (host.clone(), name.clone())));
    }
    there
}

/// The mirrored ones: of the files, and those that only a record is left of.
fn mirrored_volumes(
    wanted: &Wanted,
    actual: &Actual,
    asked: &BTreeSet<String>,
) -> Vec<plan::Wanted> {
    let mut volumes = files::volumes(&wanted.services);
    volumes.retain(|volume| asked.contains(&volume.name));
    let defined = &wanted.services.volumes;
    let left =
        recorded(actual).filter(|name| asked.contains(*name) && !defined.contains_key(*name));
    volumes.extend(left.map(|name| plan::Wanted {
        name: name.to_owned(),
        declared: "the swarm's record".into(),
        size: 0,
        file_system: String::new(),
        id: 0,
        diskless: BTreeSet::new(),
        group: None,
    }));
    volumes
}

async fn remove_plain(
    connected: &Connected<'_>,
    there: &[(String, String)],
    account: &Account,
) -> Result<()> {
    account.is(State::CarryingOut {
        done: 0,
        all: there.len(),
        now: None,
    });
    for (host, name) in there {
        account.begins(format!("remove volume {name} on {host}"));
        let docker = &connected.engines[host];
        let removed = docker
            .remove_volume(name, None::<RemoveVolumeOptions>)
            .await;
        removed.map_err(|error| {
            anyhow!(
                "removing volume {name} on {host}: {}",
                hive_deploy::error::told(&error)
            )
        })?;
        account.ended();
        output::say(&format!("  volume {name} on {host} removed"));
    }
    Ok(())
}
