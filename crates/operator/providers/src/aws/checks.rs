//! What EC2 would refuse: instance types, zones, permissions and quotas.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use aws_sdk_ec2::types::{
    BootModeType, DomainType, InstanceStateName, InstanceTypeInfo, LocationType, ResourceType,
};
use ipnet::Ipv4Net;
use reqwest::Method;
use serde_json::{Value, json};

use super::client::{IDEMPOTENT, pages, send};
use super::signed::{self, QUOTAS};
use super::tags::filter;
use super::{Aws, disks, image, instance, network};
use crate::cloud::doctor::{Permissions, Quota};
use crate::cloud::resource::{Kind, Observed, Property, Resource};
use crate::cloud::retry::{Class, allow, class};
use crate::cloud::spec::Machine;
use crate::output;

fn describe_type(aws: &Aws<'_>, name: &str) -> Result<InstanceTypeInfo> {
    let request = aws
        .ec2
        .describe_instance_types()
        .instance_types(name.into());
    let found = send!(aws, IDEMPOTENT, request)?.instance_types;
    (found.unwrap_or_default().pop())
        .with_context(|| format!("{} has no instance type {name}", aws.spec.region))
}

pub fn instance_type(aws: &Aws<'_>, machine: &Machine<'_>) -> Result<()> {
    let name = machine.instance_type;
    let info = describe_type(aws, name)?;
    let matches = info.processor_info().is_some_and(|cpu| {
        cpu.supported_architectures()
            .contains(&aws.spec.architecture().aws().into())
    });
    aws.spec.require_architecture(
        matches,
        format!("instance type {name}"),
        ["t3.medium", "t4g.medium"],
    )?;
    ensure!(
        info.supported_boot_modes().contains(&BootModeType::Uefi),
        "instance type {name} does not support UEFI; choose one such as t3.medium"
    );
    Ok(())
}

pub fn new_resource(aws: &Aws<'_>, wanted: &Resource, observed: &Observed) -> Result<()> {
    if let Some(cidr) = wanted.get(Property::Cidr) {
        ensure!(
            (16..=28).contains(&cidr.parse::<Ipv4Net>()?.prefix_len()),
            "EC2 needs a prefix length from 16 to 28; change `cidr`, which is {cidr}"
        );
    }
    match wanted.kind {
        Kind::Subnet => check_zone(network::zone(aws, wanted), aws.spec.region, || {
            let found = send!(aws, IDEMPOTENT, aws.ec2.describe_availability_zones())?;
            Ok((found.availability_zones.into_iter().flatten())
                .filter_map(|zone| zone.zone_name)
                .collect())
        }),
        Kind::Instance => {
            let volume_type = disks::volume_type(aws);
            ensure!(
                disks::TYPES.contains(&volume_type),
                "`disk_type` is {volume_type}; choose one of: {}",
                disks::TYPES.join(", ")
            );
            let machine = aws.spec.machine(&wanted.name)?;
            let zone = network::host_zone(aws, &machine.host.subnet, observed);
            check_zone(
                zone,
                &format!("instance type {}", machine.instance_type),
                || offering_zones(aws, machine.instance_type),
            )
        }
        Kind::Balancer => balancer_subnets(aws, observed),
        _ => Ok(()),
    }
}

fn offering_zones(aws: &Aws<'_>, instance_type: &str) -> Result<BTreeSet<String>> {
    let request = (aws.ec2.describe_instance_type_offerings())
        .location_type(LocationType::AvailabilityZone)
        .filters(filter("instance-type", [instance_type]));
    let offerings = pages!(aws, request, instance_type_offerings).into_iter();
    Ok(offerings.filter_map(|offering| offering.location).collect())
}

