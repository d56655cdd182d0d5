//! The Network Load Balancer, with a target group and a listener per port.
//!
//! Names and the VPC identify its parts. Targets are addresses, so a replaced host needs no change.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use anyhow::{Result, bail};
use hive_inventory::cloud::HEALTH_PORT;

use super::signed::{ELB, query};
use super::xml::Element;
use super::{Aws, network};
use crate::cloud::balancer::{BalancerService, HEALTH_INTERVAL, HEALTH_THRESHOLD, port_of};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow};
use crate::cloud::tagging::TagMap;
use crate::cloud::tags::fingerprint;

/// One listener serves a port that has both protocols.
const BOTH: &str = "tcp_udp";
const CROSS_ZONE: &str = "load_balancing.cross_zone.enabled";
const ATTRIBUTES: [(&str, &str); 2] = [
    // Otherwise the security group would see the load balancer as the source.
    ("preserve_client_ip.enabled", "true"),
    // That is off by default. Otherwise two connections from one client port could collide on a host.
    (CROSS_ZONE, "use_load_balancer_configuration"),
];

/// For TCP. By default AWS resets the connections of a target that fails its check, as a node does before it stops.
const DRAINING: [(&str, &str); 2] = [
    (
        "target_health_state.unhealthy.connection_termination.enabled",
        "false",
    ),
    (
        "target_health_state.unhealthy.draining_interval_seconds",
        "120",
    ),
];

/// The parameters of a request.
#[derive(Default)]
struct Request(Vec<(String, String)>);

impl Request {
    fn with(key: &str, value: impl ToString) -> Self {
        Self::default().and(key, value)
    }

    fn and(mut self, key: &str, value: impl ToString) -> Self {
        self.0.push((key.to_owned(), value.to_string()));
        self
    }

    /// `member` is empty for a list of strings, and otherwise starts with a dot.
    fn list(
        self,
        key: &str,
        member: &str,
        values: impl IntoIterator<Item = impl ToString>,
    ) -> Self {
        (1..).zip(values).fold(self, |request, (index, value)| {
            request.and(&format!("{key}.member.{index}{member}"), value)
        })
    }

    fn pairs(self, key: &str, pairs: &[(&str, &str)]) -> Self {
        self.list(key, ".Key", pairs.iter().map(|pair| pair.0))
            .list(key, ".Value", pairs.iter().map(|pair| pair.1))
    }

    fn tagged(self, aws: &Aws<'_>) -> Self {
        self.pairs("Tags", &Vec::from_iter(aws.common_tags()))
    }

    fn send(&self, aws: &Aws<'_>, action: &str) -> Result<Element> {
        query(aws, &ELB, action, &self.0)
    }

    fn pages(self, aws: &Aws<'_>, action: &str) -> Result<Vec<Element>> {
        let mut pages = vec![self.send(aws, action)?];
        while let Some(marker) = pages
            .last()
            .map(|page| page.text("NextMarker"))
            .filter(|m| !m.is_empty())
        {
            let next = Self(self.0.clone()).and("Marker", marker);
            pages.push(next.send(aws, action)?);
        }
        Ok(pages)
    }
}

pub fn tags(aws: &Aws<'_>, id: &str) -> Result<TagMap> {
    let found = Request::default()
        .list("ResourceArns", "", [id])
        .send(aws, "DescribeTags")?;
    let tags = found.list("Tags").iter();
    Ok(tags
        .map(|tag| (tag.text("Key").into(), tag.text("Value").into()))
        .collect())
}

pub fn add_tags(aws: &Aws<'_>, id: &str, tags: &TagMap) -> Result<()> {
    let pairs = Vec::from_iter(
        tags.iter()
            .map(|(key, value)| (key.as_str(), value.as_str())),
    );
    let request = Request::default().list("ResourceArns", "", [id]);
    request.pairs("Tags", &pairs).send(aws, "AddTags").map(drop)
}

/// Names have at most 32 characters.
fn name(aws: &Aws<'_>) -> String {
    format!("hive-{:.12}", fingerprint(&aws.spec.name()))
}

fn group_name(aws: &Aws<'_>, port: &str) -> String {
    format!("{}-{}", name(aws), port.replace(['/', '_'], "-"))
}

/// `80/tcp` for a target group or a listener.
fn port_name(item: &Element) -> String {
    format!(
        "{}/{}",
        item.text("Port"),
        item.text("Protocol").to_lowercase()
    )
}

/// The addresses to register and to deregister. Targets outside the stage's subnets are the operator's.
fn target_changes(aws: &Aws<'_>, group: &str) -> Result<[Vec<Ipv4Addr>; 2]> {
    let health = Request::with("TargetGroupArn", group).send(aws, "DescribeTargetHealth")?;
    let present: BTreeSet<Ipv4Addr> = (health.list("TargetHealthDescriptions").iter())
        .filter(|target| target.text("State") != "draining")
        .filter_map(|target| target.text("Id").parse().ok())
        .filter(|ip| {
            aws.spec
                .stage
                .subnets
                .iter()
                .any(|subnet| subnet.cidr.contains(ip))
        })
        .collect();
    let wanted = BTreeSet::from_iter(aws.spec.nodes().map(|host| host.private_ip));
    Ok([&wanted - &present, &present - &wanted].map(Vec::from_iter))
}

