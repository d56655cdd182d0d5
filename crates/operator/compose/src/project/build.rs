//! Turns `build` of a service into `image.build` of the inventory.

use std::collections::BTreeMap;
use std::path::Path;

use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node, Value};
use serde_json::{Map, json};

use super::{Files, text};
use crate::Surroundings as _;
use crate::fields::Fields;
use crate::load::{child, items, refers_to, take};

const CONVERTED: [&str; 12] = [
    "args",
    "context",
    "dockerfile",
    "dockerfile_inline",
    "extra_hosts",
    "labels",
    "network",
    "no_cache",
    "secrets",
    "shm_size",
    "tags",
    "target",
];
/// hive builds for the stage's architecture, with the repository host's cache and the bases in `hive.lock`.
const IRRELEVANT: [&str; 7] = [
    "cache_from",
    "cache_to",
    "isolation",
    "platforms",
    "provenance",
    "pull",
    "sbom",
];
const REFUSED: [&str; 5] = [
    "additional_contexts",
    "entitlements",
    "privileged",
    "ssh",
    "ulimits",
];

/// Where a service is built from. Paths are relative to the site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// The build context.
    pub context: String,
    /// The Dockerfile, unless it is inline.
    pub dockerfile: Option<String>,
    /// The image that Docker Compose tries to pull first.
    pub published: Option<String>,
}

/// `None` if the service is pulled, because it has no Dockerfile or its `pull_policy` says so.
pub(super) fn source(service: &Node, files: &Files<'_>) -> Option<Source> {
    let build = &service.get("build")?.node;
    let (image, policy) = (text(service, "image"), text(service, "pull_policy"));
    if image.is_some() && !matches!(policy, None | Some("build" | "never")) {
        return None;
    }
    let context = Path::new(build.as_text().or(text(build, "context")).unwrap_or("."));
    let dockerfile = match build.get("dockerfile_inline") {
        Some(_) => None,
        None => {
            let path = files.resolve(context.join(dockerfile_name(build))).ok();
            Some(path.filter(|path| files.site.exists(path))?)
        }
    };
    let published = image.filter(|image| policy.is_none() && image.contains('/'));
    Some(Source {
        context: files.resolve(context).ok()?,
        dockerfile,
        published: published.map(str::to_owned),
    })
}

fn dockerfile_name(build: &Node) -> &str {
    (text(build, "dockerfile").unwrap_or("Dockerfile")).trim_start_matches("./")
}

/// Returns the top-level `secrets`, and removes those that only builds use, so that they do not reach the swarm.
pub(super) fn take_secrets(whole: &mut Node) -> Vec<Entry> {
    let section = |key| {
        whole
            .get(key)
            .map_or(Vec::new(), |all| all.node.entries().to_vec())
    };
    let (secrets, services) = (section("secrets"), section("services"));
    let uses = |node: &Node, name: &str| {
        (node.get("secrets")).is_some_and(|list| refers_to(&list.node, name))
    };
    if let Some(Value::Map(entries)) = child(whole, "secrets").map(|all| &mut all.value) {
        entries.retain(|secret| {
            let mut builds = services.iter().filter_map(|it| it.node.get("build"));
            services.iter().any(|it| uses(&it.node, &secret.key))
                || !builds.any(|build| uses(&build.node, &secret.key))
        });
    }
    secrets
}

/// Takes `build`, and returns the setting for each name of the image that it builds.
pub(super) fn take_from(
    service: &mut Entry,
    secrets: &[Entry],
    files: &Files<'_>,
    report: &mut Report<'_>,
) -> Vec<(String, serde_json::Value)> {
    let (source, name) = (source(&service.node, files), &service.key);
    let Some(build) = take(&mut service.node, "build") else {
        return Vec::new();
    };
    let has_image = text(&service.node, "image").is_some();
    // The site replaces this name.
    let placeholder = Value::Text(format!("built:{name}"));
    let image = service.node.get_or_insert("image", placeholder);
    let mut names = Vec::from_iter(image.and_then(|node| node.as_text().map(str::to_owned)));
    if files.stack.sets(name, "image") {
        return Vec::new();
    }
    let Some(source) = source else {
        if !has_image {
            report.error(
                build.place,
                format!("the site has no {} for service `{name}`", dockerfile_name(&build)),
                "put the build context inside the site, or set the service's `image` under `services`",
            );
        }
        return Vec::new();
    };
    if let Some(image) = source.published.filter(|_| !files.is_beside_source()) {
        report.warn(
            build.place,
            format!("service `{name}` is built from source, whereas Docker Compose first tries to pull {image}"),
            format!("under `services`, give it `image: {image}` to pull that; to build it, add `pull_policy: build` to the file"),
        );
    }
    let mut settings = Map::new();
    let known = [&CONVERTED[..], &IRRELEVANT, &REFUSED].concat();
    let what = format!("`build` of service `{name}`");
    if build.as_text().is_none()
        && let Some(fields) = Fields::of(&build, what, &known, &[], report)
    {
        for key in REFUSED.into_iter().filter(|key| fields.get(key).is_some()) {
            report.error(
                fields.place_of(key),
                format!("hive cannot build with `{key}`"),
                format!("add `{name}.build.{key}` to `ignore` of the stack to do without it, or build the image elsewhere and set its `image` under `services`"),
            );
        }
        names.extend(fields.texts("tags", report));
        settings = convert(&fields, secrets, files, report);
    }
    let setting = match settings.is_empty() {
        true => json!(source.context),
        false => {
            settings.insert("context".into(), json!(source.context));
            settings.into()
        }
    };
    names
        .into_iter()
        .map(|name| (name, setting.clone()))
        .collect()
}

