//! Reads only the attributes that decide which roles run.

use super::evaluation::Evaluation;
use crate::service::evaluate::Evaluate;
use crate::service::model::Services;
use crate::service::{self, HiveWide, Surroundings};
use crate::yaml::report::Report;
use crate::yaml::tree::{Entry, Node, Value};
use crate::{Diagnostics, Site, Stage};

const ATTRIBUTES: [&str; 4] = ["available_on", "image", "initialize_roles", "standalone"];

impl Site {
    /// The stage's services with only `image`, `initialize_roles` and `standalone` set. Other
    /// attributes are not evaluated, since they may read files that roles have yet to write.
    ///
    /// # Errors
    /// One of these attributes is invalid.
    pub fn services_for_roles(
        &self,
        stage: &Stage,
        evaluation: &Evaluation,
        hive: &HiveWide,
    ) -> Result<Services, Diagnostics> {
        let mut trees = evaluation.world().services.clone();
        for tree in &mut trees {
            retain(tree, &["plugin", "available_on", "services"]);
            let sections = tree.entries_mut().iter_mut();
            for service in sections.flat_map(|section| section.node.entries_mut()) {
                retain(&mut service.node, &ATTRIBUTES);
            }
        }
        let mut report = Report::new(evaluation.sources());
        let around = Surroundings {
            sources: evaluation.sources(),
            site: self,
            stage,
            hive,
            kept: evaluation.kept(),
        };
        let (services, ..) = service::read(&trees, &around, &Restricted(evaluation), &mut report);
        report.finish().map(|_| services)
    }
}

fn retain(node: &mut Node, keys: &[&str]) {
    if let Value::Map(entries) = &mut node.value {
        entries.retain(|entry| keys.contains(&entry.key.as_str()));
    }
}

/// Hides the other attributes in variable files too.
struct Restricted<'a>(&'a Evaluation);

fn is_read(entry: &Entry) -> bool {
    ATTRIBUTES.contains(&entry.key.trim_start_matches("hive_"))
}

impl Evaluate for Restricted<'_> {
    fn node(&self, node: &Node, host: &str, report: &mut Report<'_>) -> Option<Node> {
        self.0.node(node, host, report)
    }

    fn overriding(&self, host: &str, variable: &str) -> Option<Entry> {
        self.0.overriding(host, variable).filter(is_read)
    }

    fn fallback(&self, host: &str, variable: &str) -> Option<Entry> {
        self.0.fallback(host, variable).filter(is_read)
    }
}
