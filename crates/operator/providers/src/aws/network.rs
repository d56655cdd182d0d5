//! The VPC, its security group, and Elastic IP addresses.

use anyhow::{Context, Result, bail};
use aws_sdk_ec2::types::{
    Address, DomainType, IpPermission, IpRange, ResourceType, RouteState, RouteTable,
    SecurityGroup, Subnet, UserIdGroupPair,
};

use super::Aws;
use super::client::{AT_MOST_ONCE, IDEMPOTENT, pages, send};
use super::tags::{NAME, filter, tag};
use crate::cloud::firewall::{ALL, Rule, Source};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::poll;

const DEFAULT_ROUTE: &str = "0.0.0.0/0";
/// The description that distinguishes hive's rules from those that the operator added.
const MANAGED: &str = "Managed by hive";

pub fn observe(aws: &Aws<'_>, observed: &mut Observed) -> Result<()> {
    let (ec2, spec) = (&aws.ec2, aws.spec);
    let shared =
        |kind, id: Option<&str>| Resource::new(kind, spec.name()).id(id.unwrap_or_default());
    let vpcs = pages!(aws, ec2.describe_vpcs(), vpcs);
    for vpc in &vpcs {
        match tag(vpc.tags(), "Name") {
            _ if aws.owns(vpc.tags()) => observed
                .resources
                .push(shared(Kind::Network, vpc.vpc_id()).with(Property::Cidr, vpc.cidr_block())),
            // Stages may share `hive_vpc_name`.
            _ if tag(vpc.tags(), NAME).is_some() || spec.borrowed_network().is_some() => {}
            Some(name) if name == spec.network => observed.foreign(Kind::Network, name),
            Some(name) if name == spec.legacy_network() => observed.legacy_network(name),
            _ => {}
        }
    }
    let vpc = observed
        .find(Kind::Network, &spec.name())
        .map(|vpc| vpc.id.clone());
    if let Some(id) = spec.borrowed_network() {
        let subnets: Vec<_> = subnets(aws, id)?.iter().map(|s| subnet(s, "")).collect();
        let exists = vpcs.iter().any(|vpc| vpc.vpc_id() == Some(id));
        spec.borrow(exists.then_some(id), &subnets, observed);
    } else if let Some(vpc) = &vpc {
        for found in subnets(aws, vpc)? {
            match tag(found.tags(), NAME).filter(|_| aws.owns(found.tags())) {
                Some(name) => observed.resources.push(subnet(&found, name)),
                None => {
                    (observed.dependents).push((Kind::Network, found.subnet_id.unwrap_or_default()))
                }
            }
        }
    }
    review_zones(aws, observed);
    let found = &mut observed.resources;
    for gateway in pages!(
        aws,
        ec2.describe_internet_gateways().set_filters(aws.owned()),
        internet_gateways
    ) {
        found.push(shared(Kind::Gateway, gateway.internet_gateway_id()));
        if gateway
            .attachments()
            .iter()
            .any(|attachment| attachment.vpc_id == vpc)
        {
            found.push(shared(Kind::Attachment, gateway.internet_gateway_id()));
        }
    }
    if let Some(vpc) = vpc {
        let table = main_route_table(aws, &vpc)?;
        if default_route(&table).is_some_and(|state| state != RouteState::Blackhole) {
            found.push(shared(Kind::Route, table.route_table_id()));
        }
    }
    for group in security_groups(aws)? {
        found.push(shared(Kind::SecurityGroup, group.group_id()));
        let rules = rules(&group)
            .into_iter()
            .filter(|(rule, managed)| *managed || spec.rules.contains(rule));
        found.extend(rules.map(|(rule, _)| Resource::new(Kind::Rule, rule)));
    }
    Ok(())
}

pub fn subnets(aws: &Aws<'_>, vpc: &str) -> Result<Vec<Subnet>> {
    let request = aws.ec2.describe_subnets().filters(filter("vpc-id", [vpc]));
    Ok(pages!(aws, request, subnets))
}

fn subnet(found: &Subnet, name: &str) -> Resource {
    Resource::new(Kind::Subnet, name)
        .id(found.subnet_id().unwrap_or_default())
        .with(Property::Cidr, found.cidr_block())
        .with(Property::Zone, found.availability_zone())
}