/// The settings that differ from the defaults.
fn convert(
    fields: &Fields<'_>,
    secrets: &[Entry],
    files: &Files<'_>,
    report: &mut Report<'_>,
) -> Map<String, serde_json::Value> {
    let args = fields.pairs("args", '=', report).into_iter().flatten();
    // A name without a value takes the variable's, or else the Dockerfile's default.
    let args = args.filter_map(|(name, value)| {
        let value = value.or_else(|| files.variable(&name))?;
        Some((name, value))
    });
    let hosts = fields.labels("extra_hosts", report).into_iter();
    let hosts = hosts.map(|(name, address)| {
        let (name, address) = name.split_once(':').unwrap_or((&name, &address));
        (name.to_owned(), address.trim_matches(['[', ']']).to_owned())
    });
    let grants = fields.get("secrets").map_or(&[][..], items).iter();
    let grants = Map::from_iter(grants.filter_map(|grant| secret(grant, secrets, files, report)));
    let dockerfile = fields.text("dockerfile", report);
    let all = [
        ("args", json!(BTreeMap::from_iter(args))),
        (
            "dockerfile",
            json!(dockerfile.filter(|name| name.trim_start_matches("./") != "Dockerfile")),
        ),
        (
            "dockerfile_inline",
            json!(fields.text("dockerfile_inline", report)),
        ),
        ("extra_hosts", json!(BTreeMap::from_iter(hosts))),
        ("labels", json!(fields.labels("labels", report))),
        ("network", json!(fields.text("network", report))),
        ("no_cache", json!(fields.flag("no_cache", report))),
        ("secrets", grants.into()),
        ("shm_size", json!(fields.bytes("shm_size", report))),
        ("target", json!(fields.text("target", report))),
    ];
    let set = (all.into_iter()).filter(|(_, value)| !value.is_null() && *value != json!({}));
    set.map(|(key, value)| (key.to_owned(), value)).collect()
}

/// The `id` of a build secret, and its source. The value stays out of the inventory.
fn secret(
    grant: &Node,
    secrets: &[Entry],
    files: &Files<'_>,
    report: &mut Report<'_>,
) -> Option<(String, serde_json::Value)> {
    let name = grant
        .as_text()
        .or(text(grant, "source"))
        .unwrap_or_default();
    let Some(defined) = secrets.iter().find(|secret| secret.key == name) else {
        let message = format!("the build secret `{name}` is not defined");
        report.error(grant.place, message, "add it to the top-level `secrets`");
        return None;
    };
    let (node, place) = (&defined.node, defined.place);
    let source = if let Some(path) = text(node, "file") {
        if let Err(error) = files.read_file(Path::new(path)) {
            let help = format!("paths start from {}", files.folder().display());
            report.error(place, format!("secret `{name}`: {path}: {error}"), help);
        }
        json!({"file": files.resolve(path).ok()?})
    } else if let Some(variable) = text(node, "environment") {
        if files.variable(variable).is_none() {
            report.error(
                place,
                format!("the variable {variable}, content of secret `{name}`, is not set"),
                format!("set {variable} in `variables` of the stack, or in its variable file"),
            );
        }
        json!({"stack": files.stack.name, "variable": variable})
    } else {
        json!({"stored": text(node, "name").unwrap_or(name)})
    };
    Some((text(grant, "target").unwrap_or(name).to_owned(), source))
}
