//! Network interfaces of a host.

use std::net::{IpAddr, Ipv4Addr};

use serde::{Deserialize, Serialize};

/// A network interface, found by name or by hardware address, or made: a bond, or a VLAN on another.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Interface {
    /// Kernel name, such as `eth0` or `enp1s0`; for a bond, the name that it gets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Hardware address, `52:54:00:12:34:56`; wins over the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mac: Option<String>,
    /// The interface is made of these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bond: Option<Bond>,
    /// The addresses are on a VLAN of this number on the interface, 1 to 4094. Several entries of one
    /// interface with different VLANs, and one without, may stand side by side.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vlan: Option<u16>,
    /// Whether addresses come by DHCP.
    #[serde(default)]
    pub dhcp: bool,
    /// Static addresses with prefix length, `192.168.0.4/24`.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// Default gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<IpAddr>,
    /// Name servers.
    #[serde(default)]
    pub nameservers: Vec<IpAddr>,
}

/// Interfaces that work as one: 802.3ad, looked at every 100 ms, up and down after 600 ms, spread
/// by layers 2 and 3 (spec: kickstart_config).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bond {
    /// Its parts, by kernel name or permanent MAC address. Released images accept only names.
    pub interfaces: Vec<String>,
}

/// Further settings of an [`Interface`]. Releases up to 0.3.0 ignore them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct LinkOptions {
    /// In bytes.
    pub mtu: Option<u16>,
    /// One of [`Self::BOND_MODES`].
    pub bond_mode: Option<String>,
    /// Whether LACP packets are requested every second instead of every 30.
    pub fast_lacp: bool,
    /// Static routes.
    pub routes: Vec<Route>,
}

impl LinkOptions {
    /// The kernel's bonding modes, with the default first.
    pub const BOND_MODES: [&str; 7] = [
        "802.3ad",
        "active-backup",
        "balance-alb",
        "balance-rr",
        "balance-tlb",
        "balance-xor",
        "broadcast",
    ];
}

/// A static route.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The destination's address.
    pub to: Ipv4Addr,
    /// The destination's prefix length.
    pub prefix: u8,
    /// The gateway, unless the destination is on the link.
    pub via: Option<Ipv4Addr>,
}
