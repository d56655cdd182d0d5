//! Proposes the entry in `stacks` for a Compose file, for `hive init`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use hive_site::stacks::{Stack, Storage};
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node};
use hive_site::{Diagnostics, Severity};

use super::mounts::{Mount, ON_HOSTS};
use super::{Files, image_volumes, keys, ports, shipped, text};
use crate::load::{self, Mode, items};
use crate::{Surroundings as _, profiles};

/// The ports of the HTTPS proxy.
const PROXY_PORTS: [&str; 2] = ["80", "443"];
/// A directory that is mounted below one of these has configuration, not data.
const CONFIGURATION: [&str; 3] = [
    "/etc",
    "/docker-entrypoint-initdb.d",
    "/docker-entrypoint.d",
];
/// Parts of image names.
const DATABASES: [(&str, Database); 7] = [
    ("postgres", Database::PostgreSql),
    ("postgresql", Database::PostgreSql),
    ("postgis", Database::PostgreSql),
    ("pgvector", Database::PostgreSql),
    ("pgvecto-rs", Database::PostgreSql),
    ("mariadb", Database::MariaDb),
    ("mysql", Database::MySql),
];

/// A database server that hive can write dump commands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Database {
    /// PostgreSQL, also with extensions.
    PostgreSql,
    /// MariaDB.
    MariaDb,
    /// MySQL.
    MySql,
}

/// What the site should say about a Compose file. Paths are relative to that file's directory.
#[derive(Debug, Default)]
pub struct Proposal {
    /// `volumes` of the stack.
    pub volumes: BTreeMap<String, Storage>,
    /// The keys of `volumes` that are directories with content, which has to be imported.
    pub with_content: BTreeSet<String>,
    /// `ignore` of the stack.
    pub ignore: Vec<String>,
    /// By the name in the file.
    pub services: BTreeMap<String, ProposedService>,
    /// The files and directories that the stack needs.
    pub paths: BTreeSet<String>,
}

/// A service of a [`Proposal`].
#[derive(Debug, Default)]
pub struct ProposedService {
    /// What its image runs.
    pub database: Option<Database>,
    /// The names of its environment variables that have a value.
    pub variables: BTreeSet<String>,
    /// The container's port for the proxy, if it gets the domain.
    pub http_port: u16,
    /// Whether it publishes a port that may speak HTTP.
    pub is_web: bool,
    /// Whether the file defines a health check.
    pub has_health_check: bool,
    /// Its published ports.
    pub ports: Vec<Port>,
}

/// A published port.
#[derive(Debug)]
pub struct Port {
    /// In the short syntax, without an address.
    pub text: String,
    /// The container's port, for TCP.
    pub target: Option<u16>,
    /// Whether the file binds it to one address.
    pub is_private: bool,
    /// Whether the HTTPS proxy needs the host's port.
    pub conflicts_with_proxy: bool,
}

/// Reads `file` in `directory` as the stack `name`.
///
/// # Errors
/// The file is invalid, or needs a decision without which it cannot be read.
pub fn propose(
    name: &str,
    file: &str,
    directory: &dyn hive_site::Surroundings,
) -> Result<Proposal, Diagnostics> {
    let (mut stack, mut proposal) = (Stack::new(name, file), Proposal::default());
    survey(&stack, directory, &mut proposal);
    (stack.storage, stack.ignore) = (proposal.volumes.clone(), proposal.ignore.clone());
    // This also reports the errors that ended the survey.
    let (mut expansion, desired) = super::read(&stack, directory, &[]);
    (expansion.findings).retain(|finding| finding.severity == Severity::Error);
    let Some(desired) = desired.filter(|_| expansion.findings.is_empty()) else {
        return Err(Diagnostics(expansion.findings));
    };
    proposal.paths.extend(expansion.files);
    for service in desired.services {
        let proposed = proposal.services.get_mut(&service.name[name.len() + 1..]);
        let container = service
            .spec
            .task_template
            .and_then(|task| task.container_spec);
        let (Some(proposed), Some(container)) = (proposed, container) else {
            continue;
        };
        let variables = container.env.iter().flatten();
        let variables = variables.filter_map(|variable| variable.split_once('='));
        let set = variables.filter(|(_, value)| !value.is_empty());
        proposed.variables = set.map(|(name, _)| name.to_owned()).collect();
    }
    Ok(proposal)
}

