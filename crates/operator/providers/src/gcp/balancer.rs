//! The external passthrough Network Load Balancer: an instance group per zone and subnet, and forwarding rules.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use anyhow::{Context, Result, bail};
use hive_inventory::cloud::HEALTH_PORT;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::client::{last_segment, path_of};
use super::{Gcp, network};
use crate::cloud::balancer::{
    BalancerService, Forwarded, HEALTH_INTERVAL, HEALTH_THRESHOLD, port_of,
};
use crate::cloud::resource::{Kind, Observed, Property, Resource};

/// Backends and group members take full links, whatever the endpoint is.
const LINK: &str = "https://www.googleapis.com/compute/v1/";
const PORTS_PER_RULE: usize = 5;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Item {
    name: String,
    self_link: String,
    description: String,
    fingerprint: String,
    backends: Vec<Backend>,
    backend_service: String,
    subnetwork: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Backend {
    group: String,
    #[serde(flatten)]
    other: Map<String, Value>,
}

#[derive(Deserialize)]
struct Member {
    instance: String,
}

fn regional(gcp: &Gcp<'_>, kind: Kind) -> String {
    let collection = match kind {
        Kind::HealthCheck => "healthChecks",
        Kind::Balancer => "backendServices",
        _ => "forwardingRules",
    };
    gcp.path(&format!("regions/{}/{collection}", gcp.spec.region))
}

/// The group and the instance path of each swarm node. An existing instance may not be where the inventory puts it.
///
/// A group takes one subnet, and is named `ZONE/SUBNET`. One of release 0.2 is named `ZONE`, and keeps its subnet's nodes.
fn nodes(gcp: &Gcp<'_>, observed: &Observed) -> Vec<(String, String)> {
    let node = |host: &hive_site::Host| {
        let actual = |property| {
            observed
                .find(Kind::Instance, host.short_name())?
                .get(property)
        };
        let zone = actual(Property::Zone).or(host.zone.as_deref())?;
        let address = actual(Property::PrivateIp).and_then(|ip| ip.parse().ok());
        let address = address.filter(|address: &Ipv4Addr| *address != host.private_ip);
        let mut subnets = gcp.spec.stage.subnets.iter();
        let subnet = address.and_then(|ip| subnets.find(|subnet| subnet.cidr.contains(&ip)));
        let subnet = subnet.map_or(&host.subnet, |subnet| &subnet.name);
        let old = observed.find(Kind::TargetGroup, zone);
        let group = match old.and_then(|group| group.get(Property::Subnet)) {
            Some(id) if observed.id(Kind::Subnet, subnet).ok() == Some(id) => zone.to_owned(),
            _ => format!("{zone}/{subnet}"),
        };
        let name = gcp.name(Kind::Instance, host.short_name());
        Some((group, gcp.path(&format!("zones/{zone}/instances/{name}"))))
    };
    gcp.spec.nodes().filter_map(node).collect()
}

fn groups(gcp: &Gcp<'_>, observed: &Observed) -> BTreeSet<String> {
    let nodes = nodes(gcp, observed).into_iter();
    nodes.map(|(group, _)| group).collect()
}

fn group_collection(gcp: &Gcp<'_>, group: &str) -> String {
    let zone = group.split('/').next().unwrap_or(group);
    gcp.path(&format!("zones/{zone}/instanceGroups"))
}

fn group_path(gcp: &Gcp<'_>, group: &str) -> String {
    let name = gcp.name(Kind::TargetGroup, group);
    format!("{}/{name}", group_collection(gcp, group))
}

/// The forwarding rules, with names such as `80,443/tcp`.
///
/// A rule's ports cannot change, and replacing it would interrupt all of them. It therefore stays while any is
/// wanted; the firewall closes the others.
fn rule_names<'a>(
    wanted: &BTreeSet<Forwarded>,
    present: impl Iterator<Item = &'a str>,
) -> Vec<String> {
    let (mut names, mut missing) = (Vec::new(), wanted.clone());
    for name in present {
        let (ports, protocol) = name.split_once('/').unwrap_or_default();
        let ports: Vec<u16> = ports.split(',').flat_map(str::parse).collect();
        let count = missing.len();
        missing.retain(|other| other.protocol != protocol || !ports.contains(&other.port));
        if missing.len() < count {
            names.push(name.to_owned());
        }
    }
    for protocol in ["tcp", "udp"] {
        let ports = missing.iter().filter(|other| other.protocol == protocol);
        let ports = Vec::from_iter(ports.map(|other| other.port.to_string()));
        let name = |ports: &[String]| format!("{}/{protocol}", ports.join(","));
        names.extend(ports.chunks(PORTS_PER_RULE).map(name));
    }
    names
}

