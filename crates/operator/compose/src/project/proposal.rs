//! What a stack's files say about its services, for the proposals of `hive init` and the advice of `hive check`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use hive_site::Diagnostics;
use hive_site::stacks::{Stack, Storage};
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node};

pub use super::build::Source as Build;
pub use super::shipped::{MAX_FILES as MAX_MOUNTED_FILES, is_data_file};
use super::{Files, build, image_volumes, keys, mounts, passwords, ports, rewrite, shipped, text};
use crate::fields::Fields;
use crate::load::{self, Mode, items};
use crate::{Surroundings as _, profiles};

/// The ports of PostgreSQL, MySQL, Redis, MongoDB, Memcached, AMQP, Elasticsearch, SQL Server, Cassandra, Kafka and etcd.
const STORE_PORTS: [u16; 12] = [
    5432, 3306, 6379, 27017, 11211, 5672, 9200, 9300, 1433, 9042, 9092, 2379,
];
/// For a service that names no port.
const STORE_IMAGES: [&str; 5] = ["memcached", "mongo", "rabbitmq", "redis", "valkey"];
const DATABASE_IMAGES: [(&str, Database); 7] = [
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

/// What a stack reads a file for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// It is a Compose file.
    Compose,
    /// It has variables.
    Variables,
    /// It is the content of a secret.
    Secret,
    /// It is the content of a config.
    Config,
}

/// A stack as its files define it. Paths are relative to the site.
#[derive(Default)]
pub struct Survey {
    /// The Compose files that are merged, in order.
    pub compose_files: Vec<String>,
    /// The variable files that they are interpolated with.
    pub env_files: Vec<String>,
    /// The files that it names and that exist, except mounted ones.
    pub files: BTreeMap<String, Purpose>,
    /// By the name in the file.
    pub services: BTreeMap<String, Service>,
    /// The services of inactive profiles.
    pub inactive: BTreeSet<String>,
    /// The services and variables whose password is in a Compose file, also as the default of a variable.
    pub stated_passwords: Vec<(String, String)>,
}

/// A service of a [`Survey`].
pub struct Service {
    /// Empty if the file names none.
    pub image: String,
    /// Where it is built from.
    pub build: Option<Build>,
    /// The database that it runs.
    pub database: Option<Database>,
    /// Whether it is a database, cache or queue.
    pub is_store: bool,
    /// Its variables that have a value.
    pub environment: BTreeMap<String, String>,
    /// The container's port for the proxy, if it gets the domain.
    pub http_port: u16,
    /// Whether the file leaves no doubt about that port.
    pub is_http_port_known: bool,
    /// Whether the labels or variables of Traefik or nginx-proxy route a domain to it.
    pub is_routed: bool,
    /// Whether the file defines a health check.
    pub has_health_check: bool,
    /// Its published ports.
    pub ports: Vec<Port>,
    /// Its mounts that have a source.
    pub mounts: Vec<Mount>,
    /// The targets of its volumes without a name.
    pub anonymous_volumes: Vec<String>,
    /// What the file says about restarts.
    pub restart: Restart,
    /// Its command, joined by spaces.
    pub command: String,
    /// The services that it waits for.
    pub depends_on: BTreeSet<String>,
    /// Its keys that only tune a container, and that Swarm lacks.
    pub dispensable: Vec<&'static str>,
}

/// What happens when a service ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    /// It has a policy that Swarm follows.
    Stated,
    /// `restart: "no"`.
    Never,
    /// Docker Compose would not restart it, and Swarm would.
    Unstated,
    /// It runs once, and another service waits for that.
    Awaited,
}

/// A published port.
#[derive(Debug)]
pub struct Port {
    /// In the short syntax, without an address.
    pub text: String,
    /// The host's port or range, unless Docker chooses it.
    pub published: Option<String>,
    /// The container's port, for TCP.
    pub target: Option<u16>,
    /// Whether the file binds it to one address.
    pub is_private: bool,
}

