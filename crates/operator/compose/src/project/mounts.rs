//! Turns each volume and bind mount into what `volumes` of the stack asks for.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use hive_site::stacks::{Stack, Storage};
use hive_site::yaml::report::{Place, Report};
use hive_site::yaml::spelling;
use hive_site::yaml::tree::{Entry, Node, Value};
use serde_json::json;

use super::{Files, append, shipped, text};
use crate::load::{items, normalize, take};
use crate::stack::scoped;

/// Options for SELinux and Docker Desktop.
const IRRELEVANT: [&str; 5] = ["z", "Z", "cached", "delegated", "consistent"];

/// A mount that has a source.
pub(super) struct Mount<'n> {
    /// A volume's name, or a path that starts with `/`, `.` or `~`.
    pub source: String,
    pub target: &'n str,
    pub is_read_only: bool,
    pub place: Place,
}

impl<'n> Mount<'n> {
    fn parse(node: &'n Node) -> Option<Self> {
        let (source, target, is_read_only) = match node.as_text() {
            Some(short) => {
                let mut parts = short.splitn(3, ':');
                (
                    parts.next()?,
                    parts.next()?,
                    parts.any(|options| options.split(',').any(|option| option == "ro")),
                )
            }
            None => (
                text(node, "source")?,
                text(node, "target")?,
                matches!(text(node, "read_only"), Some("true" | "True" | "yes")),
            ),
        };
        let source = match text(node, "type") == Some("bind") && !is_path(source) {
            true => canonical(&format!("./{source}")),
            false => canonical(source),
        };
        (!source.is_empty()).then_some(Self {
            source,
            target,
            is_read_only,
            place: node.place,
        })
    }
}

fn is_path(source: &str) -> bool {
    source.starts_with(['/', '.', '~'])
}

/// `./a/` and `./b/../a` are the same directory.
fn canonical(source: &str) -> String {
    let prefix = if source.starts_with('.') { "./" } else { "" };
    format!("{prefix}{}", normalize(Path::new(source)).display())
}

/// Reports the keys of `volumes` that no service of any profile mounts, and directories that cannot become volumes.
pub(super) fn check_keys(whole: &Node, stack: &Stack, report: &mut Report<'_>) {
    let services = whole
        .get("services")
        .into_iter()
        .flat_map(|all| all.node.entries());
    let lists = services.filter_map(|service| service.node.get("volumes"));
    let mounts = lists
        .flat_map(|list| items(&list.node))
        .filter_map(Mount::parse);
    let sources = BTreeSet::from_iter(mounts.map(|mount| mount.source));
    let mut names = BTreeMap::new();
    for (key, storage) in &stack.storage {
        let own = canonical(key);
        if !sources.contains(&own) {
            let message = format!("no service of stack `{}` mounts `{key}`", stack.name);
            report.error_anywhere(message, spelling::advice(key, &sources));
        }
        let Some(name) = volume_name(&own, storage, stack, whole) else {
            continue;
        };
        if let Some(other) = names.insert(name.clone(), key) {
            let message = format!("`{other}` and `{key}` would both become volume {name}");
            report.error_anywhere(message, "give one of them a `name`");
        }
        if let Some(inner) = sources
            .iter()
            .find(|source| source.starts_with(&format!("{own}/")))
        {
            report.error_anywhere(
                format!("`{inner}` is inside `{key}`, but would not be part of its volume"),
                "in an override file, mount only the outer directory, or use separate directories",
            );
        }
    }
}

/// Docker's name of the volume that `source` becomes, if it becomes one.
fn volume_name(source: &str, storage: &Storage, stack: &Stack, whole: &Node) -> Option<String> {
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
pub(super) fn slug(path: &str) -> String {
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
    item
}

/// Makes `item` a mount of the external volume `name`.
fn redirect(item: &mut Node, mount: &Mount<'_>, name: &str, whole: &mut Node) {
    let (mut key, place) = (mount.source.clone(), mount.place);
    if is_path(&key) {
        key = format!("hive.{name}");
        let long = json!({"type": "volume", "source": key, "target": mount.target, "read_only": mount.is_read_only});
        *item = Node::from_json(&long, place);
    }
    if let Some(volumes) = whole.section("volumes") {
        volumes.retain(|volume| volume.key != key);
        let node = Node::from_json(&json!({"external": true, "name": name}), place);
        volumes.push(Entry { key, place, node });
    }
}

fn warn_of_content(mount: &Mount<'_>, files: &Files<'_>, report: &mut Report<'_>) {
    if is_path(&mount.source)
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
