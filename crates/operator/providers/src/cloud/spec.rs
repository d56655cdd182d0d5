//! What the inventory requests from a cloud.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use anyhow::{Context, Result, ensure};
use hive_site::service::model::{Mode, Port, PublishMode, Services, VolumeKind};
use hive_site::{Evaluation, Host, Provider, Stage};
use ipnet::Ipv4Net;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::balancer::{self, Forwarded};
use super::firewall::{self, Rule};
use super::resource::{Kind, Observed, Property, Resource};

/// Leaves room for both slots and for container images.
const DEFAULT_DISK_GIB: u64 = 25;

/// A stage together with the variables that concern its cloud.
#[derive(Debug)]
pub struct Spec<'a> {
    pub(crate) stage: &'a Stage,
    /// Empty if an OpenStack stage leaves it to the credentials.
    pub(crate) region: &'a str,
    /// The network's name in the cloud.
    pub(crate) network: String,
    pub(crate) machines: Vec<Machine<'a>>,
    pub(crate) rules: BTreeSet<Rule>,
    /// The ports of the load balancer.
    pub(crate) forwarded: BTreeSet<Forwarded>,
    pub(crate) warnings: Vec<String>,
    /// Whether a service has an `nfs` volume, and the site no server of its own.
    pub(crate) needs_nfs: bool,
    pub(crate) virtual_ips: BTreeSet<Ipv4Addr>,
    pub(crate) options: Options,
}

/// The variables that concern only one cloud, without their prefix `hive_`.
#[derive(Debug)]
pub struct Options {
    #[cfg_attr(not(feature = "aws"), allow(dead_code, reason = "only EFS has it"))]
    pub aws_efs_backup: Option<bool>,
    pub azure_resource_group: Option<String>,
    pub gcp_capacity_gb: Option<u64>,
    pub gcp_nfs_options: Option<String>,
    pub openstack_cloud: Option<String>,
    pub openstack_external_network: Option<String>,
    pub openstack_nameservers: Option<Vec<Ipv4Addr>>,
    pub openstack_volume_type: Option<String>,
}

/// A host as a cloud instance.
#[derive(Debug)]
pub struct Machine<'a> {
    pub host: &'a Host,
    pub instance_type: &'a str,
    pub disk_gib: u64,
    pub mirror_gib: Option<u64>,
    pub reserved_ip: Option<Ipv4Addr>,
    /// Whether it has a public address.
    pub is_public: bool,
}