impl Port {
    /// Whether it may speak plain HTTP.
    pub fn may_be_http(&self) -> bool {
        (self.target).is_some_and(|port| !ports::NOT_HTTP.contains(&port)) && !self.is_of_store()
    }

    /// Whether it is the well-known port of a database, cache or queue.
    pub fn is_of_store(&self) -> bool {
        self.target.is_some_and(|port| STORE_PORTS.contains(&port))
    }
}

/// A volume or bind mount.
#[derive(Debug)]
pub struct Mount {
    /// As a key of `volumes` of the stack.
    pub source: String,
    /// The path in the container.
    pub target: String,
    /// Whether the file says so.
    pub is_read_only: bool,
    /// Whether the file says that it is writable, rather than nothing.
    pub is_marked_writable: bool,
    /// For a relative source, its path.
    pub path: Option<String>,
    /// The files at or below that path. The list ends soon after [`MAX_MOUNTED_FILES`].
    pub files: Vec<String>,
    /// The driver or type of a volume that is not a plain local one.
    pub driver: Option<String>,
    /// The name that it gets as a mirrored volume.
    pub volume: String,
}

/// Reads the files of `stack`. Fails for an error that only an edit of those files repairs.
pub fn survey(stack: &Stack, site: &dyn hive_site::Surroundings) -> Result<Survey, Diagnostics> {
    let mut report = Report::new(&[]);
    let survey = read(stack, site, &mut report);
    report.finish()?;
    Ok(survey.unwrap_or_default())
}

fn read(
    stack: &Stack,
    site: &dyn hive_site::Surroundings,
    report: &mut Report<'_>,
) -> Option<Survey> {
    let files = Files::open(stack, site, report)?;
    let mut whole = load::all_profiles(&files.sources, Mode::Resolve(&files), report)?;
    keys::remove_ignored(&mut whole, stack, report);
    let (all, active) = (
        rewrite::service_names(&whole),
        files.profiles().unwrap_or_default(),
    );
    for name in profiles::unused(&whole, &active) {
        report.error_anywhere(
            format!("no service has the profile `{name}`"),
            "correct its name",
        );
    }
    profiles::select(&mut whole, &active, report);
    let section = |key| whole.get(key).map_or(&[][..], |all| all.node.entries());
    let is_service = |entry: &&Entry| {
        !entry.key.starts_with("x-")
            || entry
                .node
                .get("image")
                .or(entry.node.get("build"))
                .is_some()
    };
    let services = section("services").iter().filter(is_service);
    let mut survey = Survey {
        compose_files: Vec::from_iter(files.sources.iter().map(|file| file.path.clone())),
        env_files: files.env_files.clone(),
        inactive: &all - &rewrite::service_names(&whole),
        ..Survey::default()
    };
    let loaded = files.read.borrow().clone();
    for entry in services {
        let service = describe(entry, &whole, &files, report);
        survey.services.insert(entry.key.clone(), service);
    }
    if survey.services.is_empty() {
        report.error_anywhere(
            "the Compose file has no active service",
            "add one under `services`, or select its profile",
        );
    }
    let sources = Vec::from_iter(
        files
            .sources
            .iter()
            .map(|file| load::normalize(Path::new(&file.path))),
    );
    for path in files.read.take() {
        let is_included =
            loaded.contains(&path) && (path.ends_with(".yml") || path.ends_with(".yaml"));
        let purpose = match is_included || sources.iter().any(|it| it == Path::new(&path)) {
            true => Purpose::Compose,
            false => Purpose::Variables,
        };
        survey.files.insert(path, purpose);
    }
    for (key, purpose) in [("configs", Purpose::Config), ("secrets", Purpose::Secret)] {
        let paths = section(key)
            .iter()
            .filter_map(|it| files.resolve(text(&it.node, "file")?).ok());
        let existing = paths.filter(|path| site.exists(path) && !site.is_folder(path));
        survey.files.extend(existing.map(|path| (path, purpose)));
    }
    survey.stated_passwords = stated_passwords(&files, &survey.services);
    Some(survey)
}

