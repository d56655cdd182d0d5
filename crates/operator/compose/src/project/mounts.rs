//! Turns each volume and bind mount into what `volumes` of the stack asks for.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use hive_site::stacks::{Stack, Storage};
use hive_site::yaml::report::{Place, Report};
use hive_site::yaml::spelling;
use hive_site::yaml::tree::{Entry, Node, Value};
use serde_json::json;

use super::image_volumes::ImageVolume;
use super::{Files, append, shipped, text};
use crate::load::{child, items, normalize, take};
use crate::stack::scoped;

/// Options for SELinux and Docker Desktop.
const IRRELEVANT: [&str; 5] = ["z", "Z", "cached", "delegated", "consistent"];
/// The parts of a host that belong to its system.
const ON_HOSTS: [&str; 11] = [
    "/dev",
    "/etc",
    "/lib",
    "/proc",
    "/run",
    "/sys",
    "/tmp",
    "/usr",
    "/var/lib/docker",
    "/var/log",
    "/var/run",
];

/// A mount that has a source.
pub(super) struct Mount<'n> {
    /// A volume's name, or a path that starts with `/`, `.` or `~`.
    pub source: String,
    pub target: &'n str,
    pub is_read_only: bool,
    /// Whether the file says that it is writable, rather than nothing.
    pub is_marked_writable: bool,
    pub place: Place,
}

impl<'n> Mount<'n> {
    pub fn parse(node: &'n Node) -> Option<Self> {
        let (source, target, read_only) = match node.as_text() {
            Some(short) => {
                let mut parts = short.splitn(3, ':');
                let (source, target) = (parts.next()?, parts.next()?);
                let mut options = parts.next().unwrap_or_default().split(',');
                let mode = options.rfind(|option| ["ro", "rw"].contains(option));
                (source, target, mode.map(|mode| mode == "ro"))
            }
            None => {
                let is_true = |word: &str| {
                    ["true", "yes", "on", "y", "1"].contains(&word.to_lowercase().as_str())
                };
                (
                    text(node, "source")?,
                    text(node, "target")?,
                    text(node, "read_only").map(is_true),
                )
            }
        };
        let source = match text(node, "type") == Some("bind") && !is_path(source) {
            true => canonical(&format!("./{source}")),
            false => canonical(source),
        };
        (!source.is_empty()).then_some(Self {
            source,
            target,
            is_read_only: read_only == Some(true),
            is_marked_writable: read_only == Some(false),
            place: node.place,
        })
    }
}

fn is_path(source: &str) -> bool {
    source.starts_with(['/', '.', '~'])
}

/// `./a/` and `./b/../a` are the same directory.
pub(super) fn canonical(source: &str) -> String {
    let prefix = if source.starts_with('.') { "./" } else { "" };
    format!("{prefix}{}", normalize(Path::new(source)).display())
}

/// The items of a service's `volumes` that no later file replaces.
pub(super) fn effective(service: &Node) -> impl Iterator<Item = &Node> {
    let list = (service.get("volumes")).map_or(&[][..], |list| items(&list.node));
    let kept = (list.iter().enumerate())
        .filter(|(index, item)| !crate::config::is_overridden("volumes", item, &list[index + 1..]));
    kept.map(|(_, item)| item)
}

/// The driver of a named volume, or the `type` in its options, unless it is a plain local one.
pub(super) fn driver<'n>(whole: &'n Node, source: &str) -> Option<&'n str> {
    let defined = &whole.get("volumes")?.node.get(source)?.node;
    let options = defined.get("driver_opts").map(|entry| &entry.node);
    let options = options.filter(|options| !options.entries().is_empty());
    let kind = options.map(|options| text(options, "type").unwrap_or("local"));
    text(defined, "driver")
        .filter(|name| *name != "local")
        .or(kind)
}

