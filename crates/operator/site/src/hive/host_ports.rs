//! Ports that the hosts of a stage need for themselves. A port that a service publishes in the swarm's mesh leads into
//! its containers on all hosts, whoever listened there before, and Docker does not object.

use hive_inventory::cloud::HEALTH_PORT;
use hive_inventory::disk::HIVED_PORT;
use hive_inventory::wireguard;

use super::stage::Stage;

/// sshd's port when the site names none, or no sources.
const SSH_PORT: u16 = 22;

impl Stage {
    /// The port at which the hosts take logins: the site's own counts only together with sources.
    pub fn ssh_port(&self) -> u16 {
        match self.settings.ssh_source_ips.is_empty() {
            true => SSH_PORT,
            false => self.settings.sshd_port.unwrap_or(SSH_PORT),
        }
    }

    /// What the hosts need a port for. `protocol` is `tcp` or `udp`.
    pub fn need_for_port(&self, port: u16, protocol: &str) -> Option<&'static str> {
        match (protocol, port) {
            ("tcp", port) if port == self.ssh_port() => {
                Some("logins, without which no command reaches them")
            }
            ("tcp", 2377) | ("tcp" | "udp", 7946) => Some("the swarm"),
            ("tcp", HEALTH_PORT) if self.cloud.load_balancer => {
                Some("the load balancer's health check")
            }
            ("tcp", HIVED_PORT) => Some("their membership in the swarm"),
            ("udp", wireguard::PORT) if self.options.network.wireguard => Some("WireGuard"),
            ("udp", port) if port == self.data_path_port.unwrap_or(4789) => {
                Some("the swarm's overlay networks")
            }
            _ => None,
        }
    }
}
