//! Works out from the inventory where each service can run, and what the loss of each host would do.

use std::collections::{BTreeMap, BTreeSet};

use hive_deploy::desired::Desired;
use hive_inventory::seed::Member;
use hive_links::wish::wishes;
use hive_site::Host;
use hive_site::service::model::{Mode, PublishMode, Service, UpdateOrder};
use hive_volumes::record::Module;
use hive_volumes::sets::{self, Node, readiness};

use super::Finding;
use super::services::Stage;
use crate::provisioning::machines;
use crate::site_status::verdict::wanted_managers;
use crate::storage::mirrored::reports::Reports;
use crate::storage::mirrored::{sets as declared, wanted};
use crate::workflow::setup::zone_labels;

type Hosts = BTreeSet<String>;

/// The hosts that may run a service, and what excludes the others.
#[derive(Debug, Clone, Default)]
struct Allowed {
    hosts: Hosts,
    causes: BTreeSet<String>,
    has_mirrored_volume: bool,
}

impl Allowed {
    /// Returns whether that excluded a host.
    fn limit(&mut self, hosts: &Hosts, cause: impl FnOnce() -> String) -> bool {
        let has_effect = !self.hosts.is_subset(hosts);
        self.hosts.retain(|host| hosts.contains(host));
        self.causes.extend(has_effect.then(cause));
        has_effect
    }

    fn causes(&self) -> String {
        Vec::from_iter(self.causes.iter().map(String::as_str)).join(" and ")
    }
}

/// The key of a constraint, and whether it tests for equality.
fn key(constraint: &str) -> (&str, bool) {
    match constraint.split_once("==") {
        Some((key, _)) => (key.trim(), true),
        None => (
            constraint.split("!=").next().unwrap_or_default().trim(),
            false,
        ),
    }
}

/// Whether a host satisfies a constraint, or could. An operator may add any label that hive does not set.
fn may_satisfy(stage: &hive_site::Stage, host: &Host, constraint: &str) -> bool {
    let name = key(constraint).0;
    let is_group = |label: &str| {
        let has = |it: &Host| {
            stage.node_labels(it).contains(&label)
                || label == zone_labels::LABEL && it.zone.is_some()
        };
        stage.hosts().iter().any(has)
    };
    let lower = name.to_ascii_lowercase();
    if lower.starts_with("node.labels.") && !is_group(&name["node.labels.".len()..])
        || lower.starts_with("engine.labels.")
        || ["node.id", "node.platform.arch"].contains(&lower.as_str())
    {
        return true;
    }
    let candidates = stage
        .hosts()
        .iter()
        .filter(|it| it.member() == Some(Member::Manager));
    let roles: &[&str] = match host.member() {
        Some(Member::Manager) if candidates.count() == wanted_managers(stage) as usize => {
            &["manager"]
        }
        Some(Member::Manager) => &["manager", "worker"],
        _ => &["worker"],
    };
    let labels = stage.node_labels(host).into_iter();
    let labels = labels.map(|label| (label.to_owned(), "true".to_owned()));
    let zone = (host.zone.clone()).map(|zone| (zone_labels::LABEL.to_owned(), zone));
    let labels = BTreeMap::from_iter(labels.chain(zone));
    roles.iter().any(|role| {
        let node = Node {
            host: host.short_name().to_owned(),
            labels: labels.clone(),
            attributes: BTreeMap::from([
                ("node.ip", host.private_ip.to_string()),
                ("node.role", (*role).to_owned()),
                ("node.platform.os", "linux".to_owned()),
            ]),
            ..Node::default()
        };
        node.satisfies(constraint)
    })
}

/// How many tasks of a service fit on one host, and why.
fn tasks_per_host(service: &Service) -> Option<(u64, String)> {
    let port = service.ports.iter().find(|it| it.mode == PublishMode::Host);
    let port = port.map(|port| (1, format!("port {} has `mode: host`", port.published)));
    let limit = service
        .placement
        .max_replicas_per_node
        .filter(|count| *count > 0);
    port.or(limit.map(|count| (count, format!("`max_replicas_per_node` is {count}"))))
}

