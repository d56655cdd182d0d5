//! This host, its files, and the Docker engines of its stage.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use hive_inventory::disk::RUN_SEED;
use hive_inventory::seed::{Peer, Seed};
use hive_system::Program;

use crate::config::Config;
use crate::error::{Context as _, Result, fail};
use crate::{agent, files};

/// The stage's CA certificate on a host.
pub const TLS_AUTHORITY: &str = "/etc/hive/tls/authority.pem";
/// The host's certificate.
pub const TLS_CERTIFICATE: &str = "/etc/hive/tls/certificate.pem";
/// The host's private key.
pub const TLS_KEY: &str = "/etc/hive/tls/key.pem";
pub const DOCKER_SOCKET: &str = "/run/docker.sock";
pub const CONFIG: &str = "/var/lib/hive/repository/config.json";

#[derive(Clone)]
pub struct Host {
    /// `/`, except in tests.
    pub root: PathBuf,
    pub me: Peer,
    /// All hosts of the stage, including this one.
    pub peers: Vec<Peer>,
}

impl Host {
    pub fn open(root: &Path) -> Result<Self> {
        let Some(text) = files::read(&below(root, RUN_SEED))? else {
            fail!("this machine has no seed; see `hived status`");
        };
        let seed = Seed::from_json(&text).context(RUN_SEED)?;
        let Some(me) = seed.me().cloned() else {
            fail!(
                "the seed does not list {} among the hosts of its stage",
                seed.host
            );
        };
        Ok(Self {
            root: root.to_owned(),
            me,
            peers: seed.peers,
        })
    }

    pub fn path(&self, path: &str) -> PathBuf {
        below(&self.root, path)
    }

    pub fn repository(&self) -> Result<&Peer> {
        match self.peers.iter().find(|peer| is_repository(peer)) {
            Some(peer) => Ok(peer),
            None => fail!("this stage has no repository host"),
        }
    }

    pub fn require_repository(&self) -> Result {
        if !is_repository(&self.me) {
            fail!(
                "run this on the repository host, {}",
                self.repository()?.host
            );
        }
        Ok(())
    }

    /// The configuration as it was delivered.
    pub fn stored_config(&self) -> Result<Config> {
        Config::stored(&self.root)
    }

    /// The same, with the volumes that are backed up by default.
    pub fn config(&self) -> Result<Config> {
        Config::effective(&self.root)
    }

    /// The Docker client, connected to the engine of `peer`.
    pub fn docker(&self, peer: &Peer) -> Program {
        let docker = Program::new("docker").env("NO_PROXY", "*").arg("--host");
        if *peer == self.me {
            return docker.arg(format!("unix://{}", self.path(DOCKER_SOCKET).display()));
        }
        docker
            .arg(format!(
                "tcp://{}",
                SocketAddr::new(peer.address, agent::PORT)
            ))
            .args(["--tlsverify", "--tlscacert"])
            .arg(self.path(TLS_AUTHORITY))
            .arg("--tlscert")
            .arg(self.path(TLS_CERTIFICATE))
            .arg("--tlskey")
            .arg(self.path(TLS_KEY))
    }
}

pub fn below(root: &Path, path: &str) -> PathBuf {
    root.join(path.trim_start_matches('/'))
}

pub fn is_repository(peer: &Peer) -> bool {
    peer.groups.contains("repository")
}

pub fn short_name(peer: &Peer) -> &str {
    peer.host.split('.').next().unwrap_or_default()
}
