//! Delivers changed seeds to running hosts.

use std::collections::BTreeSet;

use anyhow::Context as _;
use hive_inventory::seed::Seed;
use hive_site::{Host, Provider};
use hive_upgrade::changes;
use hive_upgrade::client::in_parallel;

use crate::error::Result;
use crate::phases::Context;
use crate::seeds::{Machines, Seeder};
use crate::site_status::HostStatus;
use crate::{machines, output, roles};

/// The seed that a host should have, and its signed text. `None` without the keys of its current seed.
pub(super) fn wanted(context: &Context<'_>, host: &Host) -> Result<Option<(Seed, String)>> {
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

/// Handles each host once, when it first responds.
#[derive(Default)]
pub struct Delivery {
    handled: BTreeSet<String>,
    /// In check mode: the seeds that would be delivered.
    pub pending: Vec<String>,
}

impl Delivery {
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
        for ((host, agent), probe) in hosts.into_iter().zip(agents).zip(probes) {
            let unchecked = |reason: String| {
                output::warn(&format!("cannot check the seed of {}: {reason}", host.name))
            };
            match (probe.map(|probe| probe.seed), wanted(context, host)?) {
                (Err(error), _) => unchecked(format!("{error:#}")),
                (Ok(None), _) => {}
                (_, None) => unchecked("its private keys are not in the stage's directory".into()),
                (Ok(Some(old)), Some((new, text))) => {
                    changes::check_seed(&old, &new)?;
                    let parts = changes::of_seed(&old, &new).join(", ");
                    if !parts.is_empty() {
                        outdated.push((
                            &host.name,
                            agent,
                            text,
                            parts,
                            old.interfaces != new.interfaces,
                        ));
                    }
                }
            }
        }
        let delivers = !outdated.is_empty() && !context.options.check;
        for (name, mut agent, text, parts, changes_network) in outdated {
            if context.options.check {
                self.pending
                    .push(format!("{name} has an outdated seed ({parts})"));
            } else {
                output::say(&format!("{name}: delivering a new seed ({parts})"));
                agent
                    .deliver_seed(&text, changes_network)
                    .with_context(|| format!("delivering the seed of {name}"))?;
            }
        }
        if delivers && context.stage.provider == Provider::Kickstart {
            super::save_logins(context)?;
        }
        Ok(delivers)
    }
}
