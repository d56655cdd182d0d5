//! Serves the services that have a `domain` over HTTPS, through a built-in service that runs Caddy.
//!
//! The proxy is read from `proxy.yml` like any other service. Its Caddyfile is a service label, whose change restarts
//! no task: Swarm copies the label into the environment of each new task, and a deployment passes it to running ones.

mod caddyfile;
pub(super) mod routes;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use hive_inventory::seed::Member;

use super::attributes::Draft;
use super::evaluate::Evaluate;
use super::model::{Grant, Material, Mode, PublishMode, Services};
use super::{Surroundings, values};
use crate::test_copy::{child, set};
use crate::yaml::report::Report;
use crate::yaml::tree::{Entry, Node, Value};
use crate::{Host, SourceFile, StageName};
use settings::{Certificates, Settings};

/// The name of the proxy's service.
pub const SERVICE: &str = "hive-proxy";
/// The proxy's label that holds its configuration.
pub const CADDYFILE_LABEL: &str = "hive.proxy.caddyfile";
/// The script in the proxy's container.
pub const SCRIPT: &str = "/proxy.sh";
/// The variable in which [`SCRIPT`] expects the configuration.
pub const CADDYFILE_VARIABLE: &str = "CADDYFILE";
/// Connects the proxy to the services with a domain, so that a new route needs no restart.
pub(super) const NETWORK: &str = "hive_proxy_network";
const PATH: &str = "(HTTPS proxy of hive)";
const ACME_ROOT: &str = "/acme-root.pem";
/// Linux limits an environment variable to 128 KiB.
const MAX_CADDYFILE: usize = 120 << 10;

/// The proxy's definition for these stages.
pub(crate) fn source(stages: &[StageName]) -> SourceFile {
    let stages = Vec::from_iter(stages.iter().map(|stage| stage.name())).join(", ");
    SourceFile {
        path: PATH.into(),
        text: format!("{}available_on: [{stages}]\n", include_str!("proxy.yml")),
    }
}

/// Reads source `file`, which is [`source`] for all stages, for the stages on which a service of `trees` has a domain.
pub(crate) fn definition(
    trees: &[Node],
    sources: &[SourceFile],
    file: usize,
) -> Option<(SourceFile, Node)> {
    // Errors are reported when the services are read.
    let (report, mut stages) = (&mut Report::new(sources), Vec::new());
    let is_set = |entry: &&Entry| !entry.node.is_null();
    for tree in trees {
        let services = tree
            .get("services")
            .map_or(&[][..], |all| all.node.entries());
        for service in services
            .iter()
            .filter(|service| service.node.get("domain").filter(is_set).is_some())
        {
            stages.extend(
                match [&service.node, tree]
                    .into_iter()
                    .find_map(|node| node.get("available_on").filter(is_set))
                {
                    Some(entry) => values::stages(&entry.node, "available_on", report),
                    None => StageName::ALL.to_vec(),
                },
            );
        }
    }
    stages.sort();
    stages.dedup();
    stages.first()?;
    let mut tree = crate::read_definition(sources, file, report)?;
    if let Value::List(names) = &mut child(&mut tree, "available_on")?.value {
        names.retain(|name| {
            stages
                .iter()
                .any(|stage| name.as_text() == Some(stage.name()))
        });
    }
    Some((source(&stages), tree))
}

/// Where the proxy keeps its certificates, which decides where it runs.
enum Storage<'s> {
    /// In secrets, so it runs on every node.
    Secrets,
    Mirrored,
    /// On this host, because the stage cannot mirror.
    Local(&'s Host),
}

/// The proxy of one stage.
pub(super) struct Proxy<'s> {
    settings: Settings,
    storage: Storage<'s>,
    around: Surroundings<'s>,
}

