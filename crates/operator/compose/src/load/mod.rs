//! Reads the files of a stack, and those that they refer to, into one tree.
//!
//! As in Docker Compose, each file is interpolated, placed over what it includes, has its `extends`
//! resolved, and is then merged into the earlier files.

mod extends;
mod include;
mod paths;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use hive_site::yaml::document::Document;
use hive_site::yaml::report::{Place, Report};
use hive_site::yaml::tree::{Entry, Node, Value};

pub(crate) use paths::normalize;

use crate::interpolation::{Lookup, interpolate};
use crate::{SourceFile, Surroundings, merge, number, profiles};

/// The top-level keys.
pub(crate) const KNOWN: [&str; 8] = [
    "version", "name", "include", "services", "networks", "volumes", "secrets", "configs",
];
/// The top-level keys that define objects.
const SECTIONS: [&str; 5] = ["services", "networks", "volumes", "secrets", "configs"];
/// How deeply `include`, and `extends`, may be nested.
const MAX_DEPTH: usize = 32;

/// How much is resolved.
#[derive(Clone, Copy)]
pub(crate) enum Mode<'a> {
    /// Only the given files are merged.
    Merge,
    /// Also `include`, `extends` and profiles, but references to variables stay as written.
    Verbatim(&'a dyn Surroundings),
    /// Everything.
    Resolve(&'a dyn Surroundings),
}

/// The services of the active profiles, and what they use.
pub(crate) fn stack(files: &[SourceFile], mode: Mode<'_>, report: &mut Report<'_>) -> Option<Node> {
    let mut whole = all_profiles(files, mode, report)?;
    if let Mode::Verbatim(surroundings) | Mode::Resolve(surroundings) = mode
        && let Some(active) = surroundings.profiles()
    {
        profiles::select(&mut whole, &active, report);
    }
    Some(without_unused_extensions(whole))
}

/// All services. Returns `None` if a file is missing from the result, which would cause misleading errors.
pub(crate) fn all_profiles(
    files: &[SourceFile],
    mode: Mode<'_>,
    report: &mut Report<'_>,
) -> Option<Node> {
    let mut loader = Loader {
        sources: files.to_vec(),
        mode,
        documents: BTreeMap::new(),
        including: Vec::new(),
        includes: 0,
        report,
    };
    let variable = |name: &str| match mode {
        Mode::Resolve(surroundings) => surroundings.variable(name),
        _ => None,
    };
    let project = Project {
        directory: Path::new(""),
        variable: &variable,
    };
    let documents = Vec::from_iter((0..files.len()).map(|file| loader.parse(file)));
    loader.project(documents, project)
}

/// What the files of the stack, or of one `include`, have in common.
#[derive(Clone, Copy)]
struct Project<'p> {
    /// Where relative paths start, itself relative to [`Surroundings::folder`].
    directory: &'p Path,
    variable: &'p Lookup<'p>,
}

struct Loader<'l, 's> {
    /// The same files as in the report.
    sources: Vec<SourceFile>,
    mode: Mode<'l>,
    /// The files that were referred to; `None` if one is not valid YAML.
    documents: BTreeMap<PathBuf, Option<Rc<Document>>>,
    /// The chain of files that are being included.
    including: Vec<PathBuf>,
    /// How many files were included, counting repetitions.
    includes: usize,
    report: &'l mut Report<'s>,
}

impl<'l> Loader<'l, '_> {
    fn surroundings(&self) -> Option<&'l dyn Surroundings> {
        match self.mode {
            Mode::Merge => None,
            Mode::Verbatim(surroundings) | Mode::Resolve(surroundings) => Some(surroundings),
        }
    }

    fn parse(&mut self, file: usize) -> Option<Rc<Document>> {
        let mut document =
            Document::read(&self.sources, file, false, number::resolve, self.report)?;
        // A file with only comments adds nothing to the others.
        if file > 0 && document.root.is_null() {
            document.root.value = Value::Map(Vec::new());
        }
        if let Value::Map(entries) = &mut document.root.value {
            entries.retain(|entry| {
                !entry.key.starts_with("x-") && !document.properties.is_anchor_block(entry, &KNOWN)
            });
        }
        Some(Rc::new(document))
    }

    /// Reads a text file that is referred to at `place`.
    fn read_text(&mut self, path: &Path, place: Place) -> Option<String> {
        let surroundings = self.surroundings()?;
        let text = surroundings.read_file(path).and_then(|bytes| {
            String::from_utf8(bytes).map_err(|_| std::io::Error::other("it is not UTF-8"))
        });
        text.inspect_err(|error| {
            self.report.error(
                place,
                format!("cannot read {}: {error}", path.display()),
                format!("this path starts from {}", surroundings.folder().display()),
            );
        })
        .ok()
    }

    /// Reads a Compose file that is referred to at `place`.
    fn open(&mut self, path: &Path, place: Place) -> Option<Rc<Document>> {
        if let Some(document) = self.documents.get(path) {
            return document.clone();
        }
        let first = Path::new(&self.sources[0].path);
        let shown = normalize(&first.parent().unwrap_or(first).join(path));
        let source = SourceFile {
            path: shown.display().to_string(),
            text: self.read_text(path, place)?,
        };
        self.sources.push(source.clone());
        let file = self.report.add_source(source);
        let document = self.parse(file);
        self.documents.insert(path.to_owned(), document.clone());
        document
    }

    fn interpolate(&mut self, entry: &mut Entry, project: Project<'_>) {
        if let Mode::Resolve(surroundings) = self.mode {
            interpolate(
                &entry.key,
                &mut entry.node,
                project.variable,
                surroundings.follows_compose(),
                self.report,
            );
        }
    }

    /// Merges files, later ones over earlier ones.
    fn project(
        &mut self,
        documents: Vec<Option<Rc<Document>>>,
        project: Project<'_>,
    ) -> Option<Node> {
        let mut whole: Option<Node> = None;
        let mut is_complete = true;
        for document in documents {
            let root = document.and_then(|document| {
                let root = self.file(&document, project)?;
                merge::apply_tags(
                    "",
                    whole.as_mut(),
                    &mut document.root.clone(),
                    &document.properties,
                );
                Some(root)
            });
            match (&mut whole, root) {
                (_, None) => is_complete = false,
                (Some(whole), Some(root)) => merge::merge(whole, root),
                (None, root) => whole = root,
            }
        }
        whole.filter(|_| is_complete)
    }

    /// One file with what it includes and extends, and with paths that start from the stack's directory.
    fn file(&mut self, document: &Document, project: Project<'_>) -> Option<Node> {
        let mut root = document.root.clone();
        if self
            .surroundings()
            .is_some_and(Surroundings::follows_compose)
        {
            take(&mut root, "version");
        }
        if !check_top(&root, &self.sources[root.place.file].path, self.report) {
            return None;
        }
        for entry in root.entries_mut() {
            if entry.key == "include" || SECTIONS.contains(&entry.key.as_str()) {
                self.interpolate(entry, project);
            }
        }
        if self.surroundings().is_some() {
            paths::rebase_file(&mut root, project.directory);
            self.include(&mut root, &document.properties, project)?;
            self.extend(&mut root, &document.properties, project)?;
        }
        merge::apply_tags("", None, &mut root, &document.properties);
        Some(root)
    }
}