impl<'a> Spec<'a> {
    /// Reads the stage's variables. `published` are the ports of its services.
    pub fn new(stage: &'a Stage, evaluation: &Evaluation, published: &[Port]) -> Result<Self> {
        let variables = Variables { stage, evaluation };
        let mut warnings = Vec::new();
        if stage.image_name.is_some() {
            warnings.push("`image_name` has no effect: hosts boot the baked image".to_owned());
        }
        for (name, reason) in [
            (
                "hive_osdisk_device",
                "the baked image defines its root device",
            ),
            (
                "hive_aws_key_name",
                "hosts get the admin key from their seeds",
            ),
            (
                "hive_firewall_name",
                "each firewall rule is named after its content",
            ),
        ] {
            if variables.of_stage::<String>(name)?.is_some() {
                warnings.push(format!("`{name}` has no effect: {reason}"));
            }
        }
        let mut machines: Vec<Machine<'a>> = Vec::new();
        for host in stage.hosts() {
            let reserved_ip = variables.of_host(&host.name, "hive_published_ip")?;
            ensure!(
                reserved_ip.is_none()
                    || machines
                        .iter()
                        .all(|other| other.reserved_ip != reserved_ip),
                "{} shares its `hive_published_ip` with another host; set it per host in host_vars/",
                host.name
            );
            let mut instance_type = host.instance_type.as_deref().with_context(|| {
                format!("{} has no instance type; set `instance_type` and `repository_instance_type` in the stage", host.name)
            })?;
            if stage.provider == Provider::Aws
                && let Some(successor) = t3_for(instance_type)
            {
                let warning = format!(
                    "instance type {instance_type} does not support UEFI, so hive uses {successor}; set that type in the stage"
                );
                if !warnings.contains(&warning) {
                    warnings.push(warning);
                }
                instance_type = successor;
            }
            machines.push(Machine {
                host,
                instance_type,
                disk_gib: host.disk_gb.unwrap_or(DEFAULT_DISK_GIB),
                mirror_gib: host.mirrored_disk_gb.filter(|_| host.mirrors),
                reserved_ip,
                is_public: reserved_ip.is_some() || !stage.cloud.is_private,
            });
        }
        warnings.extend(single_zone_warning(stage));
        let mut rules = firewall::rules(stage, &variables, published, &mut warnings)?;
        let forwarded = balancer::ports(stage, published, &rules);
        rules.extend(balancer::health_rules(stage));
        Ok(Self {
            stage,
            region: stage
                .region
                .as_deref()
                .or((stage.provider == Provider::Openstack).then_some(""))
                .with_context(|| format!("stage {} has no `region`", stage.name))?,
            network: variables
                .of_stage("hive_vpc_name")?
                .unwrap_or_else(|| format!("vpc-{}-{}", stage.site, stage.name)),
            rules,
            forwarded,
            machines,
            warnings,
            needs_nfs: false,
            virtual_ips: variables
                .of_stage("hive_openstack_virtual_ips")?
                .unwrap_or_default(),
            options: Options {
                aws_efs_backup: variables.of_stage("hive_aws_efs_backup")?,
                azure_resource_group: variables.of_stage("hive_azure_resource_group")?,
                gcp_capacity_gb: variables.of_stage("hive_gcp_capacity_gb")?,
                gcp_nfs_options: variables.of_stage("hive_gcp_nfs_options")?,
                openstack_cloud: variables.of_stage("hive_openstack_cloud")?,
                openstack_external_network: variables
                    .of_stage("hive_openstack_external_network")?,
                openstack_nameservers: variables.of_stage("hive_openstack_nameservers")?,
                openstack_volume_type: variables.of_stage("hive_openstack_volume_type")?,
            },
        })
    }

    /// Like [`Self::new`], with the ports, `nfs` volumes and virtual IPs of `services`.
    pub fn for_services(
        stage: &'a Stage,
        evaluation: &Evaluation,
        services: &Services,
    ) -> Result<Self> {
        let all = || services.services.values();
        let ports: Vec<_> = all().flat_map(|service| service.ports.clone()).collect();
        let mut spec = Self::new(stage, evaluation, &ports)?;
        ensure!(
            spec.forwarded.len() <= balancer::MAX_PORTS,
            "the load balancer would have {} ports, but is limited to {}; narrow the ranges of `firewall.allow` or publish fewer ports",
            spec.forwarded.len(),
            balancer::MAX_PORTS
        );
        for (name, service) in &services.services {
            let is_forwarded =
                |port: &&Port| spec.forwarded.iter().any(|f| f.port == port.published);
            let mut ports = service.ports.iter().filter(is_forwarded);
            if let Some(port) = ports.find(|port| port.mode == PublishMode::Host)
                && service.mode != Mode::Global
            {
                spec.warnings.push(format!(
                    "service {name} publishes port {} only on its own hosts, but the load balancer uses all nodes; make the service global, or the port `ingress`",
                    port.published
                ));
            }
        }
        let own_server: Option<IgnoredAny> =
            Variables { stage, evaluation }.of_stage("hive_nfs_server")?;
        spec.needs_nfs = own_server.is_none()
            && services
                .volumes
                .values()
                .any(|volume| matches!(volume.kind, VolumeKind::Nfs { .. }));
        // A label is IP[/PREFIX@INTERFACE]. Deployment reports invalid ones.
        let labels = all()
            .flat_map(|service| &service.labels)
            .filter(|(key, _)| key.starts_with("HIVE_VIP"));
        spec.virtual_ips.extend(
            labels
                .filter_map(|(_, value)| value.split('/').next()?.trim().parse::<Ipv4Addr>().ok()),
        );
        Ok(spec)
    }

