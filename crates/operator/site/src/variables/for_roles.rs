//! Reads only the attributes that an early phase needs, since the others may not be valid yet.

use super::evaluation::Evaluation;
use crate::service::evaluate::Evaluate;
use crate::service::model::Services;
use crate::service::{self, HiveWide, Surroundings};
use crate::yaml::report::Report;
use crate::yaml::tree::{Entry, Node, Value};
use crate::{Diagnostics, Site, Stage};

/// Reduces a service's attribute to the part that is needed; `None` drops it.
type Filter = fn(Entry) -> Option<Entry>;

fn for_roles(entry: Entry) -> Option<Entry> {
    let name = entry.key.trim_start_matches("hive_");
    ["available_on", "image", "initialize_roles", "standalone"]
        .contains(&name)
        .then_some(entry)
}

fn for_infrastructure(mut entry: Entry) -> Option<Entry> {
    match (entry.key.trim_start_matches("hive_"), &mut entry.node.value) {
        ("image", image) => *image = Value::Text("unused".into()),
        ("labels", Value::Map(labels)) => labels.retain(|label| label.key.starts_with("HIVE_")),
        ("volumes", Value::List(volumes)) => {
            volumes.retain(|volume| volume.as_text().is_some() || volume.get("nfs").is_some());
        }
        ("available_on" | "https" | "ports" | "labels" | "volumes", _) => {}
        _ => return None,
    }
    Some(entry)
}

impl Site {
    /// The stage's services with only `image`, `initialize_roles` and `standalone` set. Other
    /// attributes are not evaluated, since they may read files that roles have yet to write.
    pub fn services_for_roles(
        &self,
        stage: &Stage,
        evaluation: &Evaluation,
        hive: &HiveWide,
    ) -> Result<Services, Diagnostics> {
        self.partial_services(stage, evaluation, hive, for_roles)
    }

    /// The stage's services with only their ports, `nfs` volumes and `HIVE_*` labels.
    pub fn services_for_infrastructure(
        &self,
        stage: &Stage,
        evaluation: &Evaluation,
        hive: &HiveWide,
    ) -> Result<Services, Diagnostics> {
        self.partial_services(stage, evaluation, hive, for_infrastructure)
    }

    fn partial_services(
        &self,
        stage: &Stage,
        evaluation: &Evaluation,
        hive: &HiveWide,
        filter: Filter,
    ) -> Result<Services, Diagnostics> {
        let mut report = Report::new(evaluation.sources());
        let (mut trees, _) = crate::stacks::expand(self, evaluation, &mut report);
        let proxy = trees.proxy.as_mut().map(|proxy| &mut proxy.0);
        for tree in trees.files.iter_mut().chain(proxy) {
            if tree.get("volumes").is_some() {
                tree.section("services");
            }
            retain(tree, &["plugin", "available_on", "services"]);
            let sections = tree.entries_mut().iter_mut();
            for service in sections.flat_map(|section| section.node.entries_mut()) {
                if let Value::Map(attributes) = &mut service.node.value {
                    *attributes = attributes.drain(..).filter_map(filter).collect();
                }
            }
        }
        let around = Surroundings {
            sources: evaluation.sources(),
            site: self,
            stage,
            hive,
            kept: evaluation.kept(),
            single_node: &evaluation.given().single_node,
            is_resized: evaluation.given().is_resized(),
        };
        let (services, ..) = service::read(
            &trees,
            &around,
            &Restricted(evaluation, filter),
            &mut report,
        );
        report.finish().map(|_| services)
    }
}

fn retain(node: &mut Node, keys: &[&str]) {
    if let Value::Map(entries) = &mut node.value {
        entries.retain(|entry| keys.contains(&entry.key.as_str()));
    }
}

/// Hides the other attributes in variable files too.
struct Restricted<'a>(&'a Evaluation, Filter);

impl Evaluate for Restricted<'_> {
    fn node(&self, node: &Node, host: &str, report: &mut Report<'_>) -> Option<Node> {
        self.0.node(node, host, report)
    }

    fn overriding(&self, host: &str, variable: &str) -> Option<Entry> {
        self.0.overriding(host, variable).and_then(self.1)
    }

    fn fallback(&self, host: &str, variable: &str) -> Option<Entry> {
        self.0.fallback(host, variable).and_then(self.1)
    }
}
