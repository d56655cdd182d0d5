//! The phases and their order.

use std::fmt;

use crate::error::{Bug, Result};

/// A step from a site to a running stage. Functions that take one also accept its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Creates machines.
    BuildInfra,
    /// Waits for hosts, and delivers seeds and settings.
    SetupHosts,
    /// Builds container images.
    BuildImages,
    /// Creates volumes.
    BuildVolumes,
    /// Creates networks.
    BuildNetworks,
    /// Deploys services.
    DeployServices,
    /// Runs the initialization roles of services.
    InitializeServices,
}

impl Phase {
    /// All phases, in the order in which they run.
    pub const ALL: [Self; 7] = [
        Self::BuildInfra,
        Self::SetupHosts,
        Self::BuildImages,
        Self::BuildVolumes,
        Self::BuildNetworks,
        Self::DeployServices,
        Self::InitializeServices,
    ];

    /// The names of [`Self::ALL`].
    pub(crate) const NAMES: [&str; 7] = {
        let mut names = [""; 7];
        let mut index = 0;
        while index < names.len() {
            names[index] = Self::ALL[index].name();
            index += 1;
        }
        names
    };

    /// The name of the phase's command, which is also its stored form.
    pub const fn name(self) -> &'static str {
        match self {
            Self::BuildInfra => "build-infra",
            Self::SetupHosts => "setup-hosts",
            Self::BuildImages => "build-images",
            Self::BuildVolumes => "build-volumes",
            Self::BuildNetworks => "build-networks",
            Self::DeployServices => "deploy-services",
            Self::InitializeServices => "initialize-services",
        }
    }

    /// The phase of this name.
    pub(crate) fn named(name: impl AsRef<str>) -> Result<Self> {
        let name = name.as_ref();
        let found = Self::ALL.into_iter().find(|phase| phase.name() == name);
        found.ok_or_else(|| Bug(format!("there is no phase `{name}`")).into())
    }

    /// The phase that follows. The last one follows itself.
    pub(crate) fn next(self) -> Self {
        Self::ALL.get(self as usize + 1).copied().unwrap_or(self)
    }
}

impl AsRef<str> for Phase {
    fn as_ref(&self) -> &str {
        self.name()
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
