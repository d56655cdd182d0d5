//! `volumes:` and `tmpfs:` of a service.

use hive_deploy::desired::Owner;
use hive_site::service::model::{Mount, MountKind, MountOptions};

use super::NOTHING;
use crate::fields::Fields;
use crate::ignored::Ignored;
use crate::load::normalize;
use crate::scalar;
use crate::stack::Context;
use hive_site::yaml::report::{Place, Report};
use hive_site::yaml::spelling;
use hive_site::yaml::tree::{Node, Value};

const KNOWN: [&str; 7] = [
    "type",
    "source",
    "target",
    "read_only",
    "bind",
    "volume",
    "tmpfs",
];
const CONSISTENCY: [Ignored; 1] = [Ignored {
    key: "consistency",
    instead: "",
}];
const BIND: [Ignored; 3] = [
    Ignored {
        key: "create_host_path",
        instead: "the path has to be there on every host that may run a task",
    },
    Ignored {
        key: "selinux",
        instead: "",
    },
    Ignored {
        key: "recursive",
        instead: "",
    },
];
const VOLUME: [Ignored; 1] = [Ignored {
    key: "labels",
    instead: "write them at the volume's definition",
}];
const TYPES: [(&str, MountKind); 3] = [
    ("volume", MountKind::Volume),
    ("bind", MountKind::Bind),
    ("tmpfs", MountKind::Tmpfs),
];
const PROPAGATIONS: [&str; 6] = [
    "private", "rprivate", "shared", "rshared", "slave", "rslave",
];

pub(super) fn read(
    service: &Fields<'_>,
    what: &str,
    context: &Context<'_>,
    report: &mut Report<'_>,
) -> Vec<Mount> {
    let mut wanted = Vec::new();
    for node in service.list("volumes", report) {
        let read = match (&node.value, node.as_text()) {
            (Value::Map(_), _) => long(node, what, report),
            (_, Some(text)) => short(text, node.place, report),
            _ => {
                let message = format!("a volume of {what} is {}", node.kind());
                report.error(node.place, message, "write \"NAME:/path\", or a mapping");
                None
            }
        };
        wanted.extend(read.map(|mount| (mount, node.place)));
    }
    for node in service.list("tmpfs", report) {
        wanted.extend(
            node.as_text()
                .map(|text| (memory(text, node.place, report), node.place)),
        );
    }
    let mut mounts: Vec<(Mount, Place)> = Vec::new();
    for (mut mount, place) in wanted {
        let target = mount.target.clone();
        if !target.starts_with('/') {
            report.error(
                place,
                format!("`{target}` is not an absolute path"),
                "the path in the container begins with /",
            );
            continue;
        }
        let resolved = match mount.kind {
            MountKind::Bind => host_path(&mount.source, place, context, report),
            MountKind::Volume => volume(&mut mount, place, context, report),
            MountKind::Tmpfs => Some(String::new()),
        };
        let Some(source) = resolved else { continue };
        mount.source = source;
        let same = |(other, _): &(Mount, Place)| other.target == mount.target;
        if let Some(same) = mounts.iter().position(same) {
            // A later file has the last word.
            if mounts[same].1.file == place.file {
                let message = format!("{what} mounts two things at {target}");
                report.error(place, message, "remove one of them");
            }
            mounts[same] = (mount, place);
        } else {
            mounts.push((mount, place));
        }
    }
    mounts.into_iter().map(|(mount, _)| mount).collect()
}

fn wanted(kind: MountKind, source: &str, target: &str) -> Mount {
    Mount {
        kind,
        source: source.to_owned(),
        target: target.to_owned(),
        read_only: false,
        options: MountOptions::default(),
    }
}

/// `[SOURCE:]TARGET[:OPTIONS]`.
fn short(text: &str, place: Place, report: &mut Report<'_>) -> Option<Mount> {
    let parts: Vec<&str> = text.split(':').collect();
    let (source, target, options) = match parts[..] {
        [target] => ("", target, ""),
        [source, target] => (source, target, ""),
        [source, target, options] => (source, target, options),
        _ => ("", "", ""),
    };
    if target.is_empty() || (parts.len() > 1 && source.is_empty()) {
        report.error(
            place,
            format!("`{text}` is not a valid volume"),
            "write NAME:/path, /host/path:/path, or either with :ro behind it",
        );
        return None;
    }
    let kind = match source.starts_with(['.', '/', '~']) {
        true => MountKind::Bind,
        false => MountKind::Volume,
    };
    let mut one = wanted(kind, source, target);
    for option in options.split(',').filter(|option| !option.is_empty()) {
        match option {
            "ro" => one.read_only = true,
            "rw" => one.read_only = false,
            "nocopy" => one.options.no_copy = true,
            "z" | "Z" | "cached" | "delegated" | "consistent" => report.warn(
                place,
                format!("the option `{option}` has no effect in a swarm"),
                "",
            ),
            _ if PROPAGATIONS.contains(&option) => one.options.propagation = Some(option.into()),
            // Docker ignores it too.
            _ => report.warn(
                place,
                format!("the unknown option `{option}` of a volume is ignored"),
                spelling::advice(
                    option,
                    ["ro", "rw", "nocopy"].into_iter().chain(PROPAGATIONS),
                ),
            ),
        }
    }
    Some(one)
}

