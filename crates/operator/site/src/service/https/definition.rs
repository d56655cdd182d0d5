//! The definition of the built-in services, which a site gets for the stages on which it has a route.

use super::routes;
use super::settings::Settings;
use crate::service::values;
use crate::yaml::report::Report;
use crate::yaml::tree::{Entry, Node, Value, child};
use crate::{Evaluation, SourceFile, Stage, StageName};

/// The tree of `proxy.yml`. It is kept apart from those of the site's files.
#[derive(Debug, Clone)]
pub(crate) struct Definition(pub Node);

impl Definition {
    /// The text for these stages, which a diagnostic may have to quote.
    pub fn source(stages: &[StageName]) -> SourceFile {
        let stages = Vec::from_iter(stages.iter().map(|stage| stage.name())).join(", ");
        SourceFile {
            path: "(HTTPS proxy of hive)".into(),
            text: format!("{}available_on: [{stages}]\n", include_str!("proxy.yml")),
        }
    }

    /// Reads `file`, which is [`Self::source`] for all stages, for those on which a service of `trees` has a domain.
    pub fn read(trees: &[Node], sources: &[SourceFile], file: usize) -> Option<(SourceFile, Self)> {
        // Errors are reported when the services are read.
        let (report, mut stages) = (&mut Report::new(sources), Vec::new());
        let is_set = |entry: &&Entry| !entry.node.is_null();
        for (tree, service, _) in
            with_domain(trees).filter(|(.., domain)| routes::names_domain(domain))
        {
            let mut nodes = [&service.node, tree].into_iter();
            stages.extend(
                match nodes.find_map(|node| node.get("available_on").filter(is_set)) {
                    Some(entry) => values::stages(&entry.node, "available_on", report),
                    None => StageName::ALL.to_vec(),
                },
            );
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
        Some((Self::source(&stages), Self(tree)))
    }

    /// Whether the stage has a route once the templates in `trees` are evaluated.
    pub fn is_needed(trees: &[Node], stage: &Stage, evaluation: &Evaluation) -> bool {
        // Errors are reported when the services are read.
        let report = &mut Report::new(evaluation.sources());
        let has_domain = with_domain(trees).any(|(tree, service, domain)| {
            values::is_available(&service.node, tree, stage.name, report)
                && (evaluation.node(domain, &service.key, report))
                    .is_some_and(|domain| routes::names_domain(&domain))
        });
        has_domain
            || !Settings::read(stage, evaluation, report)
                .sites
                .trim()
                .is_empty()
            || report.errors() > 0
    }
}

/// Each service that has the key `domain`, with its file's tree and that value.
fn with_domain(trees: &[Node]) -> impl Iterator<Item = (&Node, &Entry, &Node)> {
    trees.iter().flat_map(|tree| {
        let services = tree
            .get("services")
            .map_or(&[][..], |all| all.node.entries());
        let services = services.iter();
        services.filter_map(move |service| Some((tree, service, &service.node.get("domain")?.node)))
    })
}
