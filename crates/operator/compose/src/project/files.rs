//! The files and variables of a site's stack. Nothing outside the site is read, not even the environment, so that every
//! operator and a rebuild from the backup deploy the same.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use hive_site::stacks::Stack;
use hive_site::yaml::report::Report;
use hive_site::{SourceFile, ansible_vault};

use crate::load::normalize;
use crate::{Surroundings, dotenv};

/// The default names of a Compose file, in Docker Compose's order of preference.
pub const NAMES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];

pub(super) struct Files<'a> {
    pub stack: &'a Stack,
    pub site: &'a dyn hive_site::Surroundings,
    pub sources: Vec<SourceFile>,
    /// That of the first file, relative to the site.
    directory: PathBuf,
    /// The variable files, relative to the site.
    pub env_files: Vec<String>,
    /// From those.
    variables: BTreeMap<String, String>,
    used: RefCell<BTreeSet<String>>,
    /// The paths that were read, relative to the site.
    pub read: RefCell<BTreeSet<String>>,
}

impl<'a> Files<'a> {
    /// Adds the Compose files to `report`, which must have no sources yet.
    pub fn open(
        stack: &'a Stack,
        site: &'a dyn hive_site::Surroundings,
        report: &mut Report<'_>,
    ) -> Option<Self> {
        let mut files = Self {
            stack,
            site,
            sources: Vec::new(),
            directory: PathBuf::new(),
            env_files: Vec::new(),
            variables: BTreeMap::new(),
            used: RefCell::default(),
            read: RefCell::default(),
        };
        for question in &stack.undecided {
            report.error_anywhere(
                format!("stack `{}` has an open question: {question}", stack.name),
                "decide it, and delete its line from `undecided`",
            );
        }
        let mut paths = compose_files(stack, site, report);
        let Some(first) = paths.first() else {
            report.error_anywhere("`file` is empty", "name the Compose file");
            return None;
        };
        let base = Path::new(first).with_file_name("");
        let default = Vec::from_iter(find(site, &base, &[dotenv::DEFAULT]));
        let mut variables = BTreeMap::new();
        files.env_files = stack.env_files.clone().unwrap_or(default);
        for path in &files.env_files {
            let text = files.read_text(path, report).unwrap_or_default();
            if let Err(error) = dotenv::read(&text, &|name| files.variable(name), &mut variables) {
                report.error_anywhere(format!("{path}, {error}"), "write NAME=VALUE");
            }
        }
        files.variables = variables;
        // As with `docker compose -f`, a named file takes precedence.
        if matches!(&stack.files[..], [only] if site.is_folder(only))
            && let Some(list) = files
                .variable("COMPOSE_FILE")
                .filter(|list| !list.is_empty())
        {
            let separator = files.variable("COMPOSE_PATH_SEPARATOR");
            let separator = separator.as_deref().filter(|text| !text.is_empty());
            let path = |name| normalize(&base.join(name)).display().to_string();
            paths = list.split(separator.unwrap_or(":")).map(path).collect();
        }
        for path in paths {
            let source = SourceFile {
                text: files.read_text(&path, report)?,
                path,
            };
            report.add_source(source.clone());
            files.sources.push(source);
        }
        files.directory = Path::new(&files.sources.first()?.path).with_file_name("");
        Some(files)
    }

    fn read_text(&self, path: &str, report: &mut Report<'_>) -> Option<String> {
        let bytes = crate::read_content(self, path);
        let text = bytes.and_then(|bytes| {
            String::from_utf8(bytes).map_err(|_| io::Error::other("it is not UTF-8"))
        });
        text.inspect_err(|error| {
            report.error_anywhere(
                format!("cannot read {path}: {error}"),
                "paths start from the site directory",
            );
        })
        .ok()
    }

    /// A path of the Compose file, relative to the site.
    pub fn resolve(&self, path: impl AsRef<Path>) -> io::Result<String> {
        let resolved = normalize(&self.directory.join(&path));
        match resolved.is_absolute() || resolved.starts_with("..") || path.as_ref().starts_with("~")
        {
            true => Err(io::Error::other("it is outside the site directory")),
            false if resolved.as_os_str().is_empty() => Ok(".".into()),
            false => Ok(resolved.display().to_string()),
        }
    }

