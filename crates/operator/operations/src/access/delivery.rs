//! Delivers changed seeds to running hosts.

use std::collections::BTreeSet;

use anyhow::Context as _;
use hive_inventory::wireguard::Step;
use hive_site::Provider;
use hive_upgrade::changes;
use hive_upgrade::client::in_parallel;

use super::wireguard::Transition;
use crate::access::host_copy;
use crate::access::keys;
use crate::error::Result;
use crate::hosts::upgrade::seeds::{trust_seed_key, wanted_at};
use crate::hosts::upgrade::{self, stale};
use crate::seeds::Seeder;
use crate::site::phase_context::Context;
use crate::site_status::HostStatus;
use crate::swarm::claim;
use crate::{output, ssh_files};

/// Handles each host once, when it first responds.
#[derive(Default)]
pub struct Delivery {
    handled: BTreeSet<String>,
    /// The number of hosts whose seed is known to be current.
    current: usize,
    /// The hosts whose seed was compared.
    pub compared: BTreeSet<String>,
    tunnel: Transition,
    /// In check mode: the seeds that would be delivered.
    pub pending: Vec<String>,
}

/// Only delivers seeds, without waiting for a host. Returns the hosts that have their current seed, and the others.
pub(super) fn deliver_seeds<'a>(
    context: &Context<'a>,
) -> Result<(Vec<&'a hive_site::Host>, Vec<&'a hive_site::Host>)> {
    let mut seeds = Delivery::default();
    seeds.update(
        context,
        &crate::site_status::ask(&context.private, context.stage)?,
    )?;
    Ok(context
        .stage
        .hosts()
        .iter()
        .partition(|host| seeds.compared.contains(&host.name)))
}

impl Delivery {
    /// Takes the next step in turning WireGuard on or off, once all hosts are ready. Returns whether there is one.
    pub fn advance(&mut self, context: &Context<'_>) -> Result<bool> {
        let is_whole = self.current == context.stage.hosts().len();
        let advances = self.tunnel.advance(context, is_whole)?;
        if advances {
            self.handled.clear();
            self.current = 0;
        }
        Ok(advances)
    }

    /// Revokes the keys of replaced machines, once all hosts are ready. Returns whether seeds were delivered.
    pub fn revoke(&mut self, context: &Context<'_>) -> Result<bool> {
        let is_whole = std::mem::take(&mut self.current) == context.stage.hosts().len();
        Ok(is_whole && !context.options.check && keys::replaced::revoke(context)?)
    }

    /// Returns whether a seed was delivered, which outdates `statuses`.
    pub fn update(&mut self, context: &Context<'_>, statuses: &[HostStatus]) -> Result<bool> {
        let mut hosts = crate::hosts::roles::selected(context)?;
        hosts.retain(|host| {
            context.options.tags.is_empty()
                && statuses
                    .iter()
                    .any(|status| status.host == host.name && status.status.is_some())
                && self.handled.insert(host.name.clone())
        });
        let agents: Vec<_> = hosts
            .iter()
            .map(|host| upgrade::agent(context, host))
            .collect();
        let probes = in_parallel(&agents, |agent| agent.probe().or_else(|_| agent.probe()));
        let running = probes.iter().flatten().flat_map(|probe| &probe.seed);
        let step = self.tunnel.observe(context, running.map(Step::of));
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
            match (
                probe.map(|probe| probe.seed),
                wanted_at(context, host, step)?,
            ) {
                (Err(error), _) => unchecked(format!("{error:#}")),
                (Ok(None), _) => {}
                (_, None) => unchecked("its private keys are not in the stage's directory".into()),
                _ if keyless.is_some() => unchecked(
                    "the private keys of another host are not in the stage's directory".into(),
                ),
                (Ok(Some(old)), Some((new, text))) => {
                    changes::check_seed(&old, &new)?;
                    self.current += 1;
                    self.compared.insert(host.name.clone());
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
        if delivers {
            claim::before_change(context.global)?;
            let hosts = Vec::from_iter(outdated.iter().map(|(host, ..)| *host));
            host_copy::store_if_rotating(context, &hosts)?;
        }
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
                crate::swarm::history::note(
                    context.global,
                    format!("seed of {name} updated: {parts}"),
                );
                stale::record(context, host, &new)?;
                ssh_files::forget_admin_key(&context.private, host.short_name())?;
            }
        }
        if delivers && context.stage.provider == Provider::Kickstart {
            upgrade::save_logins(context)?;
        }
        Ok(delivers)
    }
}