fn long(node: &Node, what: &str, report: &mut Report<'_>) -> Option<Mount> {
    let what = format!("a volume of {what}");
    if let Some(entry) = node.get("type")
        && let Some(kind @ ("cluster" | "image" | "npipe")) = entry.node.as_text()
    {
        let message = format!("{what} has the type `{kind}`, which the hosts cannot mount");
        report.error(
            entry.node.place,
            message,
            "use a volume, or build the files into the service's image",
        );
        return None;
    }
    let fields = Fields::of(node, &what, &KNOWN, &CONSISTENCY, report)?;
    if fields.get("type").is_none() {
        let help = "write `type:` with volume, bind or tmpfs";
        report.error(node.place, format!("{what} has no type"), help);
    }
    let kind = fields.choice("type", &TYPES, report);
    if fields.get("target").is_none() {
        let help = "write `target:` with the path in the container";
        report.error(node.place, format!("{what} has no target"), help);
    }
    let target = fields.text("target", report);
    let source = fields.text("source", report).unwrap_or_default();
    let (kind, target) = (kind?, target?);
    let mut one = wanted(kind, &source, &target);
    one.read_only = fields.flag("read_only", report).unwrap_or_default();
    let written = fields
        .get("type")
        .and_then(Node::as_text)
        .unwrap_or_default();
    for (section, of) in TYPES {
        if fields.get(section).is_some() && of != kind {
            report.error(
                fields.place_of(section),
                format!("`{section}` does not go with type: {written}"),
                "remove it, or change the type",
            );
        }
    }
    if let Some(node) = fields.get("bind") {
        let what = format!("`bind` of {what}");
        let below = Fields::of(node, what, &["propagation"], &BIND, report)?;
        let choices = PROPAGATIONS.map(|name| (name, name));
        one.options.propagation = below
            .choice("propagation", &choices, report)
            .map(Into::into);
    }
    if let Some(node) = fields.get("volume") {
        let what = format!("`volume` of {what}");
        let below = Fields::of(node, what, &["nocopy", "subpath"], &VOLUME, report)?;
        one.options.no_copy = below.flag("nocopy", report).unwrap_or_default();
        one.options.subpath = below.text("subpath", report);
    }
    if let Some(node) = fields.get("tmpfs") {
        let what = format!("`tmpfs` of {what}");
        let below = Fields::of(node, what, &["size", "mode"], &NOTHING, report)?;
        one.options.size = below.bytes("size", report);
        let shall = "permissions such as 01777";
        let mode = below.parsed("mode", shall, scalar::mode, report);
        one.options.mode = mode.map(Into::into);
    }
    if kind == MountKind::Tmpfs && !source.is_empty() {
        report.error(
            fields.place_of("source"),
            "a tmpfs has no source",
            "remove `source`: it is empty memory",
        );
    }
    if kind == MountKind::Bind && source.is_empty() {
        let help = "write `source:` with a path on the hosts";
        report.error(node.place, format!("{what} binds nothing"), help);
        return None;
    }
    Some(one)
}

/// `/path[:size=64m,mode=1777]`.
fn memory(text: &str, place: Place, report: &mut Report<'_>) -> Mount {
    let (target, options) = text.split_once(':').unwrap_or((text, ""));
    let mut one = wanted(MountKind::Tmpfs, "", target);
    for option in options.split(',').filter(|option| !option.is_empty()) {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        let known = match name {
            "size" => {
                one.options.size = scalar::bytes(value);
                one.options.size.is_some()
            }
            "mode" => {
                one.options.mode = i64::from_str_radix(value, 8).ok();
                one.options.mode.is_some()
            }
            "ro" => {
                one.read_only = true;
                true
            }
            // Docker mounts every tmpfs of a swarm so.
            "rw" | "noexec" | "nosuid" | "nodev" => true,
            "uid" | "gid" | "exec" | "suid" | "dev" => {
                let message = format!("`{option}` of a tmpfs has no effect in a swarm");
                report.warn(place, message, "");
                true
            }
            _ => false,
        };
        if !known {
            let help = "size=64m and mode=1777 are known";
            report.error(place, format!("`{option}` is not a tmpfs option"), help);
        }
    }
    one
}

/// Adds the settings of the volume's definition, and returns its name on the hosts.
fn volume(
    mount: &mut Mount,
    place: Place,
    context: &Context<'_>,
    report: &mut Report<'_>,
) -> Option<String> {
    // Without a name, Docker creates a new volume for each task.
    if mount.source.is_empty() {
        return Some(String::new());
    }
    let Some(volume) = context.volumes.get(&mount.source) else {
        report.error(
            place,
            format!("volume `{}` is not defined", mount.source),
            match context.volumes.is_empty() {
                true => {
                    "define it below `volumes:` at the top of the file; a path begins with ./ or /"
                        .into()
                }
                false => {
                    spelling::advice(&mount.source, context.volumes.keys().map(String::as_str))
                }
            },
        );
        return None;
    };
    if !volume.external {
        let (owner, options) = (Owner::stack(context.name), &mut mount.options);
        options.labels.clone_from(&volume.labels);
        options.labels.insert(owner.label, owner.value);
        options.driver.clone_from(&volume.driver);
        options.driver_options.clone_from(&volume.options);
    }
    Some(volume.name.clone())
}

/// A path on the hosts; a relative one is what it would be on this computer.
fn host_path(
    source: &str,
    place: Place,
    context: &Context<'_>,
    report: &mut Report<'_>,
) -> Option<String> {
    let path = if let Some(below) = source.strip_prefix('~') {
        let Some(home) = context.surroundings.home() else {
            let message = format!("`{source}`: the home directory is unknown");
            report.error(place, message, "write the whole path");
            return None;
        };
        home.join(below.trim_start_matches('/'))
    } else if source.starts_with('/') {
        return Some(source.to_owned());
    } else {
        context.surroundings.folder().join(source)
    };
    let path = normalize(&path).display().to_string();
    report.warn(
        place,
        format!("`{source}` is {path} on every host that runs a task; the local directory is not copied there"),
        "put files into configs or images, data into volumes",
    );
    Some(path)
}