fn stated_passwords(
    files: &Files<'_>,
    services: &BTreeMap<String, Service>,
) -> Vec<(String, String)> {
    let lines = files.sources.iter().flat_map(|file| file.text.lines());
    let lines = Vec::from_iter(lines.filter(|line| !line.trim_start().starts_with('#')));
    let is_stated = |name: &str, password: &str| {
        let is_word = |c: char| c.is_alphanumeric() || c == '_';
        let mut rests = lines
            .iter()
            .filter_map(|line| Some(line.split_once(name)?.1));
        rests.any(|rest| {
            let mut parts = rest
                .match_indices(password)
                .map(|(at, _)| (&rest[..at], &rest[at + password.len()..]));
            parts.any(|(before, after)| !before.ends_with(is_word) && !after.starts_with(is_word))
        })
    };
    let mut found = Vec::new();
    for (service, all) in services {
        for (name, value) in &all.environment {
            let line = format!("{name}={value}");
            if passwords::passwords(&line)
                .iter()
                .any(|password| is_stated(name, password))
            {
                found.push((service.clone(), name.clone()));
            }
        }
    }
    found
}

fn list<'n>(service: &'n Node, key: &str) -> &'n [Node] {
    service.get(key).map_or(&[], |entry| items(&entry.node))
}

fn describe(entry: &Entry, whole: &Node, files: &Files<'_>, report: &mut Report<'_>) -> Service {
    let node = &entry.node;
    let keys = Vec::from_iter(node.entries().iter().map(|entry| entry.key.as_str()));
    let (mut variables, mut labels) = (BTreeMap::new(), BTreeMap::new());
    let what = format!("service `{}`", entry.key);
    if let Some(fields) = Fields::of(node, &what, &keys, &[], report) {
        variables = crate::service::environment::read(&fields, &what, files, report);
        labels = fields.labels("labels", report);
    }
    let pairs = variables
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    let environment = BTreeMap::from_iter(pairs.filter(|(_, value)| !value.is_empty()));
    labels.retain(|name, _| name.starts_with("traefik.http."));
    let stated = labels
        .iter()
        .filter(|(name, _)| name.ends_with(".loadbalancer.server.port"));
    let stated = stated
        .map(|(_, port)| port)
        .chain(environment.get("VIRTUAL_PORT"));
    let stated = BTreeSet::<u16>::from_iter(stated.filter_map(|port| port.parse().ok()));
    let stated = stated.first().copied().filter(|_| stated.len() == 1);
    let warnings = report.warnings();
    let guessed = ports::guess(entry, report);
    let exposed = Vec::from_iter(list(node, "expose").iter().filter_map(ports::tcp_target));
    let is_certain =
        report.warnings() == warnings && (exposed.is_empty() || exposed.contains(&guessed));
    let awaited = node
        .get("depends_on")
        .into_iter()
        .flat_map(|all| all.node.entries());
    let listed = list(node, "depends_on").iter().chain(list(node, "links"));
    let listed = listed.filter_map(|item| item.as_text()?.split(':').next());
    let anonymous = mounts::effective(node).filter_map(image_volumes::anonymous);
    let mut service = Service {
        image: text(node, "image").unwrap_or_default().to_owned(),
        build: build::source(node, files),
        database: None,
        is_store: false,
        http_port: stated.unwrap_or(guessed),
        is_http_port_known: stated.is_some() || is_certain,
        is_routed: !labels.is_empty() || environment.contains_key("VIRTUAL_HOST"),
        environment,
        has_health_check: node.get("healthcheck").is_some(),
        ports: list(node, "ports").iter().map(port).collect(),
        mounts: mounts::effective(node)
            .filter_map(|item| mount(item, whole, files))
            .collect(),
        anonymous_volumes: anonymous.map(|path| path.display().to_string()).collect(),
        restart: restart(entry, whole),
        command: Vec::from_iter(list(node, "command").iter().filter_map(Node::as_text)).join(" "),
        depends_on: awaited
            .map(|it| it.key.as_str())
            .chain(listed)
            .map(str::to_owned)
            .collect(),
        dispensable: (keys::DISPENSABLE.into_iter())
            .filter(|key| node.get(key).is_some())
            .collect(),
    };
    let targets = Vec::from_iter(
        service
            .ports
            .iter()
            .filter_map(|port| port.target)
            .chain(exposed),
    );
    service.database = database(&service, &targets);
    service.is_store = service.database.is_some()
        || STORE_IMAGES.contains(&repository(&service.image))
        || (!targets.is_empty() && targets.iter().all(|port| STORE_PORTS.contains(port)));
    service
}

