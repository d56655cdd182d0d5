//! `extends`: a service that is based on another one, of the same file or of another.

use std::path::Path;

use hive_site::yaml::document::Properties;
use hive_site::yaml::report::Place;
use hive_site::yaml::spelling;
use hive_site::yaml::tree::{Entry, Node, Value};

use super::{Loader, MAX_DEPTH, Project, child, paths, take};
use crate::fields::Fields;
use crate::merge;

/// The file in which a base service is looked up.
#[derive(Clone, Copy)]
struct Scope<'s> {
    services: &'s [Entry],
    tags: &'s Properties,
    project: Project<'s>,
    /// Whether its services have their variables substituted and their paths rebased already.
    is_prepared: bool,
}

impl Loader<'_, '_> {
    /// Resolves `extends` in all services of a file.
    pub(super) fn extend(
        &mut self,
        root: &mut Node,
        tags: &Properties,
        project: Project<'_>,
    ) -> Option<()> {
        let Some(section) = child(root, "services") else {
            return Some(());
        };
        let services = section.entries().to_vec();
        let scope = Scope {
            services: &services,
            tags,
            project,
            is_prepared: true,
        };
        let mut outcome = Some(());
        for entry in section.entries_mut() {
            if entry.node.get("extends").is_some() {
                match self.service(entry, scope, &mut Vec::new()) {
                    Some(node) => entry.node = node,
                    None => outcome = None,
                }
            }
        }
        outcome
    }

    /// A service over its bases. `chain` holds the services that extend it.
    fn service(&mut self, entry: &Entry, scope: Scope<'_>, chain: &mut Vec<Place>) -> Option<Node> {
        if chain.contains(&entry.place) || chain.len() > MAX_DEPTH {
            self.report.error(
                entry.place,
                format!(
                    "service `{}` extends itself, or has more than {MAX_DEPTH} levels of bases",
                    entry.key
                ),
                "remove one `extends` of the chain",
            );
            return None;
        }
        chain.push(entry.place);
        let mut own = entry.clone();
        if !scope.is_prepared {
            self.interpolate(&mut own, scope.project);
            paths::rebase_service(&mut own.node, scope.project.directory);
        }
        let mut base = match take(&mut own.node, "extends") {
            Some(reference) => Some(self.base(&reference, scope, chain)?),
            None => None,
        };
        merge::apply_tags("", base.as_mut(), &mut own.node, scope.tags);
        let Some(mut base) = base else {
            return Some(own.node);
        };
        merge::inherit(&mut base, own.node);
        Some(base)
    }

    fn base(&mut self, reference: &Node, scope: Scope<'_>, chain: &mut Vec<Place>) -> Option<Node> {
        let (name, file) = match &reference.value {
            Value::Text(name) => (Some(name.clone()), None),
            _ => {
                let fields = Fields::of(
                    reference,
                    "`extends`",
                    &["service", "file"],
                    &[],
                    self.report,
                )?;
                (
                    fields.text("service", self.report),
                    fields.text("file", self.report),
                )
            }
        };
        let Some(name) = name else {
            self.report.error(
                reference.place,
                "`extends` names no service",
                "add `service: NAME`",
            );
            return None;
        };
        let Some(file) = file else {
            return self.named(&name, reference.place, scope, chain);
        };
        let path = paths::join(scope.project.directory, &file);
        let document = self.open(&path, reference.place)?;
        let scope = Scope {
            services: document
                .root
                .get("services")
                .map_or(&[], |entry| entry.node.entries()),
            tags: &document.properties,
            project: Project {
                directory: path.parent().unwrap_or(Path::new("")),
                ..scope.project
            },
            is_prepared: false,
        };
        self.named(&name, reference.place, scope, chain)
    }

    fn named(
        &mut self,
        name: &str,
        place: Place,
        scope: Scope<'_>,
        chain: &mut Vec<Place>,
    ) -> Option<Node> {
        let Some(entry) = scope.services.iter().find(|entry| entry.key == name) else {
            self.report.error(
                place,
                format!("there is no service `{name}` to extend in that file"),
                spelling::advice(name, scope.services.iter().map(|entry| &entry.key)),
            );
            return None;
        };
        self.service(entry, scope, chain)
    }
}
