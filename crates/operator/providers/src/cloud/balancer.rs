//! The layer-4 load balancer in front of the swarm nodes.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::Context;
use hive_inventory::cloud::{GCE_HEALTH_SOURCES, HEALTH_PORT};
use hive_site::service::model::{Port, Protocol};
use hive_site::{Provider, Stage};
use ipnet::Ipv4Net;

use super::Cloud;
use super::execute::explain;
use super::firewall::{ALL, Rule, Source};
use super::resource::{Kind, Observed, Property, Resource};
use super::retry::{Class, allow};
use crate::error::Result;

/// The listeners that AWS allows.
pub const MAX_PORTS: usize = 50;
/// Seconds between health checks. `hived health stop` waits for [`HEALTH_THRESHOLD`] of them.
pub const HEALTH_INTERVAL: u32 = 5;
/// Consecutive results that change a host's health.
pub const HEALTH_THRESHOLD: u32 = 2;
pub const OLD_HOSTS: &str = "hosts with an image of an earlier hive release fail the load balancer's health check until `hive upgrade`";
const PRIVATE_RANGES: [&str; 4] = [
    "10.0.0.0/8",
    "100.64.0.0/10",
    "172.16.0.0/12",
    "192.168.0.0/16",
];

/// A port of the load balancer, written as `80/tcp`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Forwarded {
    pub port: u16,
    pub protocol: &'static str,
}

impl fmt::Display for Forwarded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.port, self.protocol)
    }
}

/// The port and the upper-case protocol in the name of a listener or target group.
pub fn port_of(resource: &Resource) -> anyhow::Result<(&str, String)> {
    let (port, protocol) =
        (resource.name.split_once('/')).with_context(|| format!("{resource} has no port"))?;
    Ok((port, protocol.to_uppercase()))
}

/// A cloud's load balancer.
pub trait BalancerService {
    fn parts(&self, observed: &Observed) -> Vec<Resource>;
    /// Adds the parts that exist to the stage's other resources. One that is outdated is not `ready`.
    fn list_parts(&self, observed: &mut Observed) -> anyhow::Result<()>;
    /// Creates a part or, if it has an identifier, updates it.
    fn apply(&self, part: &Resource, observed: &Observed) -> anyhow::Result<Resource>;
    fn remove(&self, part: &Resource, observed: &Observed) -> anyhow::Result<()>;
}

/// The published ports and those of `firewall.allow`, as far as `rules` open them to outside.
pub fn ports(stage: &Stage, published: &[Port], rules: &BTreeSet<Rule>) -> BTreeSet<Forwarded> {
    if !stage.cloud.load_balancer {
        return BTreeSet::new();
    }
    let published = published.iter().map(|port| {
        let protocol = match port.protocol {
            Protocol::Tcp => "tcp",
            Protocol::Udp => "udp",
            Protocol::Sctp => "sctp",
        };
        (port.published, protocol)
    });
    let allowed = (stage.options.firewall.allow.iter())
        .flat_map(|rule| &rule.ports)
        .flat_map(|ports| ports.range.clone().map(|port| (port, ports.protocol)));
    let is_open = |&(port, protocol): &(u16, &str)| {
        rules.iter().any(|rule| {
            matches!(rule.source, Source::Network(source) if !stage.cidr.contains(&source) && !stage.subnets.iter().any(|subnet| subnet.cidr.contains(&source)))
                && (rule.protocol == protocol || rule.protocol == ALL)
                && (rule.ports).is_none_or(|(first, last)| (first..=last).contains(&port.into()))
        })
    };
    published
        .chain(allowed)
        .filter(|&(port, protocol)| {
            protocol != "sctp" && stage.need_for_port(port, protocol).is_none()
        })
        .filter(is_open)
        .map(|(port, protocol)| Forwarded { port, protocol })
        .collect()
}

/// Admits the health checks. Azure's security groups do so by default.
pub fn health_rules(stage: &Stage) -> Vec<Rule> {
    let parse = |range: &&str| range.parse::<Ipv4Net>().ok();
    let sources = match stage.provider {
        _ if !stage.cloud.load_balancer => Vec::new(),
        Provider::Gcp => GCE_HEALTH_SOURCES.iter().filter_map(parse).collect(),
        // The checks come from the load balancer's subnets, which in an existing network exceed `cidr`.
        Provider::Aws => {
            let mut ranges = PRIVATE_RANGES.iter().filter_map(parse);
            let wider = ranges.find(|range| range.contains(&stage.cidr));
            let wider = wider.filter(|_| stage.cloud.existing_network.is_some());
            vec![wider.unwrap_or(stage.cidr.trunc())]
        }
        _ => Vec::new(),
    };
    let port = i32::from(HEALTH_PORT);
    (sources.into_iter())
        .map(|source| Rule::new("tcp", Some((port, port)), Source::Network(source)))
        .collect()
}

impl Cloud<'_> {
    pub(super) fn wanted_balancer(&self, observed: &Observed) -> Vec<Resource> {
        let service = (self.api.balancer()).filter(|_| self.spec.stage.cloud.load_balancer);
        service.map(|s| s.parts(observed)).unwrap_or_default()
    }

    pub(super) fn observe_balancer(&self, observed: &mut Observed) -> Result<()> {
        match self.api.balancer() {
            Some(service) if self.spec.stage.cloud.load_balancer => service.list_parts(observed),
            // A stage without a load balancer needs no permission for one.
            Some(service) => allow(Class::Denied, service.list_parts(observed)).map(drop),
            None => Ok(()),
        }
        .map_err(explain)
    }

    pub(super) fn balancer_address<'o>(&self, observed: &'o Observed) -> Option<&'o str> {
        let balancer = observed.all(Kind::Balancer).next()?;
        (balancer.get(Property::Endpoint)).or_else(|| {
            observed
                .all(Kind::BalancerAddress)
                .next()?
                .get(Property::PublicIp)
        })
    }
}