    /// Up to eight addresses at the end of a subnet, which the cloud may use without taking a host's.
    pub(crate) fn spare_addresses(&self, subnet: &str) -> Result<RangeInclusive<Ipv4Addr>> {
        let is_used = |ip: &Ipv4Addr| {
            self.virtual_ips.contains(ip)
                || self.stage.hosts().iter().any(|host| host.private_ip == *ip)
        };
        let subnets = self
            .stage
            .subnets
            .iter()
            .filter(|candidate| candidate.name == subnet);
        let mut addresses = subnets.flat_map(|subnet| subnet.cidr.hosts());
        // The gateway.
        addresses.next();
        let mut spare = addresses
            .rev()
            .skip_while(is_used)
            .take_while(|ip| !is_used(ip))
            .take(8);
        let last = spare.next().with_context(|| {
            format!("subnet {subnet} has no unused address; enlarge its `cidr`")
        })?;
        Ok(spare.last().unwrap_or(last)..=last)
    }

    /// The hosts' network interfaces, for clouds in which they are resources.
    pub(crate) fn interfaces(&self) -> impl Iterator<Item = Resource> {
        self.stage.hosts().iter().map(|host| {
            Resource::new(Kind::Interface, host.short_name())
                .with(Property::PrivateIp, Some(host.private_ip))
        })
    }

    /// A resource of this type for each host that has a public address.
    pub(crate) fn for_public_hosts(&self, kind: Kind) -> impl Iterator<Item = Resource> {
        let public = self.machines.iter().filter(|machine| machine.is_public);
        public.map(move |machine| Resource::new(kind, machine.host.short_name()))
    }

    /// The swarm nodes.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &'a Host> {
        self.stage.hosts().iter().filter(|host| host.is_hive())
    }

    /// `existing_network`.
    pub(crate) fn borrowed_network(&self) -> Option<&'a str> {
        self.stage.cloud.existing_network.as_deref()
    }

    /// Records the operator's network, if it was found, and those of its `subnets` that contain the stage's.
    pub(crate) fn borrow(
        &self,
        network: Option<&str>,
        subnets: &[Resource],
        observed: &mut Observed,
    ) {
        let name = self.borrowed_network().unwrap_or_default();
        let Some(network) = network else {
            return (observed.mismatches).push(format!("`existing_network` {name} does not exist"));
        };
        let borrowed = |kind, name: &str, id| {
            Resource::new(kind, name)
                .id(id)
                .marked(Property::Borrowed, true)
        };
        (observed.resources).push(borrowed(Kind::Network, &self.name(), network));
        for wanted in &self.stage.subnets {
            let contains = |subnet: &&Resource| {
                let cidr = subnet
                    .get(Property::Cidr)
                    .and_then(|cidr| cidr.parse().ok());
                cidr.is_some_and(|cidr: Ipv4Net| cidr.contains(&wanted.cidr))
            };
            match subnets.iter().find(contains) {
                Some(subnet) => observed.resources.push(
                    borrowed(Kind::Subnet, &wanted.name, &subnet.id)
                        .with(Property::Zone, subnet.get(Property::Zone)),
                ),
                None => observed.mismatches.push(format!(
                    "no subnet of {name} contains {}; it has: {}",
                    wanted.cidr,
                    Vec::from_iter(subnets.iter().filter_map(|s| s.get(Property::Cidr))).join(", ")
                )),
            }
        }
    }

    /// `SITE-STAGE`: the name of the resources that a stage has one of.
    pub(crate) fn name(&self) -> String {
        format!("{}-{}", self.stage.site, self.stage.name)
    }

    /// The name of hive-builder's network for this site.
    pub(crate) fn legacy_network(&self) -> String {
        format!("vpc-{}", self.stage.site)
    }

    pub(crate) fn machine(&self, name: &str) -> Result<&Machine<'a>> {
        let machine = self
            .machines
            .iter()
            .find(|machine| machine.host.short_name() == name);
        machine.with_context(|| format!("host {name} is not in the inventory"))
    }

    /// The machine whose `hive_published_ip` is `ip`.
    pub(crate) fn reserved_for(&self, ip: Option<&str>) -> Option<&Machine<'a>> {
        let ip = ip?.parse().ok()?;
        self.machines
            .iter()
            .find(|machine| machine.reserved_ip == Some(ip))
    }

    pub(crate) fn rule(&self, name: &str) -> Result<&Rule> {
        let rule = self.rules.iter().find(|rule| rule.to_string() == name);
        rule.with_context(|| format!("firewall rule {name} is not in the inventory"))
    }

    /// The resources that the stage needs in any cloud.
    pub(crate) fn resources(&self) -> Vec<Resource> {
        let mut all = vec![
            Resource::new(Kind::Network, self.name())
                .with(Property::Cidr, Some(self.stage.cidr.trunc())),
        ];
        for subnet in &self.stage.subnets {
            all.push(
                Resource::new(Kind::Subnet, &subnet.name)
                    .with(Property::Cidr, Some(subnet.cidr.trunc()))
                    .with(Property::Zone, subnet.available_zone.as_ref()),
            );
        }
        all.extend(
            self.rules
                .iter()
                .map(|rule| Resource::new(Kind::Rule, rule)),
        );
        for machine in &self.machines {
            let name = machine.host.short_name();
            if machine.is_public && machine.reserved_ip.is_none() {
                all.push(Resource::new(Kind::Address, name));
            }
            for kind in [Kind::BootDisk, Kind::MirrorDisk] {
                all.extend(machine.gib(kind).map(|gib| {
                    Resource::new(kind, name)
                        .with(Property::Capacity, Some(gib))
                        .with(Property::DiskType, self.stage.cloud.disk_type.as_ref())
                }));
            }
            all.push(
                Resource::new(Kind::Instance, name)
                    .with(Property::InstanceType, Some(machine.instance_type))
                    .with(Property::Zone, machine.host.zone.as_ref())
                    .with(Property::PrivateIp, Some(machine.host.private_ip))
                    .with(Property::PublicIp, machine.reserved_ip)
                    .with(Property::Disks, Some(machine.disks())),
            );
        }
        all
    }
}

