//! The `firewall` setting: who may reach published ports, and which ports of the host itself are open.

use std::ops::RangeInclusive;
use std::str::FromStr;

use ipnet::IpNet;

/// The firewall of a stage. The default changes nothing in the image's rules.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Firewall {
    /// The policy for published ports that no rule names.
    pub published_ports: PublishedPorts,
    /// The stage's own networks, which always reach published ports.
    pub private: Vec<IpNet>,
    /// Whether hived's port and the metrics are closed to other machines, also in the host's own subnet.
    pub peers_only: bool,
    /// Rules for published ports and for ports of the host.
    pub allow: Vec<Rule>,
    /// Additional ports of the hosts that containers may reach.
    pub container_ports: Vec<Ports>,
}

/// Which published ports are reachable from outside the stage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum PublishedPorts {
    /// All.
    #[default]
    Public,
    /// Those below 10000, as in hive-builder's cloud firewalls.
    Below10000,
    /// None.
    Private,
}

/// Opens ports to some sources.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// The ports.
    pub ports: Vec<Ports>,
    /// The sources; empty means everyone.
    pub from: Vec<IpNet>,
}

/// A port range of one protocol: `80`, `53/udp`, `8000-8010/tcp`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ports {
    /// The port numbers.
    pub range: RangeInclusive<u16>,
    /// `tcp`, `udp` or `sctp`.
    pub protocol: &'static str,
}

impl FromStr for Ports {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (range, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        // YAML 1.1 reads a leading zero as octal.
        let port = |text: &str| {
            text.parse::<u16>()
                .ok()
                .filter(|_| !text.starts_with(['0', '+']))
        };
        match (
            port(first),
            port(last),
            ["tcp", "udp", "sctp"]
                .into_iter()
                .find(|known| *known == protocol),
        ) {
            (Some(first), Some(last), Some(protocol)) if first <= last => Ok(Self {
                range: first..=last,
                protocol,
            }),
            _ => Err(format!("`{text}` is not a port or a port range")),
        }
    }
}

impl Firewall {
    /// Whether a rule names the port.
    pub fn names(&self, port: u16, protocol: &str) -> bool {
        let mut ports = self.allow.iter().flat_map(|rule| &rule.ports);
        ports.any(|ports| ports.protocol == protocol && ports.range.contains(&port))
    }
}