impl Stage<'_> {
    /// Where the constraints, marks and mirrored volumes let each service run.
    fn allowed(&self, desired: &Desired) -> BTreeMap<&str, Allowed> {
        let (stage, services) = (self.context.stage, &self.services.services);
        let hosts = |constraint: Option<&str>| {
            let nodes = stage.service_nodes();
            let nodes =
                nodes.filter(|host| constraint.is_none_or(|it| may_satisfy(stage, host, it)));
            Hosts::from_iter(nodes.map(|host| host.short_name().to_owned()))
        };
        let marks = services.values().filter_map(|it| {
            Some((
                format!("node.labels.{}", wishes(&it.labels).mark?),
                it.name.as_str(),
            ))
        });
        let marks = BTreeMap::from_iter(marks);
        let mut all = BTreeMap::new();
        // Each service, with one that it follows and the reason.
        let mut followers = Vec::new();
        for (name, service) in services {
            let mut allowed = Allowed {
                hosts: hosts(None),
                ..Allowed::default()
            };
            for constraint in &service.placement.constraints {
                allowed.limit(&hosts(Some(constraint)), || {
                    format!("the constraint `{constraint}`")
                });
                if let (label, true) = key(constraint)
                    && let Some(owner) = marks.get(label)
                {
                    followers.push((name.clone(), (*owner).to_owned(), "whose mark it follows"));
                }
            }
            all.insert(name.as_str(), allowed);
        }
        let site = wanted::site(
            stage,
            machines::are_here(&self.context.private, stage),
            &Reports::new(),
        );
        let (volumes, nodes) = (wanted::volumes(self.services), declared::nodes(stage));
        for set in sets::sets([], &declared::services(self.services, desired)) {
            let storage = declared::placement(&set, &nodes, stage, &site, &volumes).storage;
            for service in &set.services {
                let Some(allowed) = all.get_mut(service.name.as_str()) else {
                    continue;
                };
                allowed.has_mirrored_volume = true;
                // Too few hosts with disks are an error of the volume.
                if site.module == Module::Drbd84 && storage.len() > 1 {
                    allowed.limit(&storage, || {
                        format!("the hosts that can store {}", set.names())
                    });
                }
                let others = set
                    .services
                    .iter()
                    .filter(|other| other.name != service.name);
                followers.extend(others.map(|other| {
                    (
                        service.name.clone(),
                        other.name.clone(),
                        "whose volume it shares",
                    )
                }));
            }
        }
        let mut has_changed = true;
        while std::mem::take(&mut has_changed) {
            for (name, other, reason) in &followers {
                let hosts = all.get(other.as_str()).map(|it| it.hosts.clone());
                if let Some((allowed, hosts)) = all.get_mut(name.as_str()).zip(hosts) {
                    has_changed |= allowed.limit(&hosts, || format!("service {other}, {reason}"));
                }
            }
        }
        all
    }

    /// Warns of services that cannot run, or cannot leave a host although they are built for that. Returns separately
    /// the warning about quorum, whose place is the stage's definition.
    pub fn host_loss(&self, desired: &Desired) -> (Vec<Finding>, Option<Finding>) {
        let (mut findings, mut movable) = (Vec::new(), Vec::new());
        for (name, allowed) in self.allowed(desired) {
            let service = &self.services.services[name];
            if service.mode == Mode::Replicated(Some(0)) {
                continue;
            }
            let label = service.labels.get(readiness::LABEL);
            let expects_failover = (allowed.has_mirrored_volume
                || !wishes(&service.labels).addresses.is_empty())
                && label.and_then(|value| readiness::expects_failover(value)) != Some(false);
            movable.extend(expects_failover.then_some(name));
            let finding = self.placement(service, &allowed, expects_failover);
            findings.extend(finding.map(|it| it.located(self.locate(service, &["placement"]))));
        }
        (findings, self.quorum(&movable))
    }

    fn placement(
        &self,
        service: &Service,
        allowed: &Allowed,
        expects_failover: bool,
    ) -> Option<Finding> {
        let (name, causes) = (&service.name, allowed.causes());
        let nodes = self.context.stage.service_nodes().map(Host::short_name);
        let nodes = Vec::from_iter(nodes);
        let Some(first) = allowed.hosts.first() else {
            let message = format!("service `{name}` can run on no host, because of {causes}");
            return Some(Finding::warning(message).help(format!(
                "correct its `placement`; the nodes are {}",
                nodes.join(", ")
            )));
        };
        if let (Mode::Replicated(replicas), Some((count, cause))) =
            (service.mode, tasks_per_host(service))
        {
            let (replicas, capacity) = (
                replicas.unwrap_or(1),
                count.saturating_mul(allowed.hosts.len() as u64),
            );
            let hosts = Vec::from_iter(allowed.hosts.iter().map(String::as_str)).join(", ");
            let order = service.update.as_ref().and_then(|update| update.order);
            if replicas > capacity {
                let message = format!(
                    "only {capacity} of the {replicas} replicas of service `{name}` can run on {hosts}, because {cause}"
                );
                return Some(
                    Finding::warning(message).help("use fewer replicas, or allow more hosts"),
                );
            }
            if replicas == capacity && order == Some(UpdateOrder::StartFirst) {
                let message = format!(
                    "an update of service `{name}` cannot start a task on {hosts} before it stops one, because {cause}"
                );
                return Some(
                    Finding::warning(message)
                        .help("set `order: stop-first` in `update_config`, or use fewer replicas"),
                );
            }
        }
        let is_pinned = |constraint: &String| {
            key(constraint).1 && key(constraint).0.eq_ignore_ascii_case("node.id")
        };
        let consequence = match service
            .placement
            .constraints
            .iter()
            .find(|it| is_pinned(it))
        {
            _ if !expects_failover || nodes.len() == 1 => return None,
            _ if allowed.hosts.len() == 1 => format!(
                "if {first} fails, service `{name}` cannot run elsewhere, because of {causes}"
            ),
            Some(constraint) => format!(
                "if its host fails, service `{name}` cannot run elsewhere, because of the constraint `{constraint}`"
            ),
            None => return None,
        };
        Some(Finding::warning(consequence).help(format!(
            "allow a second host; if it need not fail over, give it the label `{}: \"false\"`",
            readiness::LABEL
        )))
    }

    /// A swarm with one manager cannot move the `services` when that host fails.
    fn quorum(&self, services: &[&str]) -> Option<Finding> {
        let stage = self.context.stage;
        if services.is_empty() || stage.service_nodes().count() < 2 || wanted_managers(stage) > 1 {
            return None;
        }
        let hosts = || stage.hosts().iter();
        let managers = hosts().filter(|host| host.member() == Some(Member::Manager));
        let managers = Vec::from_iter(managers.map(Host::short_name)).join(" or ");
        let help = match hosts().find(|host| !host.is_hive()) {
            _ if hosts().filter(|host| host.is_hive()).count() >= 3 => {
                "let three hosts be managers: remove `number_of_managers` and `hive_swarm_mode: worker`".to_owned()
            }
            Some(outside) if hosts().count() >= 3 => format!(
                "{} is outside the swarm; set `separate_repository: false`, so that there are three managers",
                outside.short_name()
            ),
            _ => "add a third host; a small one can be the `witness`".to_owned(),
        };
        let message = format!(
            "the swarm has only one manager, {managers}; if that host fails, it has no quorum and cannot move {}",
            services.join(", ")
        );
        Some(Finding::warning(message).help(help))
    }
}
