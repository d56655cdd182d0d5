//! Takes assigned ports and device IDs from the running swarm, since another checkout may have assigned them.
//!
//! Offline commands assign numbers too, so the local record counts only for keys that were once seen in the swarm.

use std::collections::BTreeSet;
use std::fs;

use bollard::query_parameters::ListServicesOptions;
use hive_deploy::desired::Owner;

use super::manager::Manager;
use crate::context_folder;
use crate::error::Result;
use crate::invocation::variables::{Maps, Variables};
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::swarm::cluster::Link;

/// In the stage directory: the keys that were seen in the swarm.
pub(crate) const CONFIRMED: &str = "confirmed-numbers.json";

/// Ports have keys like `web:80/tcp`, which no volume's name resembles.
type Keys = BTreeSet<String>;

async fn in_swarm(link: &Link) -> Result<Maps> {
    let (docker, owner, mut maps) = (link.docker(), Owner::site(), Maps::default());
    for service in docker.list_services(None::<ListServicesOptions>).await? {
        let spec = service.spec.unwrap_or_default();
        let labels = spec.labels.unwrap_or_default();
        if labels.contains_key(&Owner::stack("").label) && !labels.contains_key(&owner.label) {
            continue;
        }
        let name = spec.name.unwrap_or_default();
        for port in spec
            .endpoint_spec
            .and_then(|spec| spec.ports)
            .unwrap_or_default()
        {
            let number = port
                .published_port
                .and_then(|port| u16::try_from(port).ok());
            if let (Some(target), Some(protocol), Some(number @ 1..)) =
                (port.target_port, port.protocol, number)
            {
                // Assigned ports are above the usual explicit ones.
                let known = maps
                    .ports
                    .entry(format!("{name}:{target}/{protocol}"))
                    .or_default();
                *known = number.max(*known);
            }
        }
    }
    for (name, record) in hive_records::list(&docker).await?.volumes {
        maps.devices.insert(name, record.identity.id.into());
    }
    Ok(maps)
}

/// Gives each key that `local` lacks or has not confirmed its running number, and takes that from keys that do not run.
fn merge(local: &mut Maps, running: &Maps, confirmed: &Keys) {
    for (local, running) in [
        (&mut local.ports, &running.ports),
        (&mut local.devices, &running.devices),
    ] {
        for (key, number) in running {
            let is_settled = confirmed.contains(key) && local.contains_key(key);
            if !is_settled && local.get(key) != Some(number) {
                local.retain(|other, given| given != number || running.contains_key(other));
                local.insert(key.clone(), *number);
            }
        }
    }
}

/// Updates the local record. With `is_preview`, nothing is written unless a number differs.
pub(crate) fn adopt(context: &Context<'_>, manager: &mut Manager, is_preview: bool) -> Result<()> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let numbers = evaluation.numbers();
    if numbers.published_ports.is_empty() && numbers.device_ids.is_empty() {
        return Ok(());
    }
    let path = context.private.path(CONFIRMED);
    let confirmed: Keys =
        serde_json::from_slice(&fs::read(&path).unwrap_or_default()).unwrap_or_default();
    let running = match manager.block_on(in_swarm) {
        // The command reports an unreachable swarm itself.
        Err(_) if is_preview => return Ok(()),
        running => running?,
    };
    let mut variables = Variables::load(&context.folder.root, context.stage.name)?;
    let stored = Maps {
        devices: variables.device_map()?,
        ports: variables.port_map()?,
    };
    let mut merged = stored.clone();
    merge(&mut merged, &running, &confirmed);
    if merged != stored {
        variables.update_maps(|maps| {
            merge(maps, &running, &confirmed);
            Ok(())
        })?;
    }
    let seen: Keys = running
        .ports
        .into_keys()
        .chain(running.devices.into_keys())
        .collect();
    match is_preview || seen == confirmed {
        true => Ok(()),
        false => context_folder::write(&path, 0o600, &serde_json::to_vec(&seen)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn devices(pairs: &[(&str, u16)]) -> Maps {
        Maps {
            devices: pairs
                .iter()
                .map(|(name, id)| ((*name).to_owned(), *id))
                .collect(),
            ..Maps::default()
        }
    }

    #[test]
    fn running_numbers_replace_guesses_but_not_deliberate_changes() {
        let mut local = devices(&[("guessed", 1), ("new", 2), ("changed", 9), ("idle", 7)]);
        let running = devices(&[("guessed", 2), ("unknown", 1), ("changed", 3)]);
        merge(&mut local, &running, &Keys::from(["changed".into()]));
        assert_eq!(
            local,
            devices(&[("guessed", 2), ("unknown", 1), ("changed", 9), ("idle", 7)])
        );
    }
}
