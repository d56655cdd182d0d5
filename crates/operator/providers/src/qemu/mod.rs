//! Hosts as QEMU virtual machines on this computer.

mod access;
pub mod clock;
pub mod disk;
pub mod machine;
mod starting;
pub mod stopping;

use std::fs;

use anyhow::Context;
use hive_seeds::admin_key::AdminKey;
use hive_seeds::known_swarm;
use hive_site::{Host, Stage};

use crate::context_folder::ContextFolder;
use crate::error::Result;
use crate::machines::{self, wiring};
use crate::ssh_files::{self, Login};
use crate::{Goal, Plan, Provider, Selection, output};
use machine::{How, Machine};

/// A stage on this computer.
#[derive(Debug, Clone, Copy)]
pub struct Qemu<'a> {
    /// The stage's private directory.
    pub context: &'a ContextFolder,
    /// The stage.
    pub stage: &'a Stage,
    /// How machines are started.
    pub how: How,
}

impl<'a> Qemu<'a> {
    /// The virtual machine of a host.
    pub fn machine(&self, host: &'a Host) -> Machine<'a> {
        Machine {
            context: self.context,
            stage: self.stage,
            host,
        }
    }

    /// The selected machines that have disks, including those no longer in the inventory.
    fn existing(&self, hosts: &Selection) -> Result<Vec<String>> {
        let mut names = machines::created(self.context);
        hosts.check(self.stage, |name| names.iter().any(|known| known == name))?;
        names.retain(|name| hosts.contains(name));
        Ok(names)
    }

    fn running(&self, hosts: &Selection) -> Result<Vec<String>> {
        let running = machines::running(self.context);
        Ok(self
            .existing(hosts)?
            .into_iter()
            .filter(|name| running.contains(name))
            .collect())
    }

    fn stopped(&self, hosts: &Selection) -> Result<Vec<&'a str>> {
        hosts.check(self.stage, |_| false)?;
        let stopped = hosts
            .of(self.stage)
            .into_iter()
            .filter(|host| !self.machine(host).is_running());
        Ok(stopped.map(Host::short_name).collect())
    }

    fn save_logins(&self) -> Result<()> {
        match AdminKey::find(self.context)? {
            Some(admin) => ssh_files::save(
                self.context,
                &self.stage.settings.admin,
                &admin.file,
                &self.addresses()?,
            ),
            None => Ok(()),
        }
    }
}

impl Provider for Qemu<'_> {
    fn plan(&self, goal: Goal, hosts: &Selection) -> Result<Plan> {
        let (action, names) = match goal {
            Goal::Running => ("start", self.stopped(hosts)?.join(", ")),
            Goal::Halted => ("stop", self.running(hosts)?.join(", ")),
            Goal::Destroyed => ("delete", self.existing(hosts)?.join(", ")),
        };
        let change = (!names.is_empty()).then(|| format!("{action} {names}"));
        Ok(Plan {
            changes: Vec::from_iter(change),
            warnings: Vec::new(),
        })
    }

    fn apply(&self, hosts: &Selection) -> Result<()> {
        if !self.stopped(hosts)?.is_empty() {
            self.start(&hosts.of(self.stage))?;
        }
        Ok(())
    }

    fn halt(&self, hosts: &Selection) -> Result<()> {
        stopping::stop_named(self.context, &self.running(hosts)?)
    }

    fn destroy(&self, hosts: &Selection) -> Result<()> {
        self.halt(hosts)?;
        for name in self.existing(hosts)? {
            let directory = self.context.machine(&name);
            fs::remove_dir_all(&directory)
                .with_context(|| format!("removing {}", directory.display()))?;
            output::say(&format!("{name} deleted"));
        }
        // Seeds that name a swarm can only join it, so it is forgotten with its last member.
        let is_member = |name: &String| self.stage.host(name).is_none_or(Host::is_hive);
        if !machines::created(self.context).iter().any(is_member) {
            known_swarm::forget(self.context)?;
        }
        self.save_logins()
    }

    fn addresses(&self) -> Result<Vec<Login>> {
        self.stage
            .hosts()
            .iter()
            .filter_map(|host| self.machine(host).login().transpose())
            .collect()
    }
}