/// The instances to add to a group and to remove from it. The operator's instances stay.
fn member_changes(
    gcp: &Gcp<'_>,
    group: &Resource,
    observed: &Observed,
) -> Result<[Vec<String>; 2]> {
    let members = gcp.posted_pages::<Vec<Member>>(&format!("{}/listInstances", group.id))?;
    let present: BTreeSet<_> = (members.iter().flatten())
        .map(|member| path_of(&member.instance).to_owned())
        .filter(|id| observed.all(Kind::Instance).any(|i| i.id == *id))
        .collect();
    let nodes = nodes(gcp, observed).into_iter();
    let wanted = nodes
        .filter(|(name, _)| *name == group.name)
        .map(|(_, id)| id);
    let wanted = BTreeSet::from_iter(wanted);
    Ok([&wanted - &present, &present - &wanted].map(Vec::from_iter))
}

/// Whether a backend is an instance group of this stage.
fn is_own(gcp: &Gcp<'_>, backend: &Backend, observed: &Observed) -> bool {
    let path = path_of(&backend.group);
    observed
        .all(Kind::TargetGroup)
        .any(|group| group.id == path)
        || (groups(gcp, observed).iter()).any(|group| group_path(gcp, group) == path)
}

/// The stage's groups, and those that the operator added.
fn backends(gcp: &Gcp<'_>, mut present: Vec<Backend>, observed: &Observed) -> Vec<Backend> {
    present.retain(|backend| !is_own(gcp, backend, observed));
    present.extend(groups(gcp, observed).iter().map(|name| Backend {
        group: format!("{LINK}{}", group_path(gcp, name)),
        other: Map::from_iter([("balancingMode".to_owned(), "CONNECTION".into())]),
    }));
    present
}

fn apply_group(gcp: &Gcp<'_>, group: &Resource, observed: &Observed) -> Result<Resource> {
    let mut group = group.clone();
    if group.id.is_empty() {
        let collection = group_collection(gcp, &group.name);
        let body = json!({"network": observed.id(Kind::Network, &gcp.spec.name())?});
        group = network::insert(gcp, &collection, &group, body)?;
    }
    for (ids, method) in member_changes(gcp, &group, observed)?
        .iter()
        .zip(["addInstances", "removeInstances"])
    {
        // With `-l`, some hosts may not exist yet.
        let instances: Vec<_> = (ids.iter())
            .filter(|id| observed.all(Kind::Instance).any(|i| i.id == **id))
            .map(|id| json!({"instance": format!("{LINK}{id}")}))
            .collect();
        if !instances.is_empty() {
            let body = json!({"instances": instances});
            gcp.operate(
                &Method::POST,
                &format!("{}/{method}", group.id),
                Some(&body),
            )?;
        }
    }
    Ok(group)
}

