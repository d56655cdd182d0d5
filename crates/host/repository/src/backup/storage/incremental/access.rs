//! What restic on another host needs to open a repository.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use hive_inventory::seed::Peer;

use super::gateway::{self, Gateway, Permission};
use crate::agent;
use crate::config::Restic;
use crate::error::Result;
use crate::host::Host;

const PROXY_VARIABLES: [&str; 3] = ["http_proxy", "https_proxy", "no_proxy"];

pub struct Access {
    /// For `restic.sh`.
    pub environment: BTreeMap<String, String>,
    pub gateway: Option<Gateway>,
}

impl Access {
    /// Serves a repository of this host to `peer`, until the result is dropped.
    pub fn directory(host: &Host, peer: &Peer, path: &Path, allowed: Permission) -> Result<Self> {
        let address = SocketAddr::new(host.me.address, agent::PORT);
        let url = format!("rest:https://{address}{}", gateway::PREFIX);
        let variables = [("RESTIC_REPOSITORY", url), ("HIVE_GATEWAY", "1".into())];
        Ok(Self {
            environment: variables.map(|(name, value)| (name.into(), value)).into(),
            gateway: Some(Gateway::open(host, peer, path, allowed)?),
        })
    }

    pub fn offsite(host: &Host, peer: &Peer, restic: &Restic, allowed: Permission) -> Result<Self> {
        let address = &restic.repository;
        let path = Path::new(address.strip_prefix("local:").unwrap_or(address));
        let mut access = if path.is_absolute() {
            Self::directory(host, peer, path, allowed)?
        } else {
            let names = PROXY_VARIABLES.map(|name| [name.to_owned(), name.to_uppercase()]);
            let value = |name: String| std::env::var(&name).ok().map(|value| (name, value));
            let mut environment =
                BTreeMap::from_iter(names.into_iter().flatten().filter_map(value));
            environment.insert("RESTIC_REPOSITORY".into(), address.clone());
            Self {
                environment,
                gateway: None,
            }
        };
        let password = ("RESTIC_PASSWORD".to_owned(), restic.password.clone());
        access.environment.extend([password]);
        access.environment.extend(restic.environment.clone());
        Ok(access)
    }
}