/// The value under `key`, to be changed.
pub(crate) fn child<'n>(node: &'n mut Node, key: &str) -> Option<&'n mut Node> {
    let entry = node
        .entries_mut()
        .iter_mut()
        .find(|entry| entry.key == key)?;
    Some(&mut entry.node)
}

/// Removes a key and returns its value, unless that is null.
pub(crate) fn take(node: &mut Node, key: &str) -> Option<Node> {
    let Value::Map(entries) = &mut node.value else {
        return None;
    };
    let position = entries.iter().position(|entry| entry.key == key)?;
    Some(entries.remove(position).node).filter(|node| !node.is_null())
}

/// The items of a list. Any other value counts as a list of one.
pub(crate) fn items(node: &Node) -> &[Node] {
    match &node.value {
        Value::List(items) => items,
        Value::Null => &[],
        _ => std::slice::from_ref(node),
    }
}

/// A network, volume, secret or config named `x-…` is real only if a service refers to it.
pub(crate) fn without_unused_extensions(mut whole: Node) -> Node {
    let services = whole
        .get("services")
        .map_or(Vec::new(), |entry| entry.node.entries().to_vec());
    for section in whole
        .entries_mut()
        .iter_mut()
        .filter(|section| section.key != "services")
    {
        let uses = || {
            services
                .iter()
                .filter_map(|service| service.node.get(&section.key))
        };
        if let Value::Map(entries) = &mut section.node.value {
            entries.retain(|entry| {
                !entry.key.starts_with("x-") || uses().any(|list| refers_to(&list.node, &entry.key))
            });
        }
    }
    whole
}

pub(crate) fn refers_to(node: &Node, name: &str) -> bool {
    match &node.value {
        Value::Text(text) => text.split(':').next() == Some(name),
        Value::List(items) => items.iter().any(|item| refers_to(item, name)),
        _ => {
            node.get(name).is_some()
                || node
                    .get("source")
                    .is_some_and(|source| refers_to(&source.node, name))
        }
    }
}

/// Whether a file can be a compose file at all.
fn check_top(node: &Node, path: &str, report: &mut Report<'_>) -> bool {
    if !matches!(node.value, Value::Map(_)) {
        report.error(
            node.place,
            format!("{path} is not a compose file: it holds {}", node.kind()),
            "a compose file is a mapping with `services:`",
        );
        return false;
    }
    let Some(version) = node.get("version") else {
        // Before there were versions, services stood at the top.
        let old = node.entries().iter().find(|entry| {
            !KNOWN.contains(&entry.key.as_str())
                && (entry.node.get("image").is_some() || entry.node.get("build").is_some())
        });
        if let Some(entry) = old {
            let message = format!("service `{}` is at the top level of the file", entry.key);
            report.error(entry.place, message, "put it below `services:`");
            return false;
        }
        return true;
    };
    let written = version.node.as_text().unwrap_or_default();
    let major = written.split('.').next().unwrap_or_default();
    match major {
        "3" => true,
        "1" | "2" => {
            report.error(
                version.node.place,
                format!("Compose file version {written} does not support Swarm"),
                "write version: \"3.8\", or no version, and what a swarm needs below `deploy`",
            );
            false
        }
        _ => {
            report.error(
                version.node.place,
                format!("unknown version `{written}`"),
                "3 to 3.8 are known, and files without version",
            );
            false
        }
    }
}