/// Whether a group has the attributes of an earlier release. A policy written for 0.2 does not allow the query.
fn has_old_attributes(aws: &Aws<'_>, group: &str, is_tcp: bool) -> Result<bool> {
    let response =
        Request::with("TargetGroupArn", group).send(aws, "DescribeTargetGroupAttributes");
    let Some(response) = allow(Class::Denied, response)? else {
        return Ok(false);
    };
    let has = |(key, value): (&str, &str)| {
        let mut attributes = response.list("Attributes").iter();
        attributes.any(|pair| pair.text("Key") == key && pair.text("Value") == value)
    };
    Ok(has((CROSS_ZONE, "true")) || is_tcp && !has(DRAINING[0]))
}

/// hived leaves the HTTPS proxy out of the check at `/node`. Up to release 0.4.0, it ignores the path.
fn health_path(port: &str) -> &'static str {
    if ["80", "443"].contains(&port) {
        "/"
    } else {
        "/node"
    }
}

/// A policy written for release 0.4.0 does not allow this, and the group works without it.
fn update_health_path(aws: &Aws<'_>, group: &Resource, path: &str) -> Result<()> {
    let request = Request::with("TargetGroupArn", &group.id).and("HealthCheckPath", path);
    if allow(Class::Denied, request.send(aws, "ModifyTargetGroup"))?.is_none() {
        crate::output::warn(&format!(
            "{group} gets no new connections on a node whose HTTPS proxy is stopping; allow `elasticloadbalancing:ModifyTargetGroup`, and run this command again"
        ));
    }
    Ok(())
}

/// The subnets that the load balancer needs, given that it has the `present` ones: at most one per zone.
fn subnets(aws: &Aws<'_>, present: &[Element], observed: &Observed) -> BTreeSet<String> {
    let explicit = &aws.spec.stage.cloud.load_balancer_subnets;
    if !explicit.is_empty() {
        return explicit.iter().cloned().collect();
    }
    let mut by_zone: BTreeMap<_, _> = (present.iter())
        .map(|zone| {
            (
                Some(zone.text("ZoneName").to_owned()),
                zone.text("SubnetId"),
            )
        })
        .collect();
    for host in aws.spec.nodes() {
        by_zone
            .entry(network::host_zone(aws, &host.subnet, observed))
            // Empty while the subnet does not exist.
            .or_insert_with(|| observed.id(Kind::Subnet, &host.subnet).unwrap_or_default());
    }
    by_zone.into_values().map(str::to_owned).collect()
}

fn describe(aws: &Aws<'_>) -> Result<Element> {
    let request = Request::default().list("Names", "", [name(aws)]);
    Ok(allow(Class::NotFound, request.send(aws, "DescribeLoadBalancers"))?.unwrap_or_default())
}

fn observe_listeners(aws: &Aws<'_>, balancer: &str, observed: &mut Observed) -> Result<()> {
    let pages = Request::with("LoadBalancerArn", balancer).pages(aws, "DescribeListeners")?;
    for listener in pages.iter().flat_map(|page| page.list("Listeners")) {
        let port = port_name(listener);
        if observed
            .id(Kind::TargetGroup, &port)
            .is_ok_and(|id| id == listener.text("TargetGroupArn"))
        {
            (observed.resources)
                .push(Resource::new(Kind::Listener, port).id(listener.text("ListenerArn")));
        } else {
            (observed.dependents).push((Kind::Balancer, format!("listener {port}")));
        }
    }
    Ok(())
}

fn apply_group(aws: &Aws<'_>, group: &Resource, observed: &Observed) -> Result<String> {
    let mut id = group.id.clone();
    let (port, protocol) = port_of(group)?;
    let draining = if protocol == "TCP" {
        &DRAINING[..]
    } else {
        &[]
    };
    if id.is_empty() {
        let created = Request::with("Name", group_name(aws, &group.name))
            .and("Protocol", protocol)
            .and("Port", port)
            .and("VpcId", observed.id(Kind::Network, &aws.spec.name())?)
            .and("TargetType", "ip")
            .and("HealthCheckProtocol", "HTTP")
            .and("HealthCheckPort", HEALTH_PORT)
            .and("HealthCheckPath", health_path(port))
            .and("HealthCheckIntervalSeconds", HEALTH_INTERVAL)
            .and("HealthCheckTimeoutSeconds", HEALTH_INTERVAL - 1)
            .and("HealthyThresholdCount", HEALTH_THRESHOLD)
            .and("UnhealthyThresholdCount", HEALTH_THRESHOLD)
            .tagged(aws)
            .send(aws, "CreateTargetGroup")?;
        id = created.required("TargetGroupArn")?.to_owned();
    } else if health_path(port) != "/" {
        update_health_path(aws, group, health_path(port))?;
    }
    let request = || Request::with("TargetGroupArn", &id);
    // Before the targets, because only those show that a group is complete.
    (request().pairs("Attributes", &[&ATTRIBUTES, draining].concat()))
        .send(aws, "ModifyTargetGroupAttributes")?;
    for (targets, action) in target_changes(aws, &id)?
        .iter()
        .zip(["RegisterTargets", "DeregisterTargets"])
    {
        if !targets.is_empty() {
            request()
                .list("Targets", ".Id", targets)
                .send(aws, action)?;
        }
    }
    Ok(id)
}