/// Replicas are placed by the inventory's zones, which without `available_zone` are a guess.
fn review_zones(aws: &Aws<'_>, observed: &mut Observed) {
    for wanted in aws
        .spec
        .stage
        .subnets
        .iter()
        .filter(|s| s.available_zone.is_none())
    {
        let assumed = zone(aws, &Resource::new(Kind::Subnet, &wanted.name));
        let actual = host_zone(aws, &wanted.name, observed);
        if let (Some(assumed), Some(actual)) = (assumed, actual)
            && assumed != actual
            && aws.spec.stage.subnets.len() > 1
        {
            observed.warnings.push(format!(
                "subnet {} is in zone {actual}, but replicas are placed as if it were in {assumed}; set its `available_zone`",
                wanted.name
            ));
        }
    }
}

/// The zone in which the hosts of a subnet are, or will be.
pub fn host_zone(aws: &Aws<'_>, subnet: &str, observed: &Observed) -> Option<String> {
    let wanted = aws
        .spec
        .stage
        .subnets
        .iter()
        .find(|wanted| wanted.name == subnet)?;
    let planned =
        Resource::new(Kind::Subnet, subnet).with(Property::Zone, wanted.available_zone.as_ref());
    zone(aws, observed.find(Kind::Subnet, subnet).unwrap_or(&planned))
}

pub fn addresses(aws: &Aws<'_>) -> Result<Vec<Address>> {
    Ok((send!(aws, IDEMPOTENT, aws.ec2.describe_addresses())?.addresses).unwrap_or_default())
}

/// Call after the instances have been observed.
pub fn observe_addresses(aws: &Aws<'_>, addresses: &[Address], observed: &mut Observed) {
    for address in addresses {
        let association = address.association_id().filter(|id| !id.is_empty());
        let user = observed
            .all(Kind::Instance)
            .find(|i| address.instance_id() == Some(&i.id))
            .map(|i| i.name.clone());
        let owner = tag(address.tags(), NAME).filter(|_| aws.owns(address.tags()));
        let reserved = aws
            .spec
            .reserved_for(address.public_ip())
            .map(|machine| machine.host.short_name());
        let (kind, host) = match (reserved, owner) {
            (Some(host), _) if association.is_none() || user.as_deref() == Some(host) => {
                (Kind::ReservedAddress, host)
            }
            (_, Some(host)) => (Kind::Address, host),
            _ => continue,
        };
        let resource = Resource::new(kind, host).id(address.allocation_id().unwrap_or_default());
        observed
            .resources
            .push(resource.with(Property::PublicIp, address.public_ip()));
        let superseded = kind == Kind::Address
            && aws
                .spec
                .machine(host)
                .is_ok_and(|machine| machine.reserved_ip.is_some());
        if let Some(id) = association.filter(|_| user.as_deref() == Some(host) && !superseded) {
            observed
                .resources
                .push(Resource::new(Kind::Association, host).id(id));
        }
    }
}

