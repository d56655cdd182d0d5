//! `include`: other Compose projects, each with its own directory and variables.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use hive_site::yaml::document::Properties;
use hive_site::yaml::report::Place;
use hive_site::yaml::tree::{Node, Value};

use super::{Loader, MAX_DEPTH, Mode, Project, SECTIONS, child, items, paths, take};
use crate::fields::Fields;
use crate::{dotenv, merge};

/// Files that include each other twice double the work at each level.
const MAX_INCLUDES: usize = 500;
const KEYS: [&str; 3] = ["path", "project_directory", "env_file"];

/// An item of `include`.
struct Include {
    files: Vec<PathBuf>,
    directory: PathBuf,
    env_files: Vec<PathBuf>,
    place: Place,
}

impl Loader<'_, '_> {
    /// Places `root` over the projects that it includes, and each of those over the later ones.
    pub(super) fn include(
        &mut self,
        root: &mut Node,
        tags: &Properties,
        parent: Project<'_>,
    ) -> Option<()> {
        let Some(list) = take(root, "include") else {
            return Some(());
        };
        for item in items(&list) {
            let include = self.read_item(item, parent.directory)?;
            let mut included = self.included(&include, parent)?;
            if let Value::Map(entries) = &mut included.value {
                entries.retain(|entry| !["name", "version"].contains(&entry.key.as_str()));
            }
            merge::apply_tags("", Some(&mut included), &mut root.clone(), tags);
            for section in SECTIONS {
                if let (Some(under), Some(over)) =
                    (child(&mut included, section), root.get(section))
                {
                    merge::drop_overridden("", under, &over.node);
                }
            }
            included.place = root.place;
            merge::merge(&mut included, root.clone());
            *root = included;
        }
        Some(())
    }

    fn read_item(&mut self, item: &Node, base: &Path) -> Option<Include> {
        let (files, directory, env_files) = match item.as_text() {
            Some(path) => (vec![path.to_owned()], None, Vec::new()),
            None => {
                let fields = Fields::of(item, "an item of `include`", &KEYS, &[], self.report)?;
                (
                    fields.texts("path", self.report),
                    fields.text("project_directory", self.report),
                    fields.texts("env_file", self.report),
                )
            }
        };
        if files.is_empty()
            || files
                .iter()
                .any(|path| path.contains("://") || path.starts_with("git@"))
        {
            self.report.error(
                item.place,
                "an item of `include` needs the path of a local file",
                "write `- PATH` or `- path: PATH`; download a remote file first",
            );
            return None;
        }
        let join =
            |written: &[String]| Vec::from_iter(written.iter().map(|path| paths::join(base, path)));
        let files = join(&files);
        Some(Include {
            directory: match directory {
                Some(directory) => paths::join(base, &directory),
                None => files[0].parent().unwrap_or(base).to_owned(),
            },
            env_files: join(&env_files),
            files,
            place: item.place,
        })
    }

    fn included(&mut self, include: &Include, parent: Project<'_>) -> Option<Node> {
        let Include {
            files,
            directory,
            place,
            ..
        } = include;
        self.includes += files.len();
        if let Some(path) = files.iter().find(|path| self.including.contains(path)) {
            let message = format!("{} includes itself", path.display());
            self.report
                .error(*place, message, "remove one `include` of the cycle");
            return None;
        }
        if self.includes > MAX_INCLUDES || self.including.len() >= MAX_DEPTH {
            let message = format!(
                "more than {MAX_INCLUDES} files, or {MAX_DEPTH} levels of files, are included"
            );
            self.report.error(*place, message, "include each file once");
            return None;
        }
        let own = self.variables(include, parent)?;
        let variable = |name: &str| (parent.variable)(name).or_else(|| own.get(name).cloned());
        let documents = Vec::from_iter(files.iter().map(|path| self.open(path, *place)));
        let depth = self.including.len();
        self.including.extend(files.iter().cloned());
        let project = self.project(
            documents,
            Project {
                directory,
                variable: &variable,
            },
        );
        self.including.truncate(depth);
        let mut project = project?;
        for service in child(&mut project, "services")
            .into_iter()
            .flat_map(Node::entries_mut)
        {
            if let Some(environment) = child(&mut service.node, "environment") {
                fill_environment(environment, |name| {
                    own.contains_key(name).then(|| variable(name))?
                });
            }
        }
        Some(project)
    }

    /// The variables of the item's `env_file`, or else of the `.env` in its directory.
    fn variables(
        &mut self,
        include: &Include,
        parent: Project<'_>,
    ) -> Option<BTreeMap<String, String>> {
        let mut variables = BTreeMap::new();
        let Mode::Resolve(surroundings) = self.mode else {
            return Some(variables);
        };
        let mut files = include.env_files.clone();
        let default = include.directory.join(dotenv::DEFAULT);
        let is_absent = |error: std::io::Error| {
            matches!(
                error.kind(),
                std::io::ErrorKind::NotFound | std::io::ErrorKind::IsADirectory
            )
        };
        if files.is_empty() && !surroundings.read_file(&default).is_err_and(is_absent) {
            files.push(default);
        }
        for path in files {
            let text = self.read_text(&path, include.place)?;
            if let Err(error) = dotenv::read(&text, parent.variable, &mut variables) {
                let message = format!("{}, {error}", path.display());
                self.report
                    .error(include.place, message, "lines are NAME=VALUE");
                return None;
            }
        }
        Some(variables)
    }
}

/// Gives values to the names that have none, while the included project's variables are known.
fn fill_environment(environment: &mut Node, variable: impl Fn(&str) -> Option<String>) {
    match &mut environment.value {
        Value::Map(entries) => {
            for entry in entries.iter_mut().filter(|entry| entry.node.is_null()) {
                entry.node.value = variable(&entry.key).map_or(Value::Null, Value::Text);
            }
        }
        Value::List(items) => {
            for item in items {
                if let Value::Text(name) = &mut item.value
                    && let Some(value) = variable(name)
                {
                    *name = format!("{name}={value}");
                }
            }
        }
        _ => {}
    }
}
