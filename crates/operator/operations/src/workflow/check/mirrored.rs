//! Checks mirrored volumes and the services that mount them.

use hive_deploy::desired::Desired;
use hive_site::service::model::{Mode, UpdateOrder};
use hive_volumes::plan::{self, Request, There};
use hive_volumes::sets::{self, Node, Service};

use super::Finding;
use super::services::Stage;
use crate::provisioning::machines;
use crate::site::phase_context::Context;
use crate::storage::mirrored::reports::Reports;
use crate::storage::mirrored::{sets as declared, wanted};

impl Stage<'_> {
    /// Plans each volume and each placement set as `hive build-volumes` would on new hosts.
    pub fn mirrored_volumes(&self, desired: &Desired) -> Vec<Finding> {
        let Context { stage, private, .. } = self.context;
        let site = wanted::site(stage, machines::are_here(private, stage), &Reports::new());
        let volumes = wanted::volumes(self.services);
        let at = |name: &str, message: String| {
            let (path, line) = &self.services.volumes[name].defined;
            Finding::error(message).at(path, *line)
        };
        let mut findings = Vec::new();
        for volume in volumes.chunks(1) {
            let (there, request) = (There::default(), Request::default());
            if let Err(refused) = plan::plan(volume, &site, &there, &request, || "0".repeat(16)) {
                let finding = at(&volume[0].name, refused.to_string());
                findings.push(match site.hosts.values().all(|host| host.disk.is_none()) {
                    true => finding.help("set `mirrored_disk_size` in the stage"),
                    false => finding,
                });
            }
        }
        let (is_placeable, nodes) = (findings.is_empty(), declared::nodes(stage));
        for set in sets::sets([], &declared::services(self.services, desired)) {
            let placement = declared::placement(&set, &nodes, stage, &site, &volumes);
            if let Err(conflict) = placement.check(&set, &nodes, site.module)
                && let Some(name) = set.volumes.first().filter(|_| is_placeable)
            {
                let help = "allow two common hosts, or give the services separate volumes";
                findings.push(at(name, conflict.to_string()).help(help));
            }
            let services = set.services.iter();
            findings.extend(services.filter_map(|service| self.overlapping(service, &nodes)));
        }
        findings
    }

    /// Warns of a service whose tasks use its volumes at the same time, unless a constraint shows that this is meant.
    fn overlapping(&self, service: &Service, nodes: &[Node]) -> Option<Finding> {
        let admits = |node: &&Node| service.constraints.iter().all(|text| node.satisfies(text));
        if !service.is_concurrent || nodes.iter().filter(admits).count() == 1 {
            return None;
        }
        let defined = &self.services.services[&service.name];
        // A job is meant to share the volumes of its service.
        let order = defined.update.as_ref().and_then(|update| update.order);
        if matches!(defined.mode, Mode::Replicated(None | Some(0 | 1)))
            && order != Some(UpdateOrder::StartFirst)
        {
            return None;
        }
        let volume = service.volumes.first()?;
        let finding = Finding::warning(format!(
            "service `{}` can run several tasks at once, and all of them write to volume {volume} on one host",
            service.name
        ));
        let help = "use one replica and `order: stop-first`; if the program can share its data, constrain it to one host and label it `HIVE_FAILOVER: \"false\"`, or ignore this";
        Some(finding.help(help).located(self.locate(defined, &[])))
    }
}
