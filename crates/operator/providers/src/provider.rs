//! The interface that `build-infra` uses.

use std::fmt;

use hive_site::{Host, Stage};

use crate::error::{Result, Usage};
use crate::ssh_files::Login;

/// Manages the machines of one stage. Every operation is idempotent, so repeating it completes an
/// interrupted run.
pub trait Provider {
    /// Lists the changes that reaching `goal` takes, without making any.
    fn plan(&self, goal: Goal, hosts: &Selection) -> Result<Plan>;
    /// Creates what is missing, starts the hosts and writes `ssh_config`.
    fn apply(&self, hosts: &Selection) -> Result<()>;
    /// Stops the hosts and keeps their disks and addresses.
    fn halt(&self, hosts: &Selection) -> Result<()>;
    /// Deletes the hosts with their disks; for the whole stage, shared resources too.
    fn destroy(&self, hosts: &Selection) -> Result<()>;
    /// Returns how to reach the hosts that exist.
    fn addresses(&self) -> Result<Vec<Login>>;
}

/// The state that hosts should end in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    /// See [`Provider::apply`].
    Running,
    /// See [`Provider::halt`].
    Halted,
    /// See [`Provider::destroy`].
    Destroyed,
}

/// The hosts that an operation is limited to. The default is the whole stage.
#[derive(Debug, Clone, Default)]
pub struct Selection(Vec<String>);

impl Selection {
    /// Selects hosts by full or short name. No names select the whole stage.
    pub fn new(stage: &Stage, names: &[String]) -> Self {
        let domain = format!(".{}", stage.site);
        let short = |name: &String| name.strip_suffix(&domain).unwrap_or(name).to_owned();
        Self(names.iter().map(short).collect())
    }

    /// Whether the whole stage is selected.
    pub fn is_all(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the host with this short name is selected.
    pub fn contains(&self, host: &str) -> bool {
        self.is_all() || self.0.iter().any(|name| name == host)
    }

    /// The selected hosts of the inventory.
    pub fn of<'a>(&self, stage: &'a Stage) -> Vec<&'a Host> {
        stage
            .hosts()
            .iter()
            .filter(|host| self.contains(host.short_name()))
            .collect()
    }

    /// Checks that each name is in the inventory, or `exists` from an earlier one.
    pub fn check(&self, stage: &Stage, exists: impl Fn(&str) -> bool) -> Result<()> {
        let Some(name) = self
            .0
            .iter()
            .find(|name| stage.host(name).is_none() && !exists(name))
        else {
            return Ok(());
        };
        let hosts: Vec<_> = stage.hosts().iter().map(Host::short_name).collect();
        Err(Usage(format!(
            "stage {} has no host `{name}`; it has {}",
            stage.name,
            hosts.join(", ")
        ))
        .into())
    }
}

/// What an operation would do.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// One line per change, in order.
    pub changes: Vec<String>,
    /// Differences from the inventory that remain afterwards.
    pub warnings: Vec<String>,
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.changes
            .iter()
            .try_for_each(|change| writeln!(f, "{change}"))
    }
}
