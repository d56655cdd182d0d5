//! Turns WireGuard on or off in a running stage, one [`Step`] at a time. The hosts' seeds are the only record.

use anyhow::anyhow;
use hive_inventory::wireguard::Step;
use hive_upgrade::client::in_parallel;

use crate::error::{CommandError, Result};
use crate::hosts::upgrade;
use crate::output;
use crate::site::phase_context::Context;

/// The step that all hosts are being brought to; `None` until one has responded.
#[derive(Default)]
pub struct Transition(Option<Step>);

/// The step closest to the goal, so that an outdated host never takes the others back.
fn furthest(steps: impl Iterator<Item = Step>, is_on: bool) -> Option<Step> {
    if is_on { steps.max() } else { steps.min() }
}

impl Transition {
    /// Returns the step for the seeds of hosts that run these steps.
    pub fn observe(&mut self, context: &Context<'_>, steps: impl Iterator<Item = Step>) -> Step {
        let is_on = context.stage.options.network.wireguard;
        if !context.options.check {
            self.0 = furthest(steps.chain(self.0), is_on);
        }
        self.0.unwrap_or(Step::goal(is_on))
    }

    /// Moves to the next step, if any. `is_whole`: every host has the seed of the current one.
    pub fn advance(&mut self, context: &Context<'_>, is_whole: bool) -> Result<bool> {
        let is_on = context.stage.options.network.wireguard;
        let Some(step) = self.0.filter(|step| *step != Step::goal(is_on)) else {
            return Ok(false);
        };
        if !is_whole {
            let error = anyhow!("a change of `encryption.network` needs all hosts");
            return Err(CommandError::from(error).hint("run `hive setup-hosts` without -l"));
        }
        let next = step.next(is_on);
        match step {
            Step::Off => check_all(
                context,
                "hived upgrade supports wireguard 2>/dev/null || echo its image has no WireGuard",
                "run `hive bake` and `hive upgrade` first",
            )?,
            Step::Accept if is_on => check_all(
                context,
                "hived wireguard-wait",
                "traffic is not encrypted yet; run `hive setup-hosts` again once the tunnels work",
            )?,
            _ => {}
        }
        output::say(match next {
            Step::Off => "WireGuard: removing the tunnels",
            Step::Accept => "WireGuard: tunnels are up, and hosts send in clear text",
            Step::Send => "WireGuard: hosts send through the tunnels, and accept clear text",
            Step::Require => "WireGuard: hosts refuse clear text",
        });
        self.0 = Some(next);
        Ok(true)
    }
}

/// Runs a script that prints problems on every host, and fails if there are any.
fn check_all(context: &Context<'_>, script: &str, hint: &str) -> Result<()> {
    let hosts = context.stage.hosts().iter();
    let agents = Vec::from_iter(hosts.map(|host| (&host.name, upgrade::agent(context, host))));
    let outputs = in_parallel(&agents, |(_, agent)| agent.script(script).text());
    let mut problems = String::new();
    for ((name, _), output) in agents.iter().zip(outputs) {
        problems.extend(output?.lines().map(|line| format!("\n{name}: {line}")));
    }
    match problems.is_empty() {
        true => Ok(()),
        false => Err(CommandError::from(anyhow!("cannot turn WireGuard on:{problems}")).hint(hint)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_change_continues_without_a_jump_in_either_direction() {
        let all = [Step::Off, Step::Accept, Step::Send, Step::Require];
        for pair in all.windows(2) {
            for (is_on, behind, ahead) in [(true, pair[0], pair[1]), (false, pair[1], pair[0])] {
                assert_eq!(furthest(pair.iter().copied(), is_on), Some(ahead));
                assert_eq!(behind.next(is_on), ahead);
            }
        }
    }
}