/// Splitting the network of an existing stage would change the hosts' addresses.
fn single_zone_warning(stage: &Stage) -> Option<String> {
    let advice = match stage.cloud.existing_network {
        Some(_) => "a new stage can list one range per zone in `subnets`",
        None => {
            "hive spreads a new stage that has neither `subnets` nor `ip_address_list`, if `cidr` has room"
        }
    };
    let is_single = stage.provider == Provider::Aws && stage.subnets.len() == 1;
    (is_single && stage.hosts().iter().filter(|host| host.is_hive()).count() > 1).then(|| {
        format!("all swarm nodes are in one zone and fail with it; existing hosts cannot move, but {advice}")
    })
}

/// The t3 type with the size of an EC2 t2 type, which hive-builder's project template uses.
fn t3_for(instance_type: &str) -> Option<&'static str> {
    let size = instance_type.strip_prefix("t2.")?;
    [
        "t3.nano",
        "t3.micro",
        "t3.small",
        "t3.medium",
        "t3.large",
        "t3.xlarge",
        "t3.2xlarge",
    ]
    .into_iter()
    .find(|name| name.strip_prefix("t3.") == Some(size))
}

impl Machine<'_> {
    /// The size of one of its disks.
    pub fn gib(&self, disk: Kind) -> Option<u64> {
        match disk {
            Kind::BootDisk => Some(self.disk_gib),
            _ => self.mirror_gib,
        }
    }

    /// A summary that is stored with the instance, to detect later changes to the inventory.
    pub fn disks(&self) -> String {
        let disk =
            |gib, encrypted| format!("{gib} GiB{}", if encrypted { " encrypted" } else { "" });
        let boot = disk(self.disk_gib, self.host.disk_encrypted);
        match self.mirror_gib {
            Some(gib) => format!("{boot} + {}", disk(gib, self.host.mirrored_disk_encrypted)),
            None => boot,
        }
    }
}

/// Typed access to inventory variables.
pub struct Variables<'a> {
    stage: &'a Stage,
    evaluation: &'a Evaluation,
}

impl Variables<'_> {
    /// hive-builder reads these for the operator's machine; those of the hosts are accepted too.
    pub fn of_stage<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        match (
            self.of_host(&self.stage.mother(), name)?,
            self.stage.hosts().first(),
        ) {
            (None, Some(host)) => self.of_host(&host.name, name),
            (value, _) => Ok(value),
        }
    }

    fn of_host<T: DeserializeOwned>(&self, host: &str, name: &str) -> Result<Option<T>> {
        let value = serde_json::to_value(self.evaluation.variable(host, name).transpose()?)?;
        Option::<T>::deserialize(&value).with_context(|| format!("variable `{name}` has the invalid value {value}; correct it in group_vars/ or host_vars/"))
    }
}