impl<'s> Proxy<'s> {
    /// If `tree` is the built-in definition, returns the proxy and the definition without what the stage does not use.
    pub fn read(
        tree: &Node,
        around: &Surroundings<'s>,
        evaluate: &dyn Evaluate,
        report: &mut Report<'_>,
    ) -> Option<(Self, Node)> {
        if around.sources[tree.place.file].path != PATH {
            return None;
        }
        let stage = around.stage;
        let settings = Settings::read(stage, evaluate, report);
        let mut nodes = stage.hosts().iter().filter(|host| host.is_hive());
        let has_disk = |host: &&Host| {
            host.mirrors && (stage.provider.may_be_metal() || host.mirrored_disk_gb.is_some())
        };
        let storage = match settings.certificates {
            Certificates::Secret => Storage::Secrets,
            _ if nodes.clone().filter(has_disk).count() >= 2 => Storage::Mirrored,
            _ => Storage::Local(nodes.find(|host| host.member() == Some(Member::Manager))?),
        };
        let mut tree = tree.clone();
        let service = child(child(&mut tree, "services")?, SERVICE)?;
        if settings.address.is_some() {
            set(service, "ports", None);
        }
        if let (Storage::Local(_), Some(Value::List(mounts))) = (
            &storage,
            child(service, "volumes").map(|list| &mut list.value),
        ) {
            mounts.iter_mut().for_each(|mount| set(mount, "drbd", None));
        }
        if let Storage::Secrets = storage {
            set(service, "volumes", None);
        } else {
            set(service, "secrets", None);
            set(&mut tree, "secrets", None);
        }
        let around = *around;
        Some((
            Self {
                settings,
                storage,
                around,
            },
            tree,
        ))
    }

    /// Gives the proxy its routes, and the services with a domain their defaults.
    pub fn complete(
        &self,
        drafts: &mut BTreeMap<&str, Draft>,
        all: &mut Services,
        report: &mut Report<'_>,
    ) {
        let routed = Vec::from_iter(drafts.values().filter_map(|draft| draft.routes.as_ref()));
        routes::check(&routed, &self.settings, report);
        let caddyfile = caddyfile::render(&routed, &self.settings);
        if caddyfile.len() > MAX_CADDYFILE {
            report.error_anywhere(
                format!(
                    "the configuration of {SERVICE} has {} bytes, and the limit is {MAX_CADDYFILE}",
                    caddyfile.len()
                ),
                "use fewer domains or shorter `caddy` directives",
            );
        }
        if let (Storage::Local(host), Some(first)) = (&self.storage, routed.first())
            && self
                .around
                .stage
                .hosts()
                .iter()
                .filter(|host| host.is_hive())
                .count()
                > 1
        {
            report.warn(
                first.place,
                format!("{SERVICE} runs only on {}, because this stage cannot mirror its certificates", host.short_name()),
                "give two swarm nodes a disk for mirrored volumes, or set `certificates: secret` in `hive_https`",
            );
        }
        for draft in drafts.values_mut().filter(|draft| draft.routes.is_some()) {
            routes::apply_defaults(draft, &all.volumes);
        }
        let Some(proxy) = drafts.get_mut(SERVICE) else {
            return;
        };
        self.place(proxy);
        let service = &mut proxy.service;
        service.labels.insert(CADDYFILE_LABEL.into(), caddyfile);
        let from_label = format!("{{{{index .Service.Labels \"{CADDYFILE_LABEL}\"}}}}");
        service
            .environment
            .insert(CADDYFILE_VARIABLE.into(), from_label);
        let script = ("hive_proxy_script", SCRIPT, include_str!("proxy.sh"));
        let root = self
            .settings
            .acme_root
            .as_deref()
            .map(|root| ("hive_proxy_acme_root", ACME_ROOT, root));
        for (name, target, content) in [script].into_iter().chain(root) {
            all.configs
                .insert(name.into(), Material::Content(content.into()));
            service.configs.push(Grant {
                source: name.into(),
                target: target.into(),
                uid: "0".into(),
                gid: "0".into(),
                mode: 0o444,
            });
        }
    }

    /// Sets where the proxy runs and how clients reach it. The routing mesh is the last resort, since it hides them.
    fn place(&self, Draft { service, ports, .. }: &mut Draft) {
        service.mode = Mode::Replicated(Some(1));
        let needs_mesh = match self.storage {
            Storage::Secrets => {
                service.mode = Mode::Global;
                false
            }
            Storage::Mirrored => true,
            Storage::Local(host) => {
                service
                    .placement
                    .constraints
                    .push(format!("node.hostname == {}", host.short_name()));
                self.around.stage.cloud.load_balancer
            }
        };
        for port in ports.iter_mut().filter(|_| !needs_mesh) {
            port.mode = PublishMode::Host;
        }
        if let Some(address) = &self.settings.address {
            service.labels.insert("HIVE_VIP".into(), address.clone());
            service
                .labels
                .insert("HIVE_DNAT_PORTS".into(), "80,443".into());
        }
    }
}