/// The zones that the inventory gives the hosts. Another replaces each that lacks one of the instance types.
pub fn subnet_zones(aws: &Aws<'_>) -> Result<Vec<String>> {
    let (spec, mut preferred) = (aws.spec, Vec::new());
    for host in spec.stage.hosts() {
        let zone = (spec.stage.cloud.preferred_zone(host)).map(|zone| network::ec2_name(aws, zone));
        preferred.extend(zone.filter(|zone| !preferred.contains(zone)));
    }
    let mut offerings = Vec::new();
    for name in BTreeSet::from_iter(spec.machines.iter().map(|machine| machine.instance_type)) {
        // A policy for an earlier release does not allow this request.
        offerings.push(allow(Class::Denied, offering_zones(aws, name))?.unwrap_or_default());
    }
    let mut zones = Vec::from_iter(offerings.pop().unwrap_or_default());
    // Local Zones have longer names.
    zones.retain(|zone| {
        zone.len() == spec.region.len() + 1 && offerings.iter().all(|others| others.contains(zone))
    });
    zones.sort_by_key(|zone| {
        preferred
            .iter()
            .position(|other| other == zone)
            .unwrap_or(usize::MAX)
    });
    zones.truncate(preferred.len());
    Ok(zones)
}

fn check_zone(
    zone: Option<String>,
    subject: &str,
    list: impl Fn() -> Result<BTreeSet<String>>,
) -> Result<()> {
    let Some(zone) = zone else {
        return Ok(());
    };
    // A policy for an earlier release does not allow these requests.
    let Some(zones) = allow(Class::Denied, list())? else {
        output::warn(&format!(
            "no permission to check zone {zone} for {subject}; see hive's guide for AWS"
        ));
        return Ok(());
    };
    ensure!(
        zones.contains(&zone),
        "{subject} is not available in zone {zone}; set `available_zone` in `subnets` to one of: {}",
        Vec::from_iter(zones).join(", ")
    );
    Ok(())
}

/// A load balancer uses no host in a zone where it has no subnet.
fn balancer_subnets(aws: &Aws<'_>, observed: &Observed) -> Result<()> {
    let ids = &aws.spec.stage.cloud.load_balancer_subnets;
    let Some(vpc) = aws.spec.borrowed_network().filter(|_| !ids.is_empty()) else {
        return Ok(());
    };
    let (subnets, mut zones) = (network::subnets(aws, vpc)?, Vec::new());
    for id in ids {
        let subnet = subnets.iter().find(|subnet| subnet.subnet_id() == Some(id));
        let subnet = subnet.with_context(|| {
            format!("{vpc} has no subnet {id}; correct `load_balancer_subnets`")
        })?;
        zones.push(subnet.availability_zone.clone());
    }
    for host in aws.spec.nodes() {
        let zone = network::host_zone(aws, &host.subnet, observed);
        ensure!(
            zones.iter().filter(|other| **other == zone).count() == 1,
            "`load_balancer_subnets` needs exactly one subnet in zone {}",
            zone.unwrap_or_default()
        );
    }
    Ok(())
}