fn survey(
    stack: &Stack,
    directory: &dyn hive_site::Surroundings,
    proposal: &mut Proposal,
) -> Option<()> {
    let report = &mut Report::new(&[]);
    let files = Files::open(stack, directory, report)?;
    let mut whole = load::all_profiles(&files.sources, Mode::Resolve(&files), report)?;
    profiles::select(&mut whole, &files.profiles().unwrap_or_default(), report);
    for service in whole.get("services")?.node.entries() {
        let (name, node) = (&service.key, &service.node);
        let mut ignored = Vec::from_iter(
            keys::DISPENSABLE
                .into_iter()
                .filter(|key| node.get(key).is_some()),
        );
        // A service that is not restarted does not fail over.
        ignored.extend(matches!(text(node, "restart"), Some("no" | "false")).then_some("restart"));
        (proposal.ignore).extend(ignored.iter().map(|key| format!("{name}.{key}")));
        if let Some(build) = node.get("build").map(|entry| &entry.node) {
            let context = build.as_text().or(text(build, "context")).unwrap_or(".");
            let context = files.resolve(context).ok();
            let has_dockerfile = |path: &String| directory.exists(&format!("{path}/Dockerfile"));
            proposal.paths.extend(context.filter(has_dockerfile));
        }
        for item in list(node, "volumes") {
            if let Some(mount) = Mount::parse(item) {
                add_mount(&mount, &files, proposal);
            } else if let Some(target) = image_volumes::anonymous(item) {
                let key = format!("{name}:{}", target.display());
                proposal.volumes.insert(key, Storage::Mirrored(None));
            }
        }
        proposal
            .services
            .insert(name.clone(), describe(service, report));
    }
    Some(())
}

fn list<'n>(service: &'n Node, key: &str) -> &'n [Node] {
    service.get(key).map_or(&[], |entry| items(&entry.node))
}

fn add_mount(mount: &Mount<'_>, files: &Files<'_>, proposal: &mut Proposal) {
    let source = &mount.source;
    let is_below =
        |path: &str, roots: &[&str]| roots.iter().any(|root| Path::new(path).starts_with(root));
    let resolved = files
        .resolve(source)
        .ok()
        .filter(|_| source.starts_with('.'));
    let existing = resolved.filter(|path| !shipped::list(files, path).is_empty());
    let storage = match existing {
        Some(path)
            if mount.is_read_only
                || !files.site.is_folder(&path)
                || is_below(mount.target, &CONFIGURATION) =>
        {
            proposal.paths.insert(path);
            (!mount.is_read_only).then_some(Storage::Files)
        }
        Some(_) => {
            proposal.with_content.insert(source.clone());
            Some(Storage::Mirrored(None))
        }
        // Docker's socket is the operator's decision, which `hive check` asks for.
        None if source.ends_with("/docker.sock") || source == "/" => None,
        None if is_below(source, &ON_HOSTS) => (!mount.is_read_only).then_some(Storage::Local),
        None => Some(Storage::Mirrored(None)),
    };
    if let Some(storage) = storage {
        let known = proposal.volumes.entry(source.clone());
        // One service that writes to a directory decides for those that only read it.
        if !mount.is_read_only {
            known.insert_entry(storage);
        } else {
            known.or_insert(storage);
        }
    }
}

fn describe(service: &Entry, report: &mut Report<'_>) -> ProposedService {
    let image = text(&service.node, "image").unwrap_or_default();
    let repository = image
        .split('@')
        .next()
        .and_then(|name| name.rsplit('/').next());
    let repository = repository.and_then(|name| name.split(':').next());
    let database = DATABASES.iter().find(|(name, _)| Some(*name) == repository);
    let ports = Vec::from_iter(list(&service.node, "ports").iter().map(port));
    let mut targets = ports.iter().filter_map(|port| port.target);
    ProposedService {
        database: database.map(|(_, database)| *database),
        variables: BTreeSet::new(),
        http_port: ports::guess(service, report),
        is_web: targets.any(|target| !ports::NOT_HTTP.contains(&target)),
        has_health_check: service.node.get("healthcheck").is_some(),
        ports,
    }
}

fn port(node: &Node) -> Port {
    let mut node = node.clone();
    let is_private = ports::take_address(&mut node).is_some_and(|address| !ports::is_any(&address));
    let long = || {
        let published =
            text(&node, "published").map_or_else(String::new, |port| format!("{port}:"));
        let protocol = text(&node, "protocol").unwrap_or("tcp");
        format!(
            "{published}{}/{protocol}",
            text(&node, "target").unwrap_or_default()
        )
    };
    let text = node.as_text().map_or_else(long, str::to_owned);
    let published = text.split_once(':').map(|(published, _)| published);
    Port {
        conflicts_with_proxy: published.is_some_and(|port| PROXY_PORTS.contains(&port)),
        target: ports::tcp_target(&node),
        text,
        is_private,
    }
}
