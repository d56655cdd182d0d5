//! Delivers changed seeds to running hosts.

use std::collections::BTreeSet;

use anyhow::Context as _;
use hive_inventory::seed::Seed;
use hive_site::{Host, Provider};
use hive_upgrade::changes;
use hive_upgrade::client::{Remote, in_parallel};

use super::stale;
use crate::error::Result;
use crate::phase_context::Context;
use crate::seeds::{Machines, Seeder};
use crate::site_status::HostStatus;
use crate::{keys, machines, output, roles, ssh_files};

/// The seed that a host should have, and its signed text. `None` without the keys of its current seed.
pub fn wanted(context: &Context<'_>, host: &Host) -> Result<Option<(Seed, String)>> {
    if !Seeder::has_keys(&context.private, host) {
        return Ok(None);
    }
    let machines = match machines::are_here(&context.private, context.stage) {
        true => Machines::Here,
        false => Machines::OfProvider,
    };
    let seeder = Seeder::open(&context.private, context.stage, machines)?;
    Ok(Some((
        Seed::from_json(&seeder.seed(host)?.seed)?,
        seeder.text(host)?,
    )))
}

/// Makes a host trust the stage's seed key. Returns whether that key signed the host's stored seed, or the host's image
/// cannot tell.
pub fn trust_seed_key(context: &Context<'_>, agent: &Remote) -> Result<bool> {
    let key = Seeder::open(&context.private, context.stage, Machines::OfProvider)?.seed_key();
    let Some(state) = agent.key_state()? else {
        return Ok(true);
    };
    if !state.seed_keys.contains(&key) {
        agent
            .script(&format!("hived upgrade add-seed-key {key}"))
            .output()?;
    }
    Ok(state.signer == Some(key))
}

/// Handles each host once, when it first responds.
#[derive(Default)]
pub struct Delivery {
    handled: BTreeSet<String>,
    /// The number of hosts whose seed is known to be current.
    current: usize,
    /// In check mode: the seeds that would be delivered.
    pub pending: Vec<String>,
}

impl Delivery {
    /// Revokes the keys of replaced machines, once all hosts are ready. Returns whether seeds were delivered.
    pub fn revoke(&mut self, context: &Context<'_>) -> Result<bool> {
        let is_whole = std::mem::take(&mut self.current) == context.stage.hosts().len();
        Ok(is_whole && !context.options.check && keys::replaced::revoke(context)?)
    }

    /// Returns whether a seed was delivered, which outdates `statuses`.
    pub fn update(&mut self, context: &Context<'_>, statuses: &[HostStatus]) -> Result<bool> {
        let mut hosts = roles::hosts::selected(context)?;
        hosts.retain(|host| {
            context.options.tags.is_empty()
                && statuses
                    .iter()
                    .any(|status| status.host == host.name && status.status.is_some())
                && self.handled.insert(host.name.clone())
        });
        let agents: Vec<_> = hosts
            .iter()
            .map(|host| super::agent(context, host))
            .collect();
        let probes = in_parallel(&agents, |agent| agent.probe().or_else(|_| agent.probe()));
        let mut outdated = Vec::new();
        // Every seed lists all hosts' keys, so a key generated now would lock out the running host.
        let keyless = statuses
            .iter()
            .filter(|status| status.status.is_some())
            .filter_map(|status| context.stage.host(&status.host))
            .find(|host| !Seeder::has_keys(&context.private, host));
        for ((host, agent), probe) in hosts.into_iter().zip(agents).zip(probes) {
            let unchecked = |reason: String| {
                output::warn(&format!("cannot check the seed of {}: {reason}", host.name))
            };
            match (probe.map(|probe| probe.seed), wanted(context, host)?) {
                (Err(error), _) => unchecked(format!("{error:#}")),
                (Ok(None), _) => {}
                (_, None) => unchecked("its private keys are not in the stage's directory".into()),
                _ if keyless.is_some() => unchecked(
                    "the private keys of another host are not in the stage's directory".into(),
                ),
                (Ok(Some(old)), Some((new, text))) => {
                    changes::check_seed(&old, &new)?;
                    self.current += 1;
                    let parts = changes::of_seed(&old, &new).join(", ");
                    if parts.is_empty() {
                        if !context.options.check {
                            stale::record(context, host, &old)?;
                        }
                        continue;
                    }
                    if !context.options.overwrite_seeds && !context.options.check {
                        for status in statuses.iter().filter_map(|host| host.status.as_ref()) {
                            stale::check_nodes(context, status, &new)?;
                        }
                        stale::check_revert(context, host, &agent, &old, &new)?;
                    }
                    outdated.push((host, agent, text, parts, old, new));
                }
            }
        }
        let delivers = !outdated.is_empty() && !context.options.check;
        for (host, mut agent, text, parts, old, new) in outdated {
            let name = &host.name;
            if context.options.check {
                self.pending
                    .push(format!("{name} has an outdated seed ({parts})"));
            } else {
                output::say(&format!("{name}: delivering a new seed ({parts})"));
                for peer in old
                    .peers
                    .iter()
                    .filter(|peer| context.stage.host(&peer.host).is_none())
                {
                    keys::replaced::note_removal(&context.private, &peer.host)?;
                }
                if new.key_policy().revision > old.key_policy().revision {
                    trust_seed_key(context, &agent)?;
                }
                agent
                    .deliver_seed(&text, old.interfaces != new.interfaces)
                    .with_context(|| format!("delivering the seed of {name}"))?;
                stale::record(context, host, &new)?;
                ssh_files::forget_admin_key(&context.private, host.short_name())?;
            }
        }
        if delivers && context.stage.provider == Provider::Kickstart {
            super::save_logins(context)?;
        }
        Ok(delivers)
    }
}
