//! What is there: one list of each kind of object, whatever their number.

use std::collections::{BTreeMap, BTreeSet};

use bollard::Docker;
use bollard::models::{
    ConfigSpec, Network, SecretSpec, ServiceSpec, ServiceUpdateStatusStateEnum as Update, Volume,
};
use bollard::query_parameters::{InspectNetworkOptions, ListServicesOptions, ListVolumesOptions};

use crate::error::Error;
use crate::shape;

/// A swarm as it was read.
#[derive(Debug, Clone, Default)]
pub struct Actual {
    /// Services by name.
    pub services: BTreeMap<String, Found<ServiceSpec>>,
    /// Networks of the swarm by name.
    pub networks: BTreeMap<String, Network>,
    /// Names of all networks, those of one host among them, by id.
    pub network_names: BTreeMap<String, String>,
    /// Secrets by name, without what they hold.
    pub secrets: BTreeMap<String, Found<SecretSpec>>,
    /// Configs by name.
    pub configs: BTreeMap<String, Found<ConfigSpec>>,
    /// Volumes by host and name; empty unless read.
    pub volumes: BTreeMap<String, BTreeMap<String, Volume>>,
}

/// An object of the swarm.
#[derive(Debug, Clone, Default)]
pub struct Found<T> {
    /// Docker's id.
    pub id: String,
    /// A write has to name the version that it was made for.
    pub version: u64,
    /// What docker was told.
    pub spec: T,
    /// Running and wanted tasks, of a service.
    pub tasks: Option<(u64, u64)>,
    /// How far docker is with the last update of a service.
    pub update: Option<Update>,
}

impl<T> Found<T> {
    /// Docker stopped in the middle of an update, and waits to be told again.
    pub fn is_paused(&self) -> bool {
        matches!(self.update, Some(Update::PAUSED | Update::ROLLBACK_PAUSED))
    }
}

impl Actual {
    /// Reads the swarm through a manager, with a request for each kind of object.
    pub async fn read(docker: &Docker) -> Result<Self, Error> {
        let with_tasks = ListServicesOptions {
            status: Some(true),
            ..Default::default()
        };
        // The hosts' own networks have other ids in the swarm, and no list tells them.
        let in_swarm = || InspectNetworkOptions {
            scope: Some("swarm".into()),
            ..Default::default()
        };
        let (services, networks, host, bridge, secrets, configs) = tokio::join!(
            docker.list_services(Some(with_tasks)),
            docker.list_networks(None),
            docker.inspect_network("host", Some(in_swarm())),
            docker.inspect_network("bridge", Some(in_swarm())),
            docker.list_secrets(None),
            docker.list_configs(None),
        );
        let mut actual = Self::default();
        for service in services.map_err(Error::doing("listing services"))? {
            let spec = service.spec.unwrap_or_default();
            let tasks = service.service_status.map(|status| {
                let number = |n: Option<u64>| n.unwrap_or_default();
                (number(status.running_tasks), number(status.desired_tasks))
            });
            let name = spec.name.clone().unwrap_or_default();
            let mut found = found(service.id, service.version, spec, tasks);
            found.update = service.update_status.and_then(|status| status.state);
            actual.services.insert(name, found);
        }
        for network in networks.map_err(Error::doing("listing networks"))? {
            let name = network.name.clone().unwrap_or_default();
            let id = network.id.clone().unwrap_or_default();
            actual.network_names.insert(id, name.clone());
            if network.scope.as_deref() == Some("swarm") {
                actual.networks.insert(name, network);
            }
        }
        for (name, found) in [("host", host), ("bridge", bridge)] {
            match found.map_err(Error::doing(format!("inspecting network {name:?}"))) {
                Ok(network) => {
                    let id = network.id.unwrap_or_default();
                    actual.network_names.insert(id, name.into());
                }
                Err(error) if error.status() == Some(404) => {}
                Err(error) => return Err(error),
            }
        }
        for secret in secrets.map_err(Error::doing("listing secrets"))? {
            let spec = secret.spec.unwrap_or_default();
            let name = spec.name.clone().unwrap_or_default();
            let found = found(secret.id, secret.version, spec, None);
            actual.secrets.insert(name, found);
        }
        for config in configs.map_err(Error::doing("listing configs"))? {
            let spec = config.spec.unwrap_or_default();
            let name = spec.name.clone().unwrap_or_default();
            let found = found(config.id, config.version, spec, None);
            actual.configs.insert(name, found);
        }
        Ok(actual)
    }

    /// Reads the volumes of each host, one request to each.
    pub async fn read_volumes(&mut self, hosts: &BTreeMap<String, Docker>) -> Result<(), Error> {
        for (host, docker) in hosts {
            let answer = docker.list_volumes(None::<ListVolumesOptions>).await;
            let answer = answer.map_err(Error::doing(format!("listing volumes of {host}")))?;
            let volumes = answer.volumes.unwrap_or_default().into_iter();
            let volumes = volumes.map(|volume| (volume.name.clone(), volume));
            self.volumes.insert(host.clone(), volumes.collect());
        }
        Ok(())
    }

    /// The networks that a service is attached to, by name.
    pub fn attached(&self, spec: &ServiceSpec) -> BTreeSet<String> {
        let shape = shape::service(spec, &self.network_names);
        let names = shape.keys();
        names
            .filter_map(|path| path.strip_prefix("networks."))
            .map(str::to_owned)
            .collect()
    }
}

fn found<T>(
    id: Option<String>,
    version: Option<bollard::models::ObjectVersion>,
    spec: T,
    tasks: Option<(u64, u64)>,
) -> Found<T> {
    let version = version.and_then(|version| version.index);
    Found {
        id: id.unwrap_or_default(),
        version: version.unwrap_or_default(),
        spec,
        tasks,
        update: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// What an engine with one service on network `host` answers.
    fn answer(path: &str, query: &str) -> &'static str {
        match (path, query.contains("scope=swarm")) {
            ("/services", _) => {
                r#"[{"ID": "s", "Spec": {"Name": "agent", "TaskTemplate": {"Networks": [{"Target": "swarm1"}]}}}]"#
            }
            ("/networks", _) => r#"[{"Name": "host", "Id": "local1", "Scope": "local"}]"#,
            ("/networks/host", true) => r#"{"Name": "host", "Id": "swarm1", "Scope": "swarm"}"#,
            ("/secrets" | "/configs", _) => "[]",
            _ => "",
        }
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_network_of_the_hosts_is_known_by_its_id_in_the_swarm() {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("s");
        let listener = tokio::net::UnixListener::bind(&socket).unwrap();
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut question = vec![0; 4096];
                let length = stream.read(&mut question).await.unwrap();
                let question = String::from_utf8_lossy(&question[..length]).into_owned();
                let path = question.split(' ').nth(1).unwrap_or_default();
                let (path, query) = path.split_once('?').unwrap_or((path, ""));
                let body = answer(path, query);
                let status = if body.is_empty() { 404 } else { 200 };
                let length = body.len();
                let text = format!(
                    "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
                );
                stream.write_all(text.as_bytes()).await.unwrap();
            }
        });
        let path = socket.display().to_string();
        let docker = Docker::connect_with_unix(&path, 10, bollard::API_DEFAULT_VERSION).unwrap();
        let actual = Actual::read(&docker).await.unwrap();
        let attached = actual.attached(&actual.services["agent"].spec);
        assert_eq!(attached, BTreeSet::from(["host".to_owned()]));
    }
}