pub fn create(aws: &Aws<'_>, wanted: &Resource, observed: &Observed) -> Result<Resource> {
    let (ec2, spec, name) = (&aws.ec2, aws.spec, wanted.name.as_str());
    let shared = |kind| observed.id(kind, &spec.name());
    let tags = |resource, display: &str| aws.tags(resource, &[(NAME, name), ("Name", display)]);
    let cidr = wanted.get(Property::Cidr).map(str::to_owned);
    let mut created = wanted.clone();
    let id = match wanted.kind {
        Kind::Network => {
            let request = ec2
                .create_vpc()
                .set_cidr_block(cidr)
                .tag_specifications(tags(ResourceType::Vpc, &spec.network));
            send!(aws, AT_MOST_ONCE, request)?
                .vpc
                .and_then(|vpc| vpc.vpc_id)
        }
        Kind::Gateway => {
            let request = ec2
                .create_internet_gateway()
                .tag_specifications(tags(ResourceType::InternetGateway, name));
            send!(aws, AT_MOST_ONCE, request)?
                .internet_gateway
                .and_then(|gateway| gateway.internet_gateway_id)
        }
        Kind::Attachment => {
            let gateway = shared(Kind::Gateway)?;
            let request = ec2
                .attach_internet_gateway()
                .internet_gateway_id(gateway)
                .vpc_id(shared(Kind::Network)?);
            send!(aws, AT_MOST_ONCE, request)?;
            Some(gateway.to_owned())
        }
        Kind::Route => {
            let table = main_route_table(aws, shared(Kind::Network)?)?;
            let id = table.route_table_id().unwrap_or_default();
            if default_route(&table) == Some(RouteState::Blackhole) {
                delete(aws, &wanted.clone().id(id), observed)?;
            }
            let request = ec2
                .create_route()
                .route_table_id(id)
                .destination_cidr_block(DEFAULT_ROUTE)
                .gateway_id(shared(Kind::Gateway)?);
            send!(aws, AT_MOST_ONCE, request)?;
            table.route_table_id
        }
        Kind::Subnet => {
            let request = ec2
                .create_subnet()
                .vpc_id(shared(Kind::Network)?)
                .set_cidr_block(cidr)
                .set_availability_zone(zone(aws, wanted))
                .tag_specifications(tags(ResourceType::Subnet, name));
            send!(aws, AT_MOST_ONCE, request)?
                .subnet
                .and_then(|subnet| subnet.subnet_id)
        }
        Kind::SecurityGroup => {
            let request = ec2
                .create_security_group()
                .vpc_id(shared(Kind::Network)?)
                .group_name(format!("hive-{name}"))
                .description(MANAGED)
                .tag_specifications(tags(ResourceType::SecurityGroup, name));
            send!(aws, AT_MOST_ONCE, request)?.group_id
        }
        Kind::Rule => {
            let group = shared(Kind::SecurityGroup)?;
            let request = ec2
                .authorize_security_group_ingress()
                .group_id(group)
                .ip_permissions(permission(spec.rule(name)?, group, Some(MANAGED)));
            return send!(aws, AT_MOST_ONCE, request).map(|_| created);
        }
        Kind::Address => {
            let request = ec2
                .allocate_address()
                .domain(DomainType::Vpc)
                .tag_specifications(tags(
                    ResourceType::ElasticIp,
                    &spec.machine(name)?.host.name,
                ));
            let address = send!(aws, AT_MOST_ONCE, request)?;
            created = created.with(Property::PublicIp, address.public_ip);
            address.allocation_id
        }
        Kind::Association => {
            let address = observed
                .address(name)
                .context("the host has no public address")?;
            let request = ec2
                .associate_address()
                .allocation_id(&address.id)
                .instance_id(observed.id(Kind::Instance, name)?)
                .allow_reassociation(false);
            send!(aws, AT_MOST_ONCE, request)?.association_id
        }
        kind => bail!("{kind} is not an EC2 network resource"),
    };
    Ok(created.id(&id.context("EC2 returned no resource ID")?))
}

pub fn delete(aws: &Aws<'_>, resource: &Resource, observed: &Observed) -> Result<()> {
    let (ec2, id) = (&aws.ec2, &resource.id);
    match resource.kind {
        Kind::Network => send!(aws, IDEMPOTENT, ec2.delete_vpc().vpc_id(id)).map(drop),
        Kind::Gateway => send!(
            aws,
            IDEMPOTENT,
            ec2.delete_internet_gateway().internet_gateway_id(id)
        )
        .map(drop),
        Kind::Attachment => {
            let request = ec2
                .detach_internet_gateway()
                .internet_gateway_id(id)
                .vpc_id(observed.id(Kind::Network, &resource.name)?);
            send!(aws, IDEMPOTENT, request).map(drop)
        }
        Kind::Route => send!(
            aws,
            IDEMPOTENT,
            ec2.delete_route()
                .route_table_id(id)
                .destination_cidr_block(DEFAULT_ROUTE)
        )
        .map(drop),
        Kind::Subnet => send!(aws, IDEMPOTENT, ec2.delete_subnet().subnet_id(id)).map(drop),
        Kind::SecurityGroup => {
            send!(aws, IDEMPOTENT, ec2.delete_security_group().group_id(id)).map(drop)
        }
        Kind::Rule => {
            for group in security_groups(aws)? {
                let id = group.group_id().unwrap_or_default();
                if let Some((rule, _)) = rules(&group)
                    .iter()
                    .find(|(rule, _)| rule.to_string() == resource.name)
                {
                    let request = ec2
                        .revoke_security_group_ingress()
                        .group_id(id)
                        .ip_permissions(permission(rule, id, None));
                    send!(aws, IDEMPOTENT, request)?;
                }
            }
            Ok(())
        }
        Kind::Address => send!(aws, IDEMPOTENT, ec2.release_address().allocation_id(id)).map(drop),
        Kind::Association => send!(
            aws,
            IDEMPOTENT,
            ec2.disassociate_address().association_id(id)
        )
        .map(drop),
        kind => bail!("{kind} is not an EC2 network resource"),
    }
}