/// Reports the keys of `volumes` that no service of any profile mounts, and directories that cannot become volumes.
pub(super) fn check_keys(
    whole: &Node,
    stack: &Stack,
    image_volumes: &[ImageVolume<'_>],
    report: &mut Report<'_>,
) {
    let services = whole
        .get("services")
        .into_iter()
        .flat_map(|all| all.node.entries());
    let lists = (services.clone()).filter_map(|service| service.node.get("volumes"));
    let source = |item| Some(Mount::parse(item)?.source);
    let sources = BTreeSet::from_iter(lists.flat_map(|list| items(&list.node)).filter_map(source));
    let in_effect = services.flat_map(|service| effective(&service.node));
    // An inner path is meant to be separate if the site gives it a name, or something other than a volume.
    let is_separate = |inner: &String| {
        let declared = stack
            .storage
            .iter()
            .find(|(key, _)| canonical(key) == *inner);
        declared.is_some_and(|(_, storage)| *storage != Storage::Mirrored(None))
    };
    let nestable = BTreeSet::from_iter(in_effect.filter_map(source).filter(|it| !is_separate(it)));
    let mut names = BTreeMap::new();
    for (key, storage) in &stack.storage {
        let own = canonical(key);
        let of_image = image_volumes.iter().find(|volume| volume.key == key);
        // `image_volumes` reports a wrong `SERVICE:PATH`.
        if of_image.is_none() && !sources.contains(&own) && !key.contains(":/") {
            let message = format!("no service of stack `{}` mounts `{key}`", stack.name);
            let help = match key.starts_with('/') {
                true => format!("for a path in a container, write `SERVICE:{key}`"),
                false => spelling::advice(key, &sources),
            };
            report.error_anywhere(message, help);
        }
        let name = match of_image {
            Some(volume) => volume.name.clone(),
            None => volume_name(&own, storage, stack, whole),
        };
        let Some(name) = name else {
            continue;
        };
        if let Some(other) = names.insert(name.clone(), key) {
            let message = format!("`{other}` and `{key}` would both become volume {name}");
            report.error_anywhere(message, "give one of them a `name`");
        }
        if *storage == Storage::Mirrored(None) && driver(whole, &own).is_some() {
            report.warn_anywhere(
                format!("a mirrored volume replaces the driver and options that the file gives `{key}`"),
                format!("remove `{key}` from `volumes` of the stack to use those, or write `{key}: {{size: SIZE, name: {name}}}` to keep the mirrored volume"),
            );
        }
        if let Some(inner) = nestable
            .iter()
            .find(|source| of_image.is_none() && source.starts_with(&format!("{own}/")))
        {
            report.error_anywhere(
                format!("`{inner}` is inside `{key}`, but would not be part of its volume"),
                format!("in `volumes` of the stack, write `{inner}: {{size: 10G, name: NAME}}` for a separate volume, `files` for read-only copies, or `none` to omit it"),
            );
        }
    }
}

/// Docker's name of the volume that `source` becomes, if it becomes one.
pub(super) fn volume_name(
    source: &str,
    storage: &Storage,
    stack: &Stack,
    whole: &Node,
) -> Option<String> {
    match storage {
        Storage::Mirrored(Some(name)) => return Some(name.clone()),
        Storage::Local if source.starts_with('/') => return None,
        Storage::Files | Storage::None => return None,
        Storage::Mirrored(None) | Storage::Local => {}
    }
    if is_path(source) {
        return Some(scoped(&stack.name, &slug(source)));
    }
    let defined = &whole.get("volumes")?.node.get(source)?.node;
    let external = defined.get("external").map(|entry| &entry.node);
    let external = external
        .filter(|node| !matches!(node.value, Value::Null | Value::Bool { value: false, .. }));
    let name = text(defined, "name").or(external.map(|node| text(node, "name").unwrap_or(source)));
    Some(name.map_or_else(|| scoped(&stack.name, source), str::to_owned))
}

/// A path as part of a name.
pub fn slug(path: &str) -> String {
    let words = path.split(|c: char| !c.is_ascii_alphanumeric());
    Vec::from_iter(words.filter(|word| !word.is_empty())).join("_")
}

/// Adds the definitions that the service needs to `whole`, and its mirrored volumes to `mirrored`. Returns the mount
/// points of its local data.
pub(super) fn rewrite(
    service: &mut Node,
    whole: &mut Node,
    files: &Files<'_>,
    mirrored: &mut BTreeMap<String, String>,
    report: &mut Report<'_>,
) -> Vec<String> {
    let (stack, list, mut local) = (files.stack, take(service, "volumes"), Vec::new());
    let list = list.as_ref().map(items).unwrap_or_default();
    for (index, item) in list.iter().enumerate() {
        if crate::config::is_overridden("volumes", item, &list[index + 1..]) {
            continue;
        }
        let mut kept = without_irrelevant_options(item);
        let Some(mount) = Mount::parse(item) else {
            append(service, "volumes", kept);
            continue;
        };
        let declared = stack
            .storage
            .iter()
            .find(|(key, _)| canonical(key) == mount.source);
        match declared {
            Some((_, Storage::None)) => continue,
            Some((_, Storage::Files)) | None
                if declared.is_some() || mount.source.starts_with(['.', '~']) =>
            {
                shipped::add(&mount, declared.is_some(), service, whole, files, report);
                continue;
            }
            Some((key, storage)) => {
                let is_local = *storage == Storage::Local;
                local.extend(is_local.then(|| mount.target.to_owned()));
                if is_local {
                    warn_of_missing_path(&mount, report);
                }
                let name = volume_name(&mount.source, storage, stack, whole);
                if let Some(name) = name.filter(|_| !is_local || is_path(&mount.source)) {
                    warn_of_content(&mount, files, report);
                    redirect(&mut kept, &mount, &name, whole);
                    mirrored.extend((!is_local).then(|| (key.clone(), name)));
                }
            }
            None if mount.source.ends_with("/docker.sock") => report.warn(
                mount.place,
                "on a manager, Docker's socket gives this service control of the whole swarm",
                format!(
                    "in `volumes` of the stack, write `{}: none` to omit it, or `local` to keep it",
                    mount.source
                ),
            ),
            // A writable one keeps the service on the host that has it.
            None if mount.is_read_only => warn_of_missing_path(&mount, report),
            None => {}
        }
        append(service, "volumes", kept);
    }
    local
}

fn without_irrelevant_options(item: &Node) -> Node {
    let mut item = item.clone();
    if let Value::Text(short) = &mut item.value
        && let [source, target, options] = Vec::from_iter(short.split(':'))[..]
    {
        let options = options
            .split(',')
            .filter(|option| !IRRELEVANT.contains(option));
        *short = format!("{source}:{target}:{}", Vec::from_iter(options).join(","));
    }
    take(&mut item, "consistency");
    if let Some(bind) = child(&mut item, "bind") {
        take(bind, "selinux");
        take(bind, "create_host_path");
    }
    item
}

/// Docker Compose creates the source of a bind mount, and Swarm does not.
fn warn_of_missing_path(mount: &Mount<'_>, report: &mut Report<'_>) {
    let source = &mount.source;
    let is_on_hosts = ON_HOSTS
        .iter()
        .any(|path| Path::new(source).starts_with(path));
    if source.starts_with('/') && source != "/" && !is_on_hosts {
        report.warn(
            mount.place,
            format!("the service starts only on hosts that have {source}, because Swarm does not create it"),
            format!(
                "in `volumes` of the stack, write `{source}: 10G` for a mirrored volume, or `none` to omit it; if an \
                 addon creates it, write `none` and mount it in the service's `volumes` under `services`"
            ),
        );
    }
}

/// Makes `item` a mount of the external volume `name`.
fn redirect(item: &mut Node, mount: &Mount<'_>, name: &str, whole: &mut Node) {
    let (mut key, place) = (mount.source.clone(), mount.place);
    if is_path(&key) {
        key = format!("hive.{name}");
        let long = json!({"type": "volume", "source": key, "target": mount.target, "read_only": mount.is_read_only});
        *item = Node::from_json(&long, place);
    }
    define_external(whole, key, name, place);
}

/// Defines `key` in the top-level `volumes` as the external volume `name`.
pub(super) fn define_external(whole: &mut Node, key: String, name: &str, place: Place) {
    if let Some(volumes) = whole.section("volumes") {
        volumes.retain(|volume| volume.key != key);
        let node = Node::from_json(&json!({"external": true, "name": name}), place);
        volumes.push(Entry { key, place, node });
    }
}

fn warn_of_content(mount: &Mount<'_>, files: &Files<'_>, report: &mut Report<'_>) {
    if is_path(&mount.source)
        && !files.is_beside_source()
        && let Ok(path) = files.resolve(&mount.source)
        && !shipped::list(files, &path).is_empty()
    {
        report.warn(
            mount.place,
            format!("the content of {path} is not copied into its volume"),
            "move it out of the site, and load it with `hive volumes import` before the first deployment",
        );
    }
}
