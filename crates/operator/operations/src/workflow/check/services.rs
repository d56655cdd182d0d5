//! Checks services, volumes and networks for what the swarm or the hosts would reject.

use hive_access::local_data::Undecided;
use hive_deploy::desired::{Desired, DesiredService};
use hive_repository::config::{Logs, Patterns};
use hive_site::service::DEFAULT_NETWORK;
use hive_site::service::model::{Service, Services, VolumeKind};
use hive_site::service::validate::{SWARM_TEMPLATE_HELP, swarm_template};
use hive_site::{Host, Location};
use ipnet::IpNet;

use super::Finding;
use crate::error::Result;
use crate::site::hive_variables::Variables;
use crate::site::phase_context::Context;
use crate::storage::volumes::nfs;
use crate::workloads::deployment::local_data::LocalData;
use crate::workloads::stack::declared;

/// The services of one stage.
pub struct Stage<'a> {
    pub context: &'a Context<'a>,
    pub services: &'a Services,
}

impl Stage<'_> {
    pub(super) fn locate(&self, service: &Service, keys: &[&str]) -> Option<Location> {
        self.context
            .folder
            .site
            .locate(Some(&service.defined.0), "services", &service.name, keys)
    }

    /// Checks one service, given as the swarm gets it.
    pub fn service(&self, desired: &DesiredService) -> Vec<Finding> {
        let service = &self.services.services[&desired.name];
        let errors = [
            Self::templates,
            Self::patterns,
            Self::virtual_ips,
            Self::lossy_dumps,
        ];
        let errors = errors.iter().flat_map(|check| check(self, service));
        errors.chain(self.reservations(service)).collect()
    }

    /// Finds the data that a move or a restart would lose.
    pub fn local_data(&self, desired: &Desired) -> Vec<Finding> {
        let data = LocalData::new(self.context.stage, desired, self.services, []);
        let mut findings = Vec::new();
        for service in &data.services {
            let defined = &self.services.services[&service.name];
            let errors = data.undecided(service).into_iter().map(|it| (true, it));
            let warnings = data.warnings(service).into_iter().map(|it| (false, it));
            for (
                is_error,
                Undecided {
                    target,
                    cause,
                    remedy,
                },
            ) in errors.chain(warnings)
            {
                let message = format!("service {}: {cause}", service.name);
                let finding = if is_error {
                    Finding::error(message)
                } else {
                    Finding::warning(message)
                };
                findings.push(
                    finding
                        .help(remedy)
                        .located(self.locate(defined, &["volumes", &target])),
                );
            }
        }
        findings
    }

    /// Finds the names within stacks that another service hides.
    pub fn hidden_names(&self, desired: &Desired) -> Vec<Finding> {
        let specs = desired
            .services
            .iter()
            .map(|service| (&service.name, &service.spec));
        let error = |hidden: declared::HiddenName| {
            let (path, line) = &self.services.services[&hidden.service].defined;
            Finding::error(hidden.to_string())
                .help(hidden.help())
                .at(path, *line)
        };
        declared::hidden_names(&specs.collect(), &Default::default())
            .into_iter()
            .map(error)
            .collect()
    }

    /// Warns of the external networks of stacks that nothing in the site creates.
    pub fn external_networks(&self, desired: &Desired) -> Vec<Finding> {
        let mut findings = Vec::new();
        for service in &desired.services {
            let attachments = service
                .spec
                .task_template
                .iter()
                .flat_map(|task| task.networks.iter().flatten());
            for name in attachments.filter_map(|attachment| attachment.target.as_deref()) {
                let is_defined = desired
                    .networks
                    .iter()
                    .any(|network| network.request.name == name);
                if !is_defined
                    && !["host", "bridge"].contains(&name)
                    && declared::stack_of(&service.spec).is_some()
                {
                    let (path, line) = &self.services.services[&service.name].defined;
                    let message = format!(
                        "service {} needs the external network `{name}`, which the site does not create",
                        service.name
                    );
                    let help = format!("add `networks: {{{name}: {{}}}}` to the inventory");
                    findings.push(Finding::warning(message).help(help).at(path, *line));
                }
            }
        }
        findings
    }

    /// Warns of services that a deployer may release but the stage lacks. Those of stacks are `STACK_SERVICE`.
    pub fn deployers(&self) -> Vec<Finding> {
        let (stage, known) = (self.context.stage, &self.services.services);
        let mut findings = Vec::new();
        for operator in &stage.operators {
            let unknown = |name: &&String| !known.contains_key(*name) && !name.contains('_');
            for name in operator.services.iter().filter(unknown) {
                let deployer = &operator.name;
                let help = match name == "all" {
                    true => "list each service by its name".to_owned(),
                    false => hive_site::yaml::spelling::advice(name, known.keys()),
                };
                let message = format!(
                    "deployer `{deployer}` may release `{name}`, which is not a service of the stage"
                );
                findings.push(Finding::warning(message).help(help));
            }
        }
        findings
    }

    fn templates(&self, service: &Service) -> Vec<Finding> {
        let environment = service
            .environment
            .iter()
            .map(|(name, value)| ("environment", name, value));
        let mounts = service
            .mounts
            .iter()
            .map(|mount| ("volumes", &mount.target, &mount.source));
        let error = |(key, name, value): (&str, &String, &String)| {
            let reason = swarm_template(value).err()?;
            let finding = Finding::error(format!(
                "Swarm rejects `{name}` in `{key}` of service `{}`: {reason}",
                service.name
            ));
            Some(
                finding
                    .help(SWARM_TEMPLATE_HELP)
                    .located(self.locate(service, &[key, name])),
            )
        };
        environment.chain(mounts).filter_map(error).collect()
    }

    fn patterns(&self, service: &Service) -> Vec<Finding> {
        // The hosts get `ignore_error` only together with `monitor_error`.
        let ignored = service
            .ignore_error
            .iter()
            .filter(|_| !service.monitor_error.is_empty());
        let monitored = service
            .monitor_error
            .iter()
            .map(|pattern| ("monitor_error", pattern));
        let error = |(key, pattern): (&str, &String)| {
            let mut patterns = Patterns::default();
            match key {
                "monitor_error" => patterns.monitor.push(pattern.clone()),
                _ => patterns.ignore.push(pattern.clone()),
            }
            let logs = Logs {
                alerts: [(service.name.clone(), patterns)].into(),
                ..Logs::default()
            };
            let error = hive_repository::logs::validate(&logs).err()?;
            Some(Finding::error(error.to_string()).located(self.locate(service, &[key, pattern])))
        };
        // Each check starts a process, which plain words do not need.
        let has_syntax =
            |(_, pattern): &(&str, &String)| pattern.contains(|c: char| "([{\\*+?".contains(c));
        monitored
            .chain(ignored.map(|pattern| ("ignore_error", pattern)))
            .filter(has_syntax)
            .filter_map(error)
            .collect()
    }

    fn virtual_ips(&self, service: &Service) -> Vec<Finding> {
        let error = |wish: hive_links::wish::Wish| {
            let ip = wish.address.ip;
            let holder = self.context.stage.hosts().iter().find_map(|host| match ip {
                ip if ip == host.private_ip => Some(format!("the address of {}", host.name)),
                ip if ip == host.network.network() || ip == host.network.broadcast() => {
                    Some(format!("reserved in the network {}", host.network))
                }
                _ => None,
            });
            let holder = holder.or_else(|| {
                (wish.router == Some(ip)).then(|| "the address of its router".into())
            })?;
            let mut labels = service.labels.iter();
            let (label, _) = labels.find(|(label, value)| {
                label.starts_with("HIVE_VIP") && value.contains(&ip.to_string())
            })?;
            let finding = Finding::error(format!(
                "`{label}` of service `{}` is {ip}, which is {holder}",
                service.name
            ));
            Some(
                finding
                    .help("choose an unused address")
                    .located(self.locate(service, &["labels", label])),
            )
        };
        hive_links::wish::wishes(&service.labels)
            .addresses
            .into_iter()
            .filter_map(error)
            .collect()
    }

    /// The inventory decides the size of a host only if it is a local VM.
    fn reservations(&self, service: &Service) -> Vec<Finding> {
        let (stage, reserved) = (self.context.stage, service.reservations);
        let exceeds = |wanted: Option<i64>, capacity: fn(&Host) -> Option<u64>| {
            let mut nodes = stage.service_nodes();
            stage.provider.is_local()
                && nodes.all(|host| {
                    wanted
                        .zip(capacity(host))
                        .is_some_and(|(wanted, has)| wanted.unsigned_abs() > has)
                })
        };
        let resources = [
            (
                "memory",
                exceeds(reserved.memory, |host| Some(host.memory_mb? << 20)),
            ),
            (
                "cpus",
                exceeds(reserved.nano_cpus, |host| Some(host.cpus? * 1_000_000_000)),
            ),
        ];
        let error = |(key, _): (&str, bool)| {
            Finding::error(format!(
                "service `{}` reserves more `{key}` than any node has, so no task starts",
                service.name
            ))
            .help("reserve less, or enlarge the hosts")
            .located(self.locate(service, &["reservations", key]))
        };
        resources
            .into_iter()
            .filter(|(_, exceeds)| *exceeds)
            .map(error)
            .collect()
    }

    /// Warns of `nfs` volumes that have no server.
    pub fn nfs_volumes(&self, variables: &Variables<'_>) -> Result<Vec<Finding>> {
        let volumes = self.services.volumes.values();
        let shares =
            Vec::from_iter(volumes.filter(|volume| matches!(volume.kind, VolumeKind::Nfs { .. })));
        if shares.is_empty() || nfs::has_server(self.context, variables)? {
            return Ok(Vec::new());
        }
        let warnings = shares.iter().map(|volume| {
            Finding::warning(format!(
                "the nfs volume {} has no server, so it cannot be created",
                volume.name
            ))
            .help("set `hive_nfs_server`, or use a mirrored volume")
            .at(&volume.defined.0, volume.defined.1)
        });
        Ok(warnings.collect())
    }

    /// Finds subnets that collide with the hosts' or with Docker's own.
    pub fn networks(&self) -> Vec<Finding> {
        let stage = self.context.stage;
        let subnets = |name: &str| {
            let pools = self.services.networks[name].ipam.config.iter();
            Vec::from_iter(pools.filter_map(|pool| pool.subnet.parse::<IpNet>().ok()))
        };
        let ranges = match stage.has_cidr() {
            true => vec![stage.cidr],
            false => Vec::from_iter(stage.subnets.iter().map(|subnet| subnet.cidr)),
        };
        // Swarm refuses overlapping overlays. Other overlaps only break routes from containers.
        let mut taken = Vec::from_iter(
            ranges
                .into_iter()
                .map(|range| (IpNet::from(range), "the hosts' network", false)),
        );
        if let Some(internal) = &stage.internal {
            taken.push((internal.ingress.into(), "the ingress network", true));
            taken.push((internal.gwbridge.into(), "docker_gwbridge", false));
            if subnets(DEFAULT_NETWORK) == [internal.default_network.into()] {
                taken.push((internal.default_network.into(), DEFAULT_NETWORK, true));
            }
        }
        let mut findings = Vec::new();
        for name in self.services.networks.keys() {
            for subnet in subnets(name) {
                let overlaps = |other: &IpNet| subnet.contains(other) || other.contains(&subnet);
                for (other, holder, is_refused) in taken
                    .iter()
                    .filter(|(other, holder, _)| holder != name && overlaps(other))
                {
                    let message = format!(
                        "the subnet {subnet} of network `{name}` overlaps {holder}, {other}"
                    );
                    let finding = if *is_refused {
                        Finding::error(message)
                    } else {
                        Finding::warning(message)
                    };
                    let place = self.context.folder.site.locate(
                        None,
                        "networks",
                        name,
                        &["ipam", "config"],
                    );
                    findings.push(finding.help("choose another subnet").located(place));
                }
            }
        }
        findings
    }
}