    /// Whether the site is in the application's own directory, where `docker compose up` keeps its data too.
    pub fn is_beside_source(&self) -> bool {
        self.directory
            .components()
            .all(|part| part.as_os_str() == ".")
            || self.site.exists("Dockerfile")
    }

    pub fn warn_of_unused_variables(&self, report: &mut Report<'_>) {
        for name in self
            .stack
            .variables
            .keys()
            .filter(|name| !self.used.borrow().contains(*name))
        {
            report.warn_anywhere(
                format!(
                    "no file of stack `{}` uses or sets the variable {name}",
                    self.stack.name
                ),
                "to pass it to a container, add it to `environment` under `services`",
            );
        }
    }
}

fn find(
    site: &dyn hive_site::Surroundings,
    directory: &Path,
    names: &[impl AsRef<Path>],
) -> Option<String> {
    let mut paths = names
        .iter()
        .map(|name| directory.join(name).display().to_string());
    paths.find(|path| site.exists(path))
}

/// The file that `docker compose` merges into `file` when no `-f` is given.
pub fn override_file(site: &dyn hive_site::Surroundings, file: &str) -> Option<String> {
    let overrides = NAMES.map(|name| name.replace('.', ".override."));
    NAMES.iter().find(|name| Path::new(file).ends_with(name))?;
    find(site, &Path::new(file).with_file_name(""), &overrides)
}

/// A variable of the stack, as its Compose files see it.
pub fn variable(stack: &Stack, site: &dyn hive_site::Surroundings, name: &str) -> Option<String> {
    Files::open(stack, site, &mut Report::new(&[]))?.variable(name)
}

/// Only a directory is followed by its override file.
fn compose_files(
    stack: &Stack,
    site: &dyn hive_site::Surroundings,
    report: &mut Report<'_>,
) -> Vec<String> {
    let file = |path: &String| match site.is_folder(path) {
        true => {
            find(site, Path::new(path), &NAMES).unwrap_or_else(|| format!("{path}/{}", NAMES[0]))
        }
        false => path.clone(),
    };
    let mut paths = Vec::from_iter(stack.files.iter().map(file));
    if let [only] = &paths[..]
        && !stack.is_file_list
        && let Some(other) = override_file(site, only)
    {
        // Release 0.5.0 merged it, so leaving it out could change a running application.
        if stack.files.contains(only) {
            report.error_anywhere(
                format!("stack `{}` does not say whether to deploy {other}", stack.name),
                format!("write `file: [{only}]` to leave it out, or `file: [{only}, {other}]` to merge it"),
            );
        }
        paths.push(other);
    }
    paths
}

impl Surroundings for Files<'_> {
    fn variable(&self, name: &str) -> Option<String> {
        match name {
            "COMPOSE_PROJECT_NAME" => Some(self.stack.name.clone()),
            "PWD" => Some(".".into()),
            _ => self
                .replacement(name)
                .or_else(|| self.variables.get(name).cloned()),
        }
    }

    fn replacement(&self, name: &str) -> Option<String> {
        self.used.borrow_mut().insert(name.to_owned());
        self.stack.variables.get(name).cloned()
    }

    fn follows_compose(&self) -> bool {
        true
    }

    fn read_file(&self, path: &Path) -> io::Result<Vec<u8>> {
        let path = self.resolve(path)?;
        let content = self.site.read_file(&path)?;
        self.read.borrow_mut().insert(path);
        Ok(content)
    }

    fn folder(&self) -> PathBuf {
        Path::new(".").join(&self.directory)
    }

    fn home(&self) -> Option<PathBuf> {
        None
    }

    fn profiles(&self) -> Option<Vec<String>> {
        self.stack.profiles.clone().or_else(|| {
            let list = self.variable("COMPOSE_PROFILES")?;
            Some(list.split(',').map(|name| name.trim().to_owned()).collect())
        })
    }

    fn decrypt(&self, content: Vec<u8>) -> io::Result<Vec<u8>> {
        ansible_vault::content("the file", content, self.site).map_err(|error| {
            io::Error::other(format!(
                "{}; {}",
                error.message(),
                error.next_step().unwrap_or_default()
            ))
        })
    }
}
