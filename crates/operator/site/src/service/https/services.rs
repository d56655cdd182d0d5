//! The built-in services: where they run, how clients reach them, and what they are given.

use std::collections::BTreeMap;
use std::time::Duration;

use hive_inventory::seed::Member;

use super::routes::{self, Routes};
use super::settings::{Certificates, Settings};
use super::{
    ACME_ROOT, CADDYFILE_LABEL, CADDYFILE_VARIABLE, Definition, ISSUER, ISSUER_NETWORK, NETWORK,
    SERVICE, caddyfile, issuer_host,
};
use crate::Host;
use crate::service::Surroundings;
use crate::service::attributes::Draft;
use crate::service::evaluate::Evaluate;
use crate::service::model::{Grant, Image, Material, Mode, Service, Services, UpdateOrder};
use crate::service::single_node::Local;
use crate::yaml::report::Report;
use crate::yaml::tree::{Node, Value, child, set};

const ISSUER_VOLUME: &str = "hive_proxy_data";
/// Linux limits an environment variable to 128 KiB.
const MAX_CADDYFILE: usize = 120 << 10;
/// How long a stopping task keeps accepting connections, until its host forwards the virtual IP to the next one.
const ADDRESS_DRAIN: Duration = Duration::from_secs(10);
/// The same until a cloud's load balancer has seen two failed checks. It needs about as long to return to a node.
const BALANCER_DRAIN: Duration = Duration::from_secs(20);
/// The usable addresses of a network for which Swarm chooses the subnet.
const DEFAULT_ADDRESSES: u64 = 253;

/// The proxy of one stage.
pub(crate) struct Proxy<'s> {
    settings: Settings,
    /// The issuer's host, if the stage cannot mirror its volume.
    fixed_host: Option<&'s Host>,
    around: Surroundings<'s>,
}

impl<'s> Proxy<'s> {
    /// Returns the proxy, and its definition without what the stage does not use. `others` are the site's trees.
    pub fn read(
        Definition(tree): &Definition,
        others: &[Node],
        around: &Surroundings<'s>,
        evaluate: &dyn Evaluate,
        report: &mut Report<'_>,
    ) -> Option<(Self, Node)> {
        let stage = around.stage;
        let settings = Settings::read(stage, evaluate, report);
        let mut nodes = stage.service_nodes();
        let has_disk = |host: &&Host| {
            host.mirrors && (stage.provider.may_be_metal() || host.mirrored_disk_gb.is_some())
        };
        let mut fixed_host = None;
        let mut tree = tree.clone();
        if settings.certificates == Certificates::Secret {
            set(child(&mut tree, "services")?, ISSUER, None);
        } else {
            set(&mut tree, "secrets", None);
            let services = child(&mut tree, "services")?;
            set(child(services, SERVICE)?, "secrets", None);
            let local = around.local(ISSUER_VOLUME);
            let has_one_replica = around.lone_hive().is_some() && local.is_none();
            if nodes.clone().filter(has_disk).count() < 2 && !has_one_replica {
                fixed_host = nodes.find(|host| host.member() == Some(Member::Manager));
                // The early phases leave the volumes out.
                let mounts = child(child(services, ISSUER)?, "volumes");
                // An existing volume keeps its `drbd`, whose warning shows how to convert it.
                if let Some(Value::List(mounts)) = mounts.map(|list| &mut list.value)
                    && local != Some(Local::Existing)
                {
                    mounts.iter_mut().for_each(|mount| set(mount, "drbd", None));
                }
            }
        }
        if !settings.addresses.is_empty() {
            set(
                child(child(&mut tree, "services")?, SERVICE)?,
                "ports",
                None,
            );
        }
        if let Some(networks) = child(&mut tree, "networks") {
            if settings.certificates == Certificates::Secret {
                set(networks, ISSUER_NETWORK, None);
            }
            let defines_network = |tree: &Node| {
                let networks = tree.get("networks");
                networks.is_some_and(|networks| networks.node.get(NETWORK).is_some())
            };
            if others.iter().any(defines_network) {
                set(networks, NETWORK, None);
            }
        }
        let proxy = Self {
            settings,
            fixed_host,
            around: *around,
        };
        Some((proxy, tree))
    }

    /// Gives the built-in services their configuration, and the services with a domain their defaults.
    pub fn complete(
        &self,
        drafts: &mut BTreeMap<&str, Draft>,
        all: &mut Services,
        report: &mut Report<'_>,
    ) {
        for draft in drafts.values_mut().filter(|draft| draft.routes.is_some()) {
            routes::apply_defaults(draft, &all.volumes);
        }
        let routed = Vec::from_iter(drafts.values().filter_map(|draft| draft.routes.as_ref()));
        routes::check(&routed, &self.settings, report);
        if let Some(first) = routed.first() {
            self.warn_of_fixed_host(first, report);
            self.warn_of_full_network(drafts, all, first, report);
        }
        let for_proxy = caddyfile::proxy(&routed, &self.settings);
        let for_issuer = caddyfile::issuer(&routed, &self.settings);
        if for_proxy.len() > MAX_CADDYFILE {
            report.error_anywhere(
                format!(
                    "the configuration of {SERVICE} has {} bytes, and the limit is {MAX_CADDYFILE}",
                    for_proxy.len()
                ),
                "use fewer domains or shorter `caddy` directives",
            );
        }
        let has_issuer = drafts.contains_key(ISSUER);
        let Some(Draft { service: proxy, .. }) = drafts.get_mut(SERVICE) else {
            return;
        };
        join(proxy, NETWORK);
        if has_issuer {
            join(proxy, ISSUER_NETWORK);
            proxy.environment.insert("ISSUER".into(), issuer_host());
        }
        let shared = proxy.clone();
        self.expose(proxy);
        configure(proxy, for_proxy);
        if let Some(Draft {
            service: issuer, ..
        }) = drafts.get_mut(ISSUER)
        {
            self.complete_issuer(issuer, shared);
            configure(issuer, for_issuer);
            if let Some(root) = &self.settings.acme_root {
                add_file(issuer, ACME_ROOT, ("hive_proxy_acme_root", root), all);
            }
        }
    }

