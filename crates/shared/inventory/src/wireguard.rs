//! WireGuard between the hosts of a stage. The tunnel carries the hosts' own private addresses.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::seed::Seed;

/// The tunnel's interface.
pub const INTERFACE: &str = "hive-wg";
/// Its UDP port. WireGuard's usual one stays free for a site's own VPN.
pub const PORT: u16 = 2378;
/// Bytes that it adds to an IPv4 packet.
pub const OVERHEAD: u32 = 60;
/// The routing table that leads to peers through it, and the mark of packets that skip that table.
pub const TABLE: u32 = 2378;
/// Added to the image by the setting.
pub const PACKAGE: &str = "wireguard-tools";
/// In the host's directory on the operator's machine: its private key.
pub const KEY_FILE: &str = "wireguard-key";

/// How far a host uses the tunnel. Hosts at neighboring steps reach each other, so a running stage moves one step at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Step {
    /// There is no tunnel.
    Off,
    /// It accepts traffic from the tunnel, and sends in clear text.
    Accept,
    /// It sends through the tunnel, and still accepts clear text.
    Send,
    /// It neither sends nor accepts clear text.
    Require,
}

impl Step {
    /// The final step for a value of the setting.
    pub fn goal(is_on: bool) -> Self {
        if is_on { Self::Require } else { Self::Off }
    }

    /// The step of a seed.
    pub fn of(seed: &Seed) -> Self {
        let tunnel = seed.key_policy().wireguard;
        tunnel.map_or(Self::Off, |tunnel| tunnel.step)
    }

    /// The next step towards the goal.
    #[must_use]
    pub fn next(self, is_on: bool) -> Self {
        match (self, is_on) {
            (Self::Off | Self::Accept, false) => Self::Off,
            (Self::Off, true) | (Self::Send, false) => Self::Accept,
            (Self::Accept, true) | (Self::Require, false) => Self::Send,
            (Self::Send | Self::Require, true) => Self::Require,
        }
    }
}

/// A host's part of the configuration. Keys are base64.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tunnel {
    /// Never [`Step::Off`].
    pub step: Step,
    /// The host's key.
    pub private_key: String,
    /// The other hosts, by full name.
    pub peers: BTreeMap<String, TunnelPeer>,
}

/// The keys for one other host.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TunnelPeer {
    /// Its key.
    pub public_key: String,
    /// Known only to the two hosts.
    pub preshared_key: String,
}
