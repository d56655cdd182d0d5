//! Gives each swarm node the label `zone`, for `node.labels.zone` in placements.

use std::collections::{BTreeMap, HashMap};

use anyhow::Context as _;
use bollard::Docker;
use bollard::query_parameters::{ListNodesOptions, UpdateNodeOptions};
use hive_site::Stage;

use crate::Phase;
use crate::error::Result;
use crate::site::phase_context::Context;
use crate::swarm::claim;
use crate::swarm::manager::Manager;
use crate::workflow::phase_inputs::Inputs;

/// The node label.
pub const LABEL: &str = "zone";
/// The value that hive last gave [`LABEL`]. Any other is the operator's, and tasks may depend on it.
const OWN: &str = "hive.zone";
/// The name of the zones among the inputs of the phase.
pub const INPUT: &str = "the nodes' label `zone`";
/// hived updates the nodes too.
const ATTEMPTS: usize = 5;

/// The zones of the swarm nodes, by short name.
pub fn wanted(stage: &Stage) -> BTreeMap<&str, &str> {
    let nodes = stage.hosts().iter().filter(|host| host.is_hive());
    let zones = nodes.filter_map(|host| Some((host.short_name(), host.zone.as_deref()?)));
    zones.collect()
}

/// Updates the labels, if the stage has or had zones.
pub fn set(context: &Context<'_>) -> Result<()> {
    let zones = wanted(context.stage);
    let recorded = Inputs::recorded(&context.private, Phase::SetupHosts);
    if zones.is_empty() && !recorded.is_some_and(|inputs| inputs.has(INPUT)) {
        return Ok(());
    }
    claim::before_change(context.global)?;
    Manager::new(&context.private, context.stage)?.block_on(async |link| {
        let mut attempts = 1..ATTEMPTS;
        loop {
            match update(&link.docker(), &zones).await {
                Err(error)
                    if error.to_string().contains("out of sequence")
                        && attempts.next().is_some() => {}
                result => return Ok(result.context("labelling the nodes with their zones")?),
            }
        }
    })
}

async fn update(docker: &Docker, zones: &BTreeMap<&str, &str>) -> anyhow::Result<()> {
    for node in docker.list_nodes(None::<ListNodesOptions>).await? {
        let name = node.description.and_then(|it| it.hostname);
        let zone = name.and_then(|name| zones.get(name.split('.').next()?));
        let mut spec = node.spec.unwrap_or_default();
        if relabel(spec.labels.get_or_insert_default(), zone.copied()) {
            let version = node.version.and_then(|it| it.index).unwrap_or_default();
            let options = UpdateNodeOptions {
                version: version.try_into()?,
            };
            (docker.update_node(&node.id.unwrap_or_default(), spec, options)).await?;
        }
    }
    Ok(())
}

/// Returns whether the labels have changed.
fn relabel(labels: &mut HashMap<String, String>, zone: Option<&str>) -> bool {
    let current = labels.get(LABEL).map(String::as_str);
    let is_foreign = current.is_some() && labels.get(LABEL) != labels.get(OWN);
    if is_foreign || current == zone {
        return false;
    }
    for label in [LABEL, OWN] {
        match zone {
            Some(zone) => labels.insert(label.into(), zone.into()),
            None => labels.remove(label),
        };
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_label_follows_the_inventory_unless_the_operator_has_set_it() {
        let mut labels = HashMap::new();
        for (zone, changes) in [(Some("a"), true), (Some("a"), false), (Some("b"), true)] {
            assert_eq!(relabel(&mut labels, zone), changes);
            assert_eq!(labels.get(LABEL).map(String::as_str), zone);
        }
        assert!(relabel(&mut labels, None) && labels.is_empty());
        labels.insert(LABEL.into(), "rack-1".into());
        assert!(!relabel(&mut labels, Some("a")) && !relabel(&mut labels, None));
        assert_eq!(labels[LABEL], "rack-1");
    }
}