/// EC2 can test only requests whose arguments exist.
pub fn permissions(aws: &Aws<'_>) -> Result<Permissions> {
    let (ec2, spec) = (&aws.ec2, aws.spec);
    let tags = |resource| aws.tags(resource, &[]);
    let mut results = Vec::new();
    if spec.borrowed_network().is_none() {
        let vpc = ec2
            .create_vpc()
            .cidr_block(spec.stage.cidr.trunc().to_string());
        let vpc = vpc.tag_specifications(tags(ResourceType::Vpc));
        results.push((
            "ec2:CreateVpc",
            send!(aws, IDEMPOTENT, vpc.dry_run(true)).err(),
        ));
        let gateway =
            (ec2.create_internet_gateway()).tag_specifications(tags(ResourceType::InternetGateway));
        results.push((
            "ec2:CreateInternetGateway",
            send!(aws, IDEMPOTENT, gateway.dry_run(true)).err(),
        ));
    }
    if let Some(vpc) = spec.borrowed_network() {
        let group = (ec2.create_security_group().vpc_id(vpc))
            .group_name("hive-dry-run")
            .description("Dry run")
            .tag_specifications(tags(ResourceType::SecurityGroup));
        results.push((
            "ec2:CreateSecurityGroup",
            send!(aws, IDEMPOTENT, group.dry_run(true)).err(),
        ));
    }
    if !spec.stage.cloud.is_private {
        let address = ec2.allocate_address().domain(DomainType::Vpc);
        let address = address.tag_specifications(tags(ResourceType::ElasticIp));
        results.push((
            "ec2:AllocateAddress",
            send!(aws, IDEMPOTENT, address.dry_run(true)).err(),
        ));
    }
    results.push((
        "ec2:DescribeImages and ec2:DescribeSnapshots",
        image::list(aws).err(),
    ));
    let (mut tested, mut missing) = (Vec::new(), Vec::new());
    for (action, error) in results {
        match error {
            Some(error) if class(&error) == Some(Class::Denied) => missing.push(action.to_owned()),
            Some(error) if !error.to_string().contains("DryRunOperation") => return Err(error),
            _ => tested.push(action),
        }
    }
    let tested = format!(
        "{} are allowed; other writes have no dry run yet",
        tested.join(", ")
    );
    Ok(Permissions { tested, missing })
}

/// Whether an instance type counts against the quota for standard instances.
fn is_standard(instance_type: &str) -> bool {
    instance_type.starts_with(['a', 'c', 'd', 'h', 'i', 'm', 'r', 't', 'z'])
        && !["dl", "hpc", "inf", "mac", "trn"]
            .iter()
            .any(|family| instance_type.starts_with(family))
}

pub fn quotas(aws: &Aws<'_>, new: &[Resource]) -> Result<Vec<Quota>> {
    let of = |kind| new.iter().filter(move |resource| resource.kind == kind);
    let mut cpus = 0;
    for name in of(Kind::Instance)
        .filter_map(|i| i.get(Property::InstanceType))
        .filter(|name| is_standard(name))
    {
        let info = describe_type(aws, name)?.v_cpu_info;
        cpus += info
            .and_then(|info| info.default_v_cpus)
            .unwrap_or_default();
    }
    let running = filter("instance-state-name", [InstanceStateName::Running.as_str()]);
    let used_cpus: i32 = (instance::list(aws, Some(vec![running]))?.iter())
        .filter(|i| {
            i.instance_type()
                .is_some_and(|name| is_standard(name.as_str()))
        })
        .filter_map(|i| Some(i.cpu_options()?.core_count? * i.cpu_options()?.threads_per_core?))
        .sum();
    let vpcs = pages!(aws, aws.ec2.describe_vpcs(), vpcs);
    let usage = [
        (
            "vCPUs of standard instances",
            "ec2",
            "L-1216C47A",
            used_cpus.try_into()?,
            cpus.try_into()?,
        ),
        (
            "Elastic IP addresses",
            "ec2",
            "L-0263D0A3",
            network::addresses(aws)?.len(),
            of(Kind::Address).count(),
        ),
        (
            "VPCs",
            "vpc",
            "L-F678F1CE",
            vpcs.len(),
            of(Kind::Network).count(),
        ),
    ];
    let target = format!("{}.GetServiceQuota", QUOTAS.version);
    let headers = [
        ("content-type", "application/x-amz-json-1.1"),
        ("x-amz-target", &target),
    ];
    let mut quotas = Vec::new();
    for (name, service, code, used, needed) in usage {
        let body = json!({"ServiceCode": service, "QuotaCode": code}).to_string();
        let found: Value =
            signed::request(aws, &QUOTAS, &Method::POST, "", &headers, &body)?.json()?;
        let limit = found["Quota"]["Value"]
            .as_f64()
            .context("AWS returned no quota")?;
        quotas.push(Quota {
            name: name.into(),
            used: used as u64,
            limit: limit as u64,
            needed: needed as u64,
        });
    }
    Ok(quotas)
}
