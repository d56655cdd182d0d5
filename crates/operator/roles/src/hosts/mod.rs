//! Changes to running hosts, recorded as layers of `/etc` (see `hive_layers`).

pub mod addons;
pub mod authorities;
pub mod docker_api;
pub mod settings;
pub mod unsupported;

use std::path::Path;

use anyhow::{Context, Result};
use hive_layers::{Name, Summary};
use hive_ssh::remote;

/// Seconds to wait for an ssh connection.
const CONNECT: u64 = 20;

/// A host, reached with a stage's `ssh_config`.
#[derive(Debug, Clone, Copy)]
pub struct Remote<'a> {
    /// The path of `ssh_config`.
    pub config: &'a Path,
    /// The host's full name.
    pub host: &'a str,
}

impl Remote<'_> {
    /// Runs a script as root. It is sent on standard input because it may contain secrets.
    fn run(&self, action: &str, script: &str) -> Result<String> {
        let ssh = remote::on_host(self.config, self.host, CONNECT, &["sudo", "-n", "sh", "-e"]);
        let output = ssh.stdin(format!("{{\n{script}\n}} </dev/null\n")).text();
        output.with_context(|| format!("{action} on {}", self.host))
    }

    /// The host's layers.
    pub fn layers(&self) -> Result<Vec<Summary>> {
        let text = self.run("listing /etc layers", "hived layer list")?;
        serde_json::from_str(&text)
            .with_context(|| format!("reading the /etc layers of {}", self.host))
    }

    /// Reverts the addon roles' changes to `/etc`.
    pub fn reset_addons(&self) -> Result<()> {
        let script = format!("hived layer reset {}\nsystemctl daemon-reload", Name::Addon);
        self.run("resetting the addon layer", &script).map(drop)
    }
}
