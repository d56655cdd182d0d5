//! What takes both the cloud and the running hosts: clearing user data, and console logs.

use std::collections::BTreeMap;

use anyhow::Context;
use hive_inventory::node::NodeStatus;

use super::api::SeedRemoval;
use super::execute::explain;
use super::resource::{Kind, Observed, Resource};
use super::{Cloud, parallel};
use crate::error::Result;
use crate::{Selection, machines, ssh_files};

const CONNECT_SECONDS: u64 = 10;
const JOBS: usize = 32;
const CONSOLE_LINES: usize = 25;
/// How `hive-init` reports that a host has no copy of its seed.
const NOT_STORED: &str = "cannot store the seed";

impl Cloud<'_> {
    pub(super) fn running(&self, observed: &Observed, hosts: &Selection) -> Vec<Resource> {
        let instances = observed.all(Kind::Instance);
        (instances
            .filter(|i| i.ready && hosts.contains(&i.name))
            .cloned())
        .collect()
    }

    /// The status of each of these instances that responds over ssh, by short name.
    pub(super) fn statuses(&self, instances: &[Resource]) -> Result<BTreeMap<String, NodeStatus>> {
        let (context, stage) = (self.local.context, self.spec.stage);
        if machines::are_here(context, stage) {
            return Ok(BTreeMap::new());
        }
        let (config, known) = (ssh_files::config_file(context), ssh_files::hosts(context)?);
        let site = &stage.site;
        let statuses = parallel::map(instances, JOBS, |instance| {
            let host = format!("{}.{site}", instance.name);
            let status = (known.contains(&host))
                .then(|| hive_ssh::remote::status(&config, &host, CONNECT_SECONDS).ok());
            Ok(status.flatten().map(|s| (instance.name.clone(), s)))
        })?;
        Ok(statuses.into_iter().flatten().collect())
    }

    /// Those of the `running` instances whose seed is both in their user data and on their own disk.
    /// Empty unless the cloud allows the removal at this `moment`.
    pub(super) fn with_own_seed(
        &self,
        running: Vec<Resource>,
        moment: SeedRemoval,
    ) -> Result<Vec<Resource>> {
        let mut seeded = Vec::new();
        for instance in running {
            if self.api.seed_removal() == moment && self.api.has_seed(&instance).map_err(explain)? {
                seeded.push(instance);
            }
        }
        let statuses = self.statuses(&seeded)?;
        seeded.retain(|instance| {
            let boot = statuses.get(&instance.name).and_then(|s| s.boot.as_ref());
            boot.is_some_and(|boot| {
                boot.seed_source.is_some() && !boot.notices.iter().any(|n| n.contains(NOT_STORED))
            })
        });
        Ok(seeded)
    }

    pub(super) fn clear_user_data(&self, instances: &[Resource]) -> Result<()> {
        for instance in instances {
            let step = format!("remove the seed from the user data of {}", instance.name);
            self.local.progress.begin(&step, "");
            (self.api.remove_seed(instance))
                .with_context(|| format!("cannot {step}"))
                .map_err(explain)?;
            self.local.progress.end(&step);
        }
        Ok(())
    }

    /// Removes the seed, with its private keys, from the user data of each running host that has stored it.
    /// Does nothing in a cloud that does not allow it.
    pub fn remove_seeds(&self) -> Result<()> {
        self.check_account()?;
        let running = self.running(&self.api.observe().map_err(explain)?, &Selection::default());
        self.clear_user_data(&self.with_own_seed(running, SeedRemoval::WhileRunning)?)
    }

    /// Describes each selected host that does not respond: its state in the cloud, or the end of its console log.
    pub fn silent_hosts(&self, hosts: &Selection) -> Result<Vec<String>> {
        self.check_account()?;
        let observed = self.api.observe().map_err(explain)?;
        let statuses = self.statuses(&self.running(&observed, hosts))?;
        let silent = (observed.all(Kind::Instance))
            .filter(|i| hosts.contains(&i.name) && !statuses.contains_key(&i.name));
        let describe = |instance: &Resource| {
            let name = &instance.name;
            if !instance.ready {
                return format!("{name} is stopped; start it with `hive build-infra -l {name}`");
            }
            match self.api.console(instance).map(|log| tail(&log)) {
                Ok(log) if log.is_empty() => {
                    format!("{name} does not respond, and its console log is empty")
                }
                Ok(log) => format!("{name} does not respond; its console log ends with:\n{log}"),
                Err(error) => format!(
                    "{name} does not respond, and its console log cannot be read: {error:#}"
                ),
            }
        };
        Ok(silent.map(describe).collect())
    }
}

/// The last lines, without what a terminal would interpret.
fn tail(log: &str) -> String {
    let mut parts = log.split('\x1b');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let sequence = part.strip_prefix('[');
        let rest = sequence.and_then(|s| s.split_once(|c: char| c.is_ascii_alphabetic()));
        text += rest.map_or(part, |(_, rest)| rest);
    }
    text.retain(|c| c == '\n' || !c.is_control());
    let lines = Vec::from_iter(text.lines().filter(|line| !line.trim().is_empty()));
    let last = lines[lines.len().saturating_sub(CONSOLE_LINES)..].iter();
    Vec::from_iter(last.map(|line| format!("  {line:.200}"))).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_console_log_is_short_plain_text() {
        assert_eq!(
            tail("[\x1b[0;32mOK\x1b[0m] a\r\n\r\n\x1b]0;b\x07"),
            "  [OK] a\n  ]0;b"
        );
        assert_eq!(tail(&"x\n".repeat(99)).lines().count(), CONSOLE_LINES);
    }
}
