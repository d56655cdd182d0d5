//! Configures the proxy, trusted CAs and the Docker API on a host.

use anyhow::Result;
use hive_layers::Name;
use hive_site::{Host, Stage};
use sha2::{Digest, Sha256};

use super::Remote;
use super::authorities::Authority;
use crate::proxy::Proxy;
use crate::shell::quote;

const FIREWALL: &str = "hive/firewall.d/40-settings.nft";

/// `hosts` in daemon.json would conflict with the packaged unit's `-H`, so the command is replaced.
const DOCKER_API: &str = "[Service]\nExecStart=\n\
    ExecStart=dockerd -H fd:// --containerd=/run/containerd/containerd.sock -H tcp://0.0.0.0:2376 --tlsverify \
    --tlscacert=/etc/hive/tls/authority.pem --tlscert=/etc/hive/tls/certificate.pem \
    --tlskey=/etc/hive/tls/key.pem $DOCKER_OPTS";

/// Returns once Docker runs and, on a manager, the swarm has a leader, so the next host may follow.
const RESTART: &str = r#"
systemctl daemon-reload
systemctl reload hive-firewall ssh
systemctl restart docker
timeout 300 sh -c 'until docker info -f "{{.Swarm.LocalNodeState}}:{{.Swarm.Error}}" | grep -q "active:$"; do sleep 1; done' ||
    { echo "Docker did not rejoin the swarm within 300 s" >&2; exit 1; }
"#;

/// Changes to `/etc`.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Lines to append to files.
    lines: Vec<(&'static str, String)>,
    authorities: Vec<Authority>,
}

impl Settings {
    /// The settings of one host.
    pub fn new(stage: &Stage, host: &Host, proxy: Option<&Proxy>, docker_api: bool) -> Self {
        let mut lines = Vec::new();
        let allow = |source: &str, port: u16| {
            (
                FIREWALL,
                format!("add rule inet hive {source} tcp dport {port} accept"),
            )
        };
        let local_containers = "input iifname \"docker0\"";
        if docker_api {
            lines.push((
                "systemd/system/docker.service.d/40-api.conf",
                DOCKER_API.to_owned(),
            ));
            lines.extend(
                stage
                    .subnets
                    .iter()
                    .map(|subnet| allow(&format!("input ip saddr {}", subnet.cidr.trunc()), 2376)),
            );
            lines.push(allow(local_containers, 2376));
        }
        if let Some(proxy) = proxy {
            let environment = proxy.environment(host.private_ip, &[]);
            lines.extend(
                environment
                    .iter()
                    .map(|(name, value)| ("environment", format!("{name}={value}"))),
            );
            lines.push((
                "sudoers.d/40-proxy",
                "Defaults env_file=/etc/environment".to_owned(),
            ));
            if let Some(forward) = &proxy.forward {
                lines.push((
                    "ssh/sshd_config.d/40-proxy.conf",
                    "GatewayPorts clientspecified".to_owned(),
                ));
                lines.extend([
                    allow("peers", forward.port),
                    allow(local_containers, forward.port),
                ]);
            }
        }
        Self {
            lines,
            authorities: Vec::new(),
        }
    }

    /// Makes the host trust these CAs.
    #[must_use]
    pub fn trusting(self, authorities: Vec<Authority>) -> Self {
        Self {
            authorities,
            ..self
        }
    }

    /// Identifies the content; `None` if nothing is set.
    pub fn revision(&self) -> Option<String> {
        let script = self.script();
        (!script.is_empty()).then(|| hex::encode(&Sha256::digest(script)[..8]))
    }

    fn script(&self) -> String {
        let append = |(path, line): &(&str, String)| {
            format!("printf '%s\\n' {} >> /etc/{path}\n", quote(line))
        };
        let authorities = self.authorities.iter().map(Authority::script);
        self.lines.iter().map(append).chain(authorities).collect()
    }

    /// Replaces the host's settings layer and restarts Docker.
    ///
    /// # Errors
    /// A step fails. The layer is then incomplete, so the next run repeats all steps.
    pub fn apply(&self, host: Remote<'_>) -> Result<()> {
        let layer = |verb: &str| format!("hived layer {verb} {}", Name::Settings);
        let finish = match self.revision() {
            Some(revision) => format!("{} {revision}", layer("commit")),
            None => layer("reset"),
        };
        let steps = [
            "umask 022".to_owned(),
            layer("reset"),
            layer("begin"),
            self.script(),
            layer("commit"),
            RESTART.to_owned(),
            finish,
        ];
        host.run(
            "applying the proxy, CA and Docker API settings",
            &steps.join("\n"),
        )
        .map(drop)
    }
}