    fn nodes(&self) -> u64 {
        self.around.stage.service_nodes().count() as u64
    }

    fn warn_of_fixed_host(&self, first: &Routes, report: &mut Report<'_>) {
        if let Some(host) = self.fixed_host.filter(|_| self.nodes() > 1) {
            report.warn(
                first.place,
                format!(
                    "certificates are renewed only while {} is up, because this stage cannot mirror the volume of {ISSUER}",
                    host.short_name()
                ),
                "give two swarm nodes a disk for mirrored volumes, or set `certificates: secret` in `hive_https`",
            );
        }
    }

    /// Each node, service and task takes an address, and so does one more task of each service during an update.
    fn warn_of_full_network(
        &self,
        drafts: &BTreeMap<&str, Draft>,
        all: &Services,
        first: &Routes,
        report: &mut Report<'_>,
    ) {
        let services = drafts.values().map(|draft| &draft.service);
        let members = services.filter(|service| {
            service.name == ISSUER || service.networks.iter().any(|name| name == NETWORK)
        });
        let tasks = |service: &Service| match service.mode {
            Mode::Replicated(count) if service.name != SERVICE => count.unwrap_or(1),
            _ => self.nodes(),
        };
        let needed = self.nodes() + members.map(|service| tasks(service) + 2).sum::<u64>();
        let pools = all
            .networks
            .get(NETWORK)
            .map(|network| &network.ipam.config);
        let subnets = pools.into_iter().flatten().filter_map(|pool| {
            let subnet: ipnet::Ipv4Net = pool.subnet.parse().ok()?;
            Some((1_u64 << (32 - subnet.prefix_len())).saturating_sub(3))
        });
        let available = subnets.reduce(|a, b| a + b).unwrap_or(DEFAULT_ADDRESSES);
        if needed > available {
            report.warn(
                first.place,
                format!(
                    "network `{NETWORK}` has {available} addresses, and an update of all its services needs {needed}; new tasks may not start"
                ),
                format!(
                    "define it under `networks` with a larger subnet: `{NETWORK}: {{ipam: {{config: [{{subnet: 10.200.0.0/20}}]}}}}`"
                ),
            );
        }
    }

    /// Runs the proxy on every node, and keeps a stopping task in service until clients go elsewhere.
    fn expose(&self, proxy: &mut Service) {
        proxy.mode = Mode::Global;
        // The issuer has the originals.
        proxy
            .labels
            .insert("hive.local-data".into(), "/data".into());
        for (suffix, address) in &self.settings.addresses {
            proxy
                .labels
                .insert(format!("HIVE_VIP{suffix}"), address.clone());
            proxy
                .labels
                .insert(format!("HIVE_DNAT_PORTS{suffix}"), "80,443".into());
        }
        let update = proxy.update.get_or_insert_default();
        let (order, drain) = if !self.settings.addresses.is_empty() {
            (UpdateOrder::StartFirst, ADDRESS_DRAIN)
        } else if self.around.stage.cloud.load_balancer && self.nodes() > 1 {
            update.delay.get_or_insert(BALANCER_DRAIN);
            (UpdateOrder::StopFirst, BALANCER_DRAIN)
        } else {
            (UpdateOrder::StopFirst, Duration::ZERO)
        };
        let order = *update.order.get_or_insert(order);
        proxy
            .rollback
            .get_or_insert_default()
            .order
            .get_or_insert(order);
        proxy.stop_grace_period = proxy.stop_grace_period.map(|period| period + drain);
        proxy
            .environment
            .insert("DRAIN_SECONDS".into(), drain.as_secs().to_string());
    }

    /// Gives the issuer whatever the operator's `options` and `sites` may refer to.
    fn complete_issuer(&self, issuer: &mut Service, proxy: Service) {
        issuer.mode = Mode::Replicated(Some(1));
        issuer.image = Image::Reference(proxy.image.reference().into());
        issuer.networks = proxy.networks;
        issuer.environment.extend(proxy.environment);
        issuer.secrets = proxy.secrets;
        issuer.configs = proxy.configs;
        issuer.dns = proxy.dns;
        issuer.hosts = proxy.hosts;
        if let Some(host) = self.fixed_host {
            let constraint = format!("node.hostname == {}", host.short_name());
            issuer.placement.constraints.push(constraint);
        }
    }
}

fn join(service: &mut Service, network: &str) {
    if !service.networks.iter().any(|name| name == network) {
        service.networks.push(network.into());
    }
}

fn configure(service: &mut Service, caddyfile: String) {
    service.labels.insert(CADDYFILE_LABEL.into(), caddyfile);
    let from_label = format!("{{{{index .Service.Labels \"{CADDYFILE_LABEL}\"}}}}");
    service
        .environment
        .insert(CADDYFILE_VARIABLE.into(), from_label);
}

fn add_file(
    service: &mut Service,
    target: &str,
    (name, content): (&str, &str),
    all: &mut Services,
) {
    all.configs
        .insert(name.into(), Material::Content(content.into()));
    service.configs.push(Grant {
        source: name.into(),
        stack: None,
        target: target.into(),
        uid: "0".into(),
        gid: "0".into(),
        mode: 0o444,
    });
}