/// The last part of an image's name, without its tag.
pub fn repository(image: &str) -> &str {
    let name = image
        .split('@')
        .next()
        .and_then(|name| name.rsplit('/').next());
    name.and_then(|name| name.split(':').next())
        .unwrap_or_default()
}

/// By its image, or else by its variables together with its port or its data directory. A client names a host.
fn database(service: &Service, ports: &[u16]) -> Option<Database> {
    let named = DATABASE_IMAGES
        .iter()
        .find(|(name, _)| *name == repository(&service.image));
    let serves = |prefixes: &[&str], port: u16, directory: &str| {
        let names = service.environment.keys();
        let own =
            Vec::from_iter(names.filter(|name| prefixes.iter().any(|it| name.starts_with(it))));
        let mut written = service.mounts.iter().filter(|mount| !mount.is_read_only);
        own.iter().any(|name| name.contains("_PASSWORD"))
            && !own
                .iter()
                .any(|name| name.ends_with("_HOST") && !name.contains("ROOT"))
            && (ports.contains(&port)
                || written.any(|it| Path::new(&it.target).starts_with(directory)))
    };
    if let Some((_, database)) = named {
        Some(*database)
    } else if serves(&["POSTGRES_"], 5432, "/var/lib/postgresql") {
        Some(Database::PostgreSql)
    } else if !serves(&["MYSQL_", "MARIADB_"], 3306, "/var/lib/mysql") {
        None
    } else if service.image.contains("maria") {
        Some(Database::MariaDb)
    } else {
        Some(Database::MySql)
    }
}

fn restart(service: &Entry, whole: &Node) -> Restart {
    let deploy = service.node.get("deploy").map(|entry| &entry.node);
    let is_stated = deploy.is_some_and(|deploy| {
        deploy.get("restart_policy").is_some()
            || text(deploy, "mode").is_some_and(|mode| mode.ends_with("-job"))
    });
    match text(&service.node, "restart") {
        _ if rewrite::is_awaited(whole, &service.key) => Restart::Awaited,
        Some("no" | "false") => Restart::Never,
        None if !is_stated => Restart::Unstated,
        _ => Restart::Stated,
    }
}

fn mount(item: &Node, whole: &Node, files: &Files<'_>) -> Option<Mount> {
    let mount = mounts::Mount::parse(item)?;
    let source = mount.source;
    let path = files
        .resolve(&source)
        .ok()
        .filter(|_| source.starts_with('.'));
    let found = path.iter().flat_map(|path| {
        let suffixes = shipped::list(files, path).into_iter();
        suffixes.map(move |suffix| format!("{path}{suffix}"))
    });
    let volume = mounts::volume_name(&source, &Storage::Mirrored(None), files.stack, whole);
    Some(Mount {
        target: mount.target.to_owned(),
        is_read_only: mount.is_read_only,
        is_marked_writable: mount.is_marked_writable,
        files: found.collect(),
        path,
        driver: mounts::driver(whole, &source).map(str::to_owned),
        volume: volume.unwrap_or_default(),
        source,
    })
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
        published: published.filter(|port| !port.is_empty()).map(str::to_owned),
        target: ports::tcp_target(&node),
        text,
        is_private,
    }
}
