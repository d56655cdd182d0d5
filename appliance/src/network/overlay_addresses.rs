//! Reports an overlay address that Swarm has assigned twice.
//!
//! After all managers have restarted, Swarm can give a new task the address of a node's load balancer endpoint. The
//! task is running and healthy, but other tasks cannot connect to it (moby/moby#41576). Only the node with the other
//! endpoint sees both.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use tokio::sync::watch;

use crate::docker::{Client, Error};
use crate::paths::Paths;

const POLL: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Container {
    network_settings: Option<NetworkSettings>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NetworkSettings {
    networks: Option<BTreeMap<String, Attachment>>,
}

#[derive(Deserialize)]
struct Attachment {
    #[serde(rename = "NetworkID")]
    network: String,
}

/// The response to `docker network inspect --verbose`. bollard's type lacks the services.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Network {
    name: String,
    /// This node's endpoints.
    containers: Option<BTreeMap<String, Endpoint>>,
    /// The services of all nodes, by name. Standalone containers have the empty name.
    #[serde(default)]
    services: BTreeMap<String, Service>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Service {
    #[serde(rename = "VIP")]
    vip: String,
    tasks: Option<Vec<Endpoint>>,
}

#[derive(Deserialize)]
struct Endpoint {
    #[serde(rename = "Name")]
    name: String,
    #[serde(rename = "EndpointID")]
    id: String,
    /// That of a local endpoint has a prefix length.
    #[serde(rename = "IPv4Address", alias = "EndpointIP")]
    address: String,
}

/// Starts a thread. The receiver holds the current notices, which stay while Docker does not respond.
pub(crate) fn start(paths: &Paths) -> watch::Receiver<Vec<String>> {
    let (notices, receiver) = watch::channel(Vec::new());
    let client = Client::new(&paths.docker);
    std::thread::spawn(move || {
        let mut previous = BTreeSet::new();
        while !notices.is_closed() {
            std::thread::sleep(POLL);
            if let Ok(networks) = read(&client) {
                notices.send_replace(persistent(&mut previous, &networks));
            }
        }
    });
    receiver
}

/// The networks of this node's containers. A query by ID stays on this node, so it works during an election.
fn read(client: &Client) -> Result<Vec<Network>, Error> {
    let containers: Vec<Container> =
        client.get("listing containers", TIMEOUT, "/containers/json")?;
    let attachments = containers
        .into_iter()
        .filter_map(|container| container.network_settings?.networks)
        .flat_map(BTreeMap::into_values);
    let ids = BTreeSet::from_iter(attachments.map(|attachment| attachment.network));
    let inspect = |id| {
        let path = format!("/networks/{id}?verbose=true");
        client.get("inspecting a network", TIMEOUT, &path)
    };
    ids.iter()
        .filter(|id| !id.is_empty())
        .map(inspect)
        .collect()
}

/// The conflicts that the `previous` check found too. A task that has ended stays in the list for a few seconds.
fn persistent(previous: &mut BTreeSet<String>, networks: &[Network]) -> Vec<String> {
    let current = BTreeSet::from_iter(networks.iter().flat_map(Network::conflicts));
    let notices = current.intersection(previous).cloned().collect();
    *previous = current;
    notices
}

impl Network {
    /// All tasks, each with the name of its service.
    fn tasks(&self) -> impl Iterator<Item = (&String, &Endpoint)> {
        self.services.iter().flat_map(|(name, service)| {
            let tasks = service.tasks.iter().flatten();
            tasks.map(move |task| (name, task))
        })
    }

    fn conflicts(&self) -> impl Iterator<Item = String> {
        let endpoints = self.containers.iter().flat_map(BTreeMap::values);
        endpoints.filter_map(|local| self.conflict(local))
    }

    fn conflict(&self, local: &Endpoint) -> Option<String> {
        let (address, _) = local.address.split_once('/')?;
        let is_other = |task: &Endpoint| task.address == address && task.id != local.id;
        let task = self.tasks().find(|(_, task)| is_other(task));
        let other = match task {
            Some((_, task)) => task.name.clone(),
            None => {
                let mut services = self.services.iter();
                let (name, _) = services.find(|(_, service)| service.vip == address)?;
                format!("service {name}")
            }
        };
        // The local task comes first, because the other one may be a stale entry.
        let own = self.tasks().find(|(_, task)| task.id == local.id);
        let mut services = own.into_iter().chain(task).map(|(service, _)| service);
        let advice = match services.find(|service| !service.is_empty()) {
            Some(service) => format!("run `hive ssh -- docker service update --force {service}`"),
            None => "restart this host with `hive reboot -l HOST`".into(),
        };
        Some(format!(
            "network {}: Docker has assigned {address} to both {} and {other}, so connections fail; {advice}",
            self.name, local.name
        ))
    }
}

#[cfg(test)]
mod tests {
    use hive_testkit::Engine;

    use super::*;

    /// From Docker 26.1.5 after a power failure of all hosts, shortened.
    const AFTER_POWER_FAILURE: &str = r#"{"Name": "net",
        "Containers": {
            "0894": {"Name": "app.2.77mv", "EndpointID": "ec57", "IPv4Address": "10.216.1.6/24"},
            "lb-net": {"Name": "net-endpoint", "EndpointID": "e6e7", "IPv4Address": "10.216.1.11/24"}},
        "Services": {
            "app": {"VIP": "10.216.1.7", "Tasks": [
                {"Name": "app.1.zied", "EndpointID": "cba5", "EndpointIP": "10.216.1.5"},
                {"Name": "app.2.77mv", "EndpointID": "ec57", "EndpointIP": "10.216.1.6"}]},
            "db": {"VIP": "10.216.1.2", "Tasks": [
                {"Name": "db.1.7zby", "EndpointID": "f2fd", "EndpointIP": "10.216.1.11"}]}}}"#;

    /// That network, with other addresses for the service `db` and its task.
    fn network(vip: &str, task: &str) -> Network {
        let mut network: Network = serde_json::from_str(AFTER_POWER_FAILURE).unwrap();
        let db = network.services.get_mut("db").unwrap();
        db.vip = format!("10.216.1.{vip}");
        db.tasks.as_mut().unwrap()[0].address = format!("10.216.1.{task}");
        network
    }

    #[test]
    fn a_conflict_is_reported_from_its_second_check_until_it_ends() {
        let mut previous = BTreeSet::new();
        let mut check = |task| persistent(&mut previous, &[network("2", task)]);
        assert_eq!(check("11"), [""; 0]);
        let notice = "network net: Docker has assigned 10.216.1.11 to both net-endpoint and db.1.7zby, so \
            connections fail; run `hive ssh -- docker service update --force db`";
        assert_eq!(check("11"), [notice]);
        assert_eq!(check("13"), [""; 0]);
        assert_eq!(check("13"), [""; 0]);
    }

    #[test]
    fn the_advice_replaces_an_endpoint_that_has_the_address() {
        for (vip, task, advice) in [
            ("2", "6", "--force app`"),
            ("6", "13", "--force app`"),
            ("11", "13", "`hive reboot -l HOST`"),
        ] {
            let conflicts = Vec::from_iter(network(vip, task).conflicts());
            let is_advised = matches!(&conflicts[..], [text] if text.ends_with(advice));
            assert!(is_advised, "{conflicts:?}");
        }
    }

    #[test]
    fn a_real_engine_lists_both_endpoints_and_the_advice_changes_the_address() {
        if let Some(why) = Engine::missing() {
            hive_testkit::skip(why);
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let engine = Engine::swarm(directory.path());
        engine.load("db", "db");
        let docker = |line: &str| engine.docker(&line.split(' ').collect::<Vec<_>>());
        docker("network create --driver overlay --internal net");
        let options = "--network net --endpoint-mode dnsrr --stop-signal KILL --update-monitor 1s";
        docker(&format!(
            "service create -q --no-resolve-image {options} --name db db sleep 600"
        ));
        let read = || read(&Client::new(&engine.socket())).unwrap().remove(0);
        let address = |network: &Network| network.tasks().next().unwrap().1.address.clone();
        let mut network = read();
        assert_eq!(network.conflicts().count(), 0);

        // Swarm cannot be made to assign an address twice, so this moves the load balancer in the response.
        let taken = address(&network);
        let endpoints = network.containers.as_mut().unwrap();
        endpoints.get_mut("lb-net").unwrap().address = format!("{taken}/24");
        let notice = network.conflicts().next().unwrap();
        let (_, command) = notice.split_once("`hive ssh -- docker ").unwrap();
        docker(command.trim_end_matches('`'));
        assert_ne!(address(&read()), taken);
    }
}