impl BalancerService for Aws<'_> {
    fn parts(&self, _: &Observed) -> Vec<Resource> {
        let mut protocols = BTreeMap::new();
        for forwarded in &self.spec.forwarded {
            (protocols.entry(forwarded.port))
                .and_modify(|protocol| *protocol = BOTH)
                .or_insert(forwarded.protocol);
        }
        (protocols.iter())
            .flat_map(|(port, protocol)| {
                [Kind::TargetGroup, Kind::Listener]
                    .map(|kind| Resource::new(kind, format!("{port}/{protocol}")))
            })
            .chain([Resource::new(Kind::Balancer, self.spec.name())])
            .collect()
    }

    fn list_parts(&self, observed: &mut Observed) -> Result<()> {
        let Ok(vpc) = observed
            .id(Kind::Network, &self.spec.name())
            .map(str::to_owned)
        else {
            return Ok(());
        };
        let pages = Request::default().pages(self, "DescribeTargetGroups")?;
        for group in pages.iter().flat_map(|page| page.list("TargetGroups")) {
            let (port, id) = (port_name(group), group.text("TargetGroupArn"));
            if group.text("VpcId") == vpc
                && group.text("TargetGroupName") == group_name(self, &port)
            {
                let is_current = target_changes(self, id)?.iter().all(Vec::is_empty)
                    && group.text("HealthCheckPath") == health_path(group.text("Port"))
                    && !has_old_attributes(self, id, group.text("Protocol") == "TCP")?;
                (observed.resources).push(
                    Resource::new(Kind::TargetGroup, port)
                        .id(id)
                        .ready(is_current),
                );
            }
        }
        for balancer in describe(self)?.list("LoadBalancers") {
            if balancer.text("VpcId") != vpc {
                observed.foreign(Kind::Balancer, &name(self));
                continue;
            }
            let (id, zones) = (
                balancer.text("LoadBalancerArn"),
                balancer.list("AvailabilityZones"),
            );
            let present =
                BTreeSet::from_iter(zones.iter().map(|zone| zone.text("SubnetId").to_owned()));
            let resource = Resource::new(Kind::Balancer, self.spec.name())
                .id(id)
                .ready(present == subnets(self, zones, observed))
                .with(Property::Endpoint, Some(balancer.text("DNSName")));
            observed.resources.push(resource);
            observe_listeners(self, id, observed)?;
        }
        Ok(())
    }

    fn apply(&self, part: &Resource, observed: &Observed) -> Result<Resource> {
        let part = part.clone();
        Ok(match part.kind {
            Kind::TargetGroup => {
                let id = apply_group(self, &part, observed)?;
                part.id(&id)
            }
            Kind::Balancer if part.id.is_empty() => {
                let created = Request::with("Name", name(self))
                    .and("Type", "network")
                    .and("Scheme", "internet-facing")
                    .list("Subnets", "", subnets(self, &[], observed))
                    .tagged(self)
                    .send(self, "CreateLoadBalancer")?;
                part.id(created.required("LoadBalancerArn")?)
                    .with(Property::Endpoint, Some(created.required("DNSName")?))
            }
            Kind::Balancer => {
                let wanted = subnets(self, describe(self)?.list("AvailabilityZones"), observed);
                (Request::with("LoadBalancerArn", &part.id).list("Subnets", "", wanted))
                    .send(self, "SetSubnets")?;
                part
            }
            Kind::Listener => {
                let (port, protocol) = port_of(&part)?;
                let created = Request::with(
                    "LoadBalancerArn",
                    observed.id(Kind::Balancer, &self.spec.name())?,
                )
                .and("Protocol", protocol)
                .and("Port", port)
                .list("DefaultActions", ".Type", ["forward"])
                .list(
                    "DefaultActions",
                    ".TargetGroupArn",
                    [observed.id(Kind::TargetGroup, &part.name)?],
                )
                .tagged(self)
                .send(self, "CreateListener")?;
                part.id(created.required("ListenerArn")?)
            }
            kind => bail!("an EC2 load balancer has no {kind}"),
        })
    }

    fn remove(&self, part: &Resource, _: &Observed) -> Result<()> {
        let noun = match part.kind {
            Kind::TargetGroup => "TargetGroup",
            Kind::Listener => "Listener",
            _ => "LoadBalancer",
        };
        (Request::with(&format!("{noun}Arn"), &part.id).send(self, &format!("Delete{noun}")))
            .map(drop)
    }
}
