//! The hosts that take part in a rotation.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use hive_inventory::wireguard::Step;
use hive_seeds::rotation::{self, Key};
use hive_site::Host;
use hive_upgrade::changes;
use hive_upgrade::client::{Remote, in_parallel};

use crate::error::{CommandError, Result};
use crate::hosts::upgrade;
use crate::seeds::Seeder;
use crate::site::phase_context::Context;

const POLL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(120);

/// Hosts that have all responded.
pub struct Fleet<'a> {
    pub context: &'a Context<'a>,
    pub hosts: Vec<(&'a Host, Remote)>,
}

impl<'a> Fleet<'a> {
    /// Checks that every host, other than those left out, can follow the rotation of `keys`.
    pub fn connect(
        context: &'a Context<'a>,
        without: &BTreeSet<String>,
        keys: &BTreeSet<Key>,
    ) -> Result<Self> {
        let hosts = context.stage.hosts().iter();
        let hosts: Vec<_> = hosts
            .filter(|host| !without.contains(host.short_name()))
            .map(|host| (host, upgrade::agent(context, host)))
            .collect();
        let states = in_parallel(&hosts, |(_, agent)| {
            anyhow::Ok((agent.probe()?.seed, agent.key_state()?))
        });
        let (mut unreachable, mut reasons) = (
            Vec::from_iter(without.iter().map(String::as_str)),
            Vec::new(),
        );
        for ((host, _), state) in hosts.iter().zip(states) {
            let (seed, state) = match state {
                Ok(found) => found,
                Err(error) => {
                    unreachable.push(host.short_name());
                    reasons.push(format!("{} is unreachable: {error:#}", host.name));
                    continue;
                }
            };
            if keys.is_empty() {
                continue;
            }
            if state.is_none() {
                let error = anyhow!("{} runs an image that cannot replace keys", host.name);
                return Err(
                    CommandError::from(error).hint("run `hive bake` and `hive upgrade` first")
                );
            }
            let seed =
                seed.with_context(|| format!("{} has no seed; see `hive status`", host.name))?;
            changes::check_revision(&seed, rotation::revision(&context.private)?)?;
            if Step::of(&seed) != Step::goal(context.stage.options.network.wireguard) {
                let error = anyhow!(
                    "{} has not followed the change of `encryption.network`",
                    host.name
                );
                return Err(CommandError::from(error).hint("run `hive setup-hosts` first"));
            }
            let is_seed_key_lost =
                keys.contains(&Key::Seed) && !context.private.path("seed-key.pk8").exists();
            if !is_seed_key_lost && !Seeder::has_keys(&context.private, host) {
                let error = anyhow!(
                    "the stage directory lacks private keys for the seed of {}",
                    host.name
                );
                return Err(CommandError::from(error).hint(
                    "restore it from a backup; if only seed-key.pk8 is lost, run `hive keys rotate seed`",
                ));
            }
        }
        if !reasons.is_empty() {
            return Err(CommandError::from(anyhow!(reasons.join("\n"))).hint(format!(
                "no key was dropped; run the command again when all hosts are up, or add `--without {}`",
                unreachable.join(",")
            )));
        }
        Ok(Self { context, hosts })
    }

    /// Runs a script on the first swarm manager where it succeeds.
    pub fn on_manager(&self, doing: &str, script: &str, input: &str) -> Result<String> {
        let mut last = anyhow!("no swarm node takes part");
        for (_, agent) in self.hosts.iter().filter(|(host, _)| host.is_hive()) {
            match agent.script(script).stdin(input).text() {
                Ok(output) => return Ok(output),
                Err(error) => last = error.into(),
            }
        }
        Err(CommandError::from(last.context(doing.to_owned()))
            .hint("check the swarm with `hive status`, then run the command again"))
    }

    /// Repeats a script on each host until it succeeds there.
    pub fn wait_for(&self, doing: &str, script: &str, input: &str) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        let results = in_parallel(&self.hosts, |(host, agent)| {
            loop {
                let result = agent.script(script).stdin(input).output();
                if result.is_ok() || Instant::now() > deadline {
                    return result
                        .map(drop)
                        .with_context(|| format!("{doing} on {}", host.name));
                }
                sleep(POLL);
            }
        });
        results
            .into_iter()
            .collect::<anyhow::Result<()>>()
            .map_err(|error| {
                CommandError::from(error)
                    .hint("check the hosts with `hive status`, then run the command again")
            })
    }
}
