//! What reading services asks of variables.

use super::evaluation::Evaluation;
use super::layers;
use crate::service::evaluate::Evaluate;
use crate::service::{self, HiveWide, Reading, Surroundings};
use crate::yaml::report::Report;
use crate::yaml::tree::{Entry, Node};
use crate::{Diagnostics, Site, Stage};

/// Reads the service definitions with their templates evaluated.
pub(crate) fn read(
    site: &Site,
    stage: &Stage,
    hive: &HiveWide,
    evaluation: &Evaluation,
) -> Result<Reading, Diagnostics> {
    let mut report = Report::new(evaluation.sources());
    let around = Surroundings {
        sources: evaluation.sources(),
        site,
        stage,
        hive,
        kept: evaluation.kept(),
        single_node: &evaluation.given().single_node,
        is_resized: evaluation.given().is_resized(),
    };
    let (trees, _) = crate::stacks::expand(site, evaluation, &mut report);
    // A new stack needs several decisions, and one run should list them all.
    let stack_errors = report.errors();
    let (services, kept, materials) = service::read(&trees, &around, evaluation, &mut report);
    Ok(Reading {
        services,
        kept,
        warnings: match stack_errors {
            0 => report.finish()?,
            _ => report.finish_with_warnings()?,
        },
        materials,
    })
}

impl Evaluate for Evaluation {
    fn node(&self, node: &Node, host: &str, report: &mut Report<'_>) -> Option<Node> {
        Evaluation::node(self, node, host, report)
    }

    fn overriding(&self, host: &str, variable: &str) -> Option<Entry> {
        layers::last(self.world().files.of_host_itself(host), variable).cloned()
    }

    fn fallback(&self, host: &str, variable: &str) -> Option<Entry> {
        let world = self.world();
        let own = world.inventory.members.get(host)?;
        match layers::last(&own.given, variable) {
            Some(_) => None,
            None => self.entry(host, variable).cloned(),
        }
    }
}
