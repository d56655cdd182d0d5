//! Host settings from the hive definition. They are part of the site layer, so changing one never rebuilds the root.

use serde::{Deserialize, Serialize};

use crate::firewall::Firewall;

/// Below `/etc`: [`NetworkOptions`] as JSON.
pub const ETC_NETWORK: &str = "hive/network.json";

/// The settings of a stage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostOptions {
    /// `image.console`: the primary console, in the syntax of the kernel's `console=`.
    pub console: Option<String>,
    /// `image.kernel_arguments`.
    pub kernel_arguments: Vec<String>,
    /// `drbd.resync_min_rate`, in MiB/s.
    pub resync_min_rate: Option<u64>,
    /// `firewall`.
    pub firewall: Firewall,
    /// What hived needs to configure Docker's networks.
    pub network: NetworkOptions,
}

/// The networks of a stage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NetworkOptions {
    /// `network_mtu`: an upper limit for the MTU that Docker assumes between hosts.
    pub mtu: Option<u16>,
    /// Networks that the stage uses, which overlays must avoid.
    pub reserved: Vec<String>,
}
