//! The external passthrough Network Load Balancer: an instance group per zone and a forwarding rule per port.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use hive_inventory::cloud::HEALTH_PORT;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::client::{last_segment, path_of};
use super::{Gcp, network};
use crate::cloud::balancer::{BalancerService, HEALTH_INTERVAL, HEALTH_THRESHOLD, port_of};
use crate::cloud::resource::{Kind, Observed, Property, Resource};

/// Backends and group members take full links, whatever the endpoint is.
const LINK: &str = "https://www.googleapis.com/compute/v1/";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Item {
    name: String,
    self_link: String,
    description: String,
    fingerprint: String,
    backends: Vec<Backend>,
    backend_service: String,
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

/// The zone and the instance path of each swarm node. An existing instance may not be in the inventory's zone.
fn nodes(gcp: &Gcp<'_>, observed: &Observed) -> Vec<(String, String)> {
    let node = |host: &hive_site::Host| {
        let instance = observed.find(Kind::Instance, host.short_name());
        let zone = instance
            .and_then(|i| i.get(Property::Zone))
            .or(host.zone.as_deref())?;
        let name = gcp.name(Kind::Instance, host.short_name());
        Some((
            zone.to_owned(),
            gcp.path(&format!("zones/{zone}/instances/{name}")),
        ))
    };
    gcp.spec.nodes().filter_map(node).collect()
}

fn zones(gcp: &Gcp<'_>, observed: &Observed) -> BTreeSet<String> {
    nodes(gcp, observed)
        .into_iter()
        .map(|(zone, _)| zone)
        .collect()
}

fn group_path(gcp: &Gcp<'_>, zone: &str) -> String {
    gcp.path(&format!(
        "zones/{zone}/instanceGroups/{}",
        gcp.name(Kind::TargetGroup, zone)
    ))
}

/// The instances to add to a zone's group and to remove from it. The operator's instances stay.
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
        .filter(|(zone, _)| *zone == group.name)
        .map(|(_, id)| id);
    let wanted = BTreeSet::from_iter(wanted);
    Ok([&wanted - &present, &present - &wanted].map(Vec::from_iter))
}

/// Whether a backend is an instance group of this stage.
fn is_own(gcp: &Gcp<'_>, backend: &Backend) -> bool {
    let path = path_of(&backend.group);
    path.split('/')
        .nth(3)
        .is_some_and(|zone| group_path(gcp, zone) == path)
}

/// The stage's groups, and those that the operator added.
fn backends(gcp: &Gcp<'_>, mut present: Vec<Backend>, observed: &Observed) -> Vec<Backend> {
    present.retain(|backend| !is_own(gcp, backend));
    present.extend(zones(gcp, observed).iter().map(|zone| Backend {
        group: format!("{LINK}{}", group_path(gcp, zone)),
        other: Map::from_iter([("balancingMode".to_owned(), "CONNECTION".into())]),
    }));
    present
}

fn apply_group(gcp: &Gcp<'_>, group: &Resource, observed: &Observed) -> Result<Resource> {
    let mut group = group.clone();
    if group.id.is_empty() {
        let collection = gcp.path(&format!("zones/{}/instanceGroups", group.name));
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
        let groups = zones(self, observed).into_iter();
        let listeners = self.spec.forwarded.iter();
        [Kind::BalancerAddress, Kind::HealthCheck, Kind::Balancer]
            .map(|kind| Resource::new(kind, self.spec.name()))
            .into_iter()
            .chain(groups.map(|zone| Resource::new(Kind::TargetGroup, zone)))
            .chain(listeners.map(|port| Resource::new(Kind::Listener, port)))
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
                if kind == Kind::TargetGroup && observed.unknown_hosts.is_empty() {
                    part.ready = member_changes(self, &part, observed)?
                        .iter()
                        .all(Vec::is_empty);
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
                let (port, protocol) = port_of(part)?;
                let address = observed.all(Kind::BalancerAddress).next();
                let address = address.context("the load balancer has no address")?;
                json!({
                    "loadBalancingScheme": "EXTERNAL",
                    "IPAddress": address.get(Property::PublicIp),
                    "networkTier": address.get(Property::Tier).unwrap_or("PREMIUM"),
                    "IPProtocol": protocol,
                    "ports": [port],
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