/// A subnet without `available_zone` takes its first host's.
pub fn zone(aws: &Aws<'_>, subnet: &Resource) -> Option<String> {
    if let Some(zone) = subnet.get(Property::Zone) {
        return Some(zone.to_owned());
    }
    let zone = aws
        .spec
        .stage
        .hosts()
        .iter()
        .find(|host| host.subnet == subnet.name)?
        .zone
        .as_deref()?;
    Some(ec2_name(aws, zone))
}

/// The inventory writes `REGION-a`, EC2 `REGIONa`.
pub fn ec2_name(aws: &Aws<'_>, zone: &str) -> String {
    match zone.rsplit_once('-') {
        Some((region, letter)) if region == aws.spec.region => format!("{region}{letter}"),
        _ => zone.to_owned(),
    }
}

fn main_route_table(aws: &Aws<'_>, vpc: &str) -> Result<RouteTable> {
    poll("the VPC's route table", || {
        let request = aws
            .ec2
            .describe_route_tables()
            .filters(filter("vpc-id", [vpc]))
            .filters(filter("association.main", ["true"]));
        Ok(pages!(aws, request, route_tables).pop())
    })
}

fn default_route(table: &RouteTable) -> Option<RouteState> {
    table
        .routes()
        .iter()
        .find(|route| route.destination_cidr_block() == Some(DEFAULT_ROUTE))?
        .state
        .clone()
}

fn security_groups(aws: &Aws<'_>) -> Result<Vec<SecurityGroup>> {
    Ok(pages!(
        aws,
        aws.ec2.describe_security_groups().set_filters(aws.owned()),
        security_groups
    ))
}

/// The group's inbound rules, and whether hive manages each.
fn rules(group: &SecurityGroup) -> Vec<(Rule, bool)> {
    let mut rules = Vec::new();
    for permission in group.ip_permissions() {
        let networks = permission.ip_ranges().iter().filter_map(|range| {
            Some((
                Source::Network(range.cidr_ip()?.parse().ok()?),
                range.description(),
            ))
        });
        let groups = permission.user_id_group_pairs().iter().filter_map(|pair| {
            let source = if pair.group_id == group.group_id {
                Source::Hosts
            } else {
                Source::Group(pair.group_id.clone()?)
            };
            Some((source, pair.description()))
        });
        let (protocol, ports) = (
            permission.ip_protocol().unwrap_or(ALL),
            permission.from_port.zip(permission.to_port),
        );
        rules.extend(networks.chain(groups).map(|(source, description)| {
            (
                Rule::new(protocol, ports, source),
                description == Some(MANAGED),
            )
        }));
    }
    rules
}

fn permission(rule: &Rule, group: &str, description: Option<&str>) -> IpPermission {
    let description = description.map(str::to_owned);
    let (first, last) = rule
        .ports
        .or((rule.protocol == "icmp").then_some((-1, -1)))
        .unzip();
    let protocol = if rule.protocol == ALL {
        "-1"
    } else {
        &rule.protocol
    };
    let permission = IpPermission::builder()
        .ip_protocol(protocol)
        .set_from_port(first)
        .set_to_port(last);
    let pair = |id: &str| {
        UserIdGroupPair::builder()
            .group_id(id)
            .set_description(description.clone())
            .build()
    };
    match &rule.source {
        Source::Hosts => permission.user_id_group_pairs(pair(group)),
        Source::Group(id) => permission.user_id_group_pairs(pair(id)),
        Source::Network(network) => permission.ip_ranges(
            IpRange::builder()
                .cidr_ip(network.to_string())
                .set_description(description)
                .build(),
        ),
    }
    .build()
}
