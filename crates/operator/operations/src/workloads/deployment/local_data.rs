//! Finds, from the definitions alone, the data that a service would lose when its task moves or is replaced.

use std::collections::{BTreeMap, BTreeSet};

use bollard::models::Volume;
use hive_access::local_data::{self, Kind, Mount, Service, Undecided};
use hive_deploy::desired::Desired;
use hive_inventory::seed::Member;
use hive_site::service::model::{Services, VolumeKind};
use hive_site::{Host, Stage};

/// The services of a site or a stack, and their volumes.
pub(crate) struct LocalData<'a> {
    pub stage: &'a Stage,
    pub services: Vec<Service>,
    /// The named volumes that are not on one node's disk.
    pub remote: BTreeSet<String>,
    marks: BTreeSet<String>,
    /// Of each named volume and writable directory, the services that mount it, and whether any writes to it.
    users: BTreeMap<String, (BTreeSet<String>, bool)>,
}

impl<'a> LocalData<'a> {
    /// `existing` are the volumes of the hosts, as far as they are known.
    pub fn new<'v>(
        stage: &'a Stage,
        desired: &Desired,
        inventory: &Services,
        existing: impl IntoIterator<Item = &'v Volume>,
    ) -> Self {
        let services = Vec::from_iter(desired.services.iter().map(|it| Service::of(&it.spec)));
        let declared = inventory.volumes.values();
        let declared = declared.filter(|it| !matches!(it.kind, VolumeKind::Driver { .. }));
        let existing = existing.into_iter().filter(|it| {
            local_data::is_remote(&it.driver, it.options.get("type").map(String::as_str))
        });
        let remote = (declared.map(|it| &it.name)).chain(existing.map(|it| &it.name));
        let mut users = BTreeMap::<_, (BTreeSet<_>, bool)>::new();
        for service in &services {
            for mount in service.mounts.iter().filter(|it| it.is_on_node()) {
                let (names, is_written) = users.entry(mount.source.clone()).or_default();
                names.insert(service.name.clone());
                *is_written |= mount.is_writable;
            }
        }
        Self {
            stage,
            remote: remote.cloned().collect(),
            marks: (services.iter().filter_map(Service::mark).map(str::to_owned)).collect(),
            services,
            users,
        }
    }

    /// Why a service cannot be pinned to the host of its local volumes.
    pub fn mobility(&self, service: &Service) -> Option<String> {
        service.mobility(&self.marks.iter().map(String::as_str).collect())
    }

    /// The decisions without which a service is not deployed.
    pub fn undecided(&self, service: &Service) -> Vec<Undecided> {
        let local = service.local(&self.remote);
        let local = Vec::from_iter(local.filter(|it| self.users[&it.source].1));
        let moves = !local.is_empty() && service.replicas != Some(0) && self.can_move(service);
        let mobility = moves.then(|| self.mobility(service)).flatten();
        let local = mobility.and_then(|mobility| service.undecided_local(&local, &mobility));
        let anonymous = service.undecided_anonymous(&service.anonymous(&[]));
        local.into_iter().chain(anonymous).collect()
    }

    /// The volumes that the site has declared as `local`, although services may pass files through them.
    pub fn warnings(&self, service: &Service) -> Vec<Undecided> {
        let warning = |mount: &Mount| {
            let (names, is_written) = self.users.get(&mount.source)?;
            let is_shared = mount.kind == Kind::Named && *is_written && names.len() > 1;
            let is_declared = mount.is_disposable
                && !service.is_all_disposable()
                && service.declared_stack().is_some();
            let moves = service.replicas != Some(0) && self.can_move(service);
            let names = Vec::from_iter(names.iter().map(String::as_str)).join(", ");
            (is_shared && is_declared && moves && !self.remote.contains(&mount.source)).then(|| Undecided {
                target: mount.target.clone(),
                cause: format!("services {names} share the local volume {}, but each node has its own", mount.source),
                remedy: format!(
                    "give it a size in `volumes` of the stack to mirror it; if they need not see each other's files, add the label `{}: true` to each",
                    local_data::DISPOSABLE_LABEL
                ),
            })
        };
        service.mounts.iter().filter_map(warning).collect()
    }

    /// Whether more than one node may run a replicated service. Labels can change, so constraints on them do not count.
    pub fn can_move(&self, service: &Service) -> bool {
        let allows = |host: &Host, constraint: &str| {
            let is_equality = constraint.contains("==");
            let (key, value) = constraint
                .split_once(if is_equality { "==" } else { "!=" })
                .unwrap_or_default();
            let actual = match key.trim().to_lowercase().as_str() {
                "node.hostname" => host.short_name().to_owned(),
                "node.ip" if !value.contains('/') => host.private_ip.to_string(),
                "node.role" if host.member() == Some(Member::Manager) => "manager".to_owned(),
                "node.role" => "worker".to_owned(),
                // An ID matches one node at most.
                "node.id" => return !is_equality,
                _ => return true,
            };
            actual.eq_ignore_ascii_case(value.trim()) == is_equality
        };
        let nodes = self.stage.service_nodes();
        let nodes = nodes.filter(|host| service.constraints.iter().all(|it| allows(host, it)));
        service.replicas.is_some() && nodes.count() > 1
    }
}
