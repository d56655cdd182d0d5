//! Host settings from the hive definition. They are part of the site layer, so changing one never rebuilds the root.

use std::collections::BTreeMap;

use ipnet::{IpNet, Ipv4Net};
use serde::{Deserialize, Serialize};

use crate::encryption::DiskEncryption;
use crate::firewall::Firewall;

/// Below `/etc`: the site's part of the kernel command line. As a layer file it is an input of the image step.
pub const ETC_KERNEL_ARGUMENTS: &str = "hive/kernel-arguments";

/// Below `/etc`: [`NetworkOptions`] as JSON.
pub const ETC_NETWORK: &str = "hive/network.json";

/// Below `/etc`: [`HostOptions::volume_groups`] as JSON.
pub const ETC_VOLUME_GROUPS: &str = "hive/volume-groups.json";

/// Below `/etc`: the certificate that the image is signed for. Absent from unsigned images.
pub const ETC_SECURE_BOOT: &str = "hive/secure-boot.pem";

/// Below `/etc`: [`HostOptions::console_password`].
pub const ETC_CONSOLE_PASSWORD: &str = "hive/console-password";

/// Below `/etc`: [`HostOptions::failover`] as JSON. Absent if the stage does not set it.
pub const ETC_FAILOVER: &str = "hive/failover.json";

/// Below `/etc`: exists if [`HostOptions::may_be_physical`].
pub const ETC_PHYSICAL: &str = "hive/physical";

/// Below `/etc`: exists if [`Firewall::peers_only`].
pub const ETC_PEERS_ONLY: &str = "hive/peers-only";

/// The day of the last full update of the image's packages, as `2027-01-04`. Images up to release 0.4 lack it.
pub const ETC_LAST_UPDATE: &str = "hive/last-update";

/// The same for a container image that is built from packages, as its label.
pub const LAST_UPDATE_LABEL: &str = "hive.last-update";

/// The device group of a second port in the network of the cluster address. The firewall accepts peers on it.
pub const SAME_LAN_GROUP: &str = "2378";

/// How soon hosts give up on an unresponsive peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Failover {
    /// The default outside clouds.
    Fast,
    /// Tolerates the pauses of migrating VMs. The default on clouds.
    Slow,
}

/// What a bake does for UEFI Secure Boot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum SecureBoot {
    /// Nothing is signed.
    #[default]
    Off,
    /// The boot loader, UKI and installer are signed.
    Sign,
    /// In addition, the boot loader enrolls the certificate if the firmware is in setup mode.
    Enroll,
}

/// The settings of a stage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostOptions {
    /// `image.console`: the primary console, in the syntax of the kernel's `console=`.
    pub console: Option<String>,
    /// `image.console_password`: a crypt(5) hash for the admin user at the console, and for the rescue shell.
    pub console_password: Option<String>,
    /// `interfaces` in `machines`: MAC addresses by short host name and interface name.
    pub interface_macs: BTreeMap<String, BTreeMap<String, String>>,
    /// Whether the provider's hosts may be physical machines, with a screen and a hardware clock of their own.
    pub may_be_physical: bool,
    /// `image.software_watchdog`.
    pub software_watchdog: bool,
    /// `image.kernel_arguments`.
    pub kernel_arguments: Vec<String>,
    /// `image.secure_boot`.
    pub secure_boot: SecureBoot,
    /// `encryption.disks`.
    pub disk_encryption: Option<DiskEncryption>,
    /// `drbd.resync_min_rate`, in MiB/s.
    pub resync_min_rate: Option<u64>,
    /// `failover`. Without it, each host chooses by its platform.
    pub failover: Option<Failover>,
    /// `firewall`.
    pub firewall: Firewall,
    /// What hived needs to configure Docker's networks.
    pub network: NetworkOptions,
    /// Additional networks by short host name.
    pub host_networks: BTreeMap<String, HostNetworks>,
    /// `hive_mirrored_disk_devices` by short host name. The default group is first.
    pub volume_groups: BTreeMap<String, Vec<VolumeGroup>>,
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
    /// `encryption.network`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wireguard: bool,
}

/// A host's `hive_internal_net_*` and `hive_auxiliary_networks`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostNetworks {
    /// Static addresses by interface name or lowercase MAC address.
    pub addresses: BTreeMap<String, Vec<IpNet>>,
    /// The host's private address, with the prefix of the network that may reach its cluster ports.
    pub internal: Option<Ipv4Net>,
    /// Whether the private address has its own interface, where that network may reach all ports.
    pub is_dedicated: bool,
}

/// An LVM volume group for mirrored volumes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeGroup {
    /// Its name.
    pub name: String,
    /// The name of its thin pool.
    pub pool: String,
    /// Candidate disks, in order of preference.
    pub devices: Vec<String>,
}

/// The serial number of the disk that the QEMU provider attaches for the volume group at `index`.
pub fn local_disk_serial(index: usize) -> String {
    match index {
        0 => "mirrored".to_owned(),
        _ => format!("mirrored{index}"),
    }
}