impl BalancerService for Gcp<'_> {
    fn parts(&self, observed: &Observed) -> Vec<Resource> {
        let groups = groups(self, observed).into_iter();
        let present = observed.all(Kind::Listener).map(|rule| rule.name.as_str());
        let listeners = rule_names(&self.spec.forwarded, present).into_iter();
        [Kind::BalancerAddress, Kind::HealthCheck, Kind::Balancer]
            .map(|kind| Resource::new(kind, self.spec.name()))
            .into_iter()
            .chain(groups.map(|name| Resource::new(Kind::TargetGroup, name)))
            .chain(listeners.map(|name| Resource::new(Kind::Listener, name)))
            .collect()
    }

    fn list_parts(&self, observed: &mut Observed) -> Result<()> {
        // It is created first and deleted last.
        if observed.all(Kind::BalancerAddress).next().is_none()
            && !self.spec.stage.cloud.load_balancer
        {
            return Ok(());
        }
        let wanted = self.parts(observed);
        for kind in [
            Kind::HealthCheck,
            Kind::TargetGroup,
            Kind::Balancer,
            Kind::Listener,
        ] {
            let items: Vec<Item> = match kind {
                Kind::TargetGroup => self.aggregated("instanceGroups")?.0,
                _ => (self
                    .pages::<Vec<Item>>(&self.url(&regional(self, kind)), &[])?
                    .into_iter()
                    .flatten())
                .collect(),
            };
            for item in items {
                let tags = self.owned(&item.description);
                let Some(tags) = tags.filter(|tags| self.name(kind, &tags.name) == item.name)
                else {
                    if wanted
                        .iter()
                        .any(|w| w.kind == kind && self.name(kind, &w.name) == item.name)
                    {
                        observed.foreign(kind, &item.name);
                    } else if last_segment(&item.backend_service)
                        == self.name(Kind::Balancer, &self.spec.name())
                    {
                        (observed.dependents)
                            .push((Kind::Balancer, format!("forwarding rule {}", item.name)));
                    }
                    continue;
                };
                let mut part = Resource::new(kind, tags.name).id(path_of(&item.self_link));
                if kind == Kind::TargetGroup {
                    part = part.with(Property::Subnet, item.subnetwork.as_deref().map(path_of));
                } else if kind == Kind::Balancer {
                    let paths = |all: &[Backend]| {
                        BTreeSet::from_iter(all.iter().map(|b| path_of(&b.group).to_owned()))
                    };
                    let present = paths(&item.backends);
                    part.ready = present == paths(&backends(self, item.backends, observed));
                }
                observed.resources.push(part);
            }
        }
        // A node's group depends on which groups exist.
        for index in 0..observed.resources.len() {
            let part = &observed.resources[index];
            if part.kind == Kind::TargetGroup && observed.unknown_hosts.is_empty() {
                let changes = member_changes(self, part, observed)?;
                observed.resources[index].ready = changes.iter().all(Vec::is_empty);
            }
        }
        Ok(())
    }

    fn apply(&self, part: &Resource, observed: &Observed) -> Result<Resource> {
        let shared = |kind| observed.id(kind, &self.spec.name());
        let body = match part.kind {
            Kind::BalancerAddress => return network::create(self, part, observed),
            Kind::TargetGroup => return apply_group(self, part, observed),
            Kind::HealthCheck => json!({
                "type": "HTTP",
                "httpHealthCheck": {"port": HEALTH_PORT},
                "checkIntervalSec": HEALTH_INTERVAL,
                "timeoutSec": HEALTH_INTERVAL - 1,
                "healthyThreshold": HEALTH_THRESHOLD,
                "unhealthyThreshold": HEALTH_THRESHOLD,
            }),
            Kind::Balancer if part.id.is_empty() => json!({
                "loadBalancingScheme": "EXTERNAL",
                // For both TCP and UDP.
                "protocol": "UNSPECIFIED",
                "healthChecks": [shared(Kind::HealthCheck)?],
                "backends": backends(self, Vec::new(), observed),
            }),
            Kind::Balancer => {
                let item: Item = self.get(&part.id)?;
                let body = json!({"fingerprint": item.fingerprint, "backends": backends(self, item.backends, observed)});
                return (self.operate(&Method::PATCH, &part.id, Some(&body)))
                    .map(|()| part.clone());
            }
            Kind::Listener => {
                let (ports, protocol) = port_of(part)?;
                let address = observed.all(Kind::BalancerAddress).next();
                let address = address.context("the load balancer has no address")?;
                json!({
                    "loadBalancingScheme": "EXTERNAL",
                    "IPAddress": address.get(Property::PublicIp),
                    "networkTier": address.get(Property::Tier).unwrap_or("PREMIUM"),
                    "IPProtocol": protocol,
                    "ports": Vec::from_iter(ports.split(',')),
                    "backendService": shared(Kind::Balancer)?,
                })
            }
            kind => bail!("a Compute Engine load balancer has no {kind}"),
        };
        network::insert(self, &regional(self, part.kind), part, body)
    }

    fn remove(&self, part: &Resource, _: &Observed) -> Result<()> {
        self.operate(&Method::DELETE, &part.id, None)
    }
}
