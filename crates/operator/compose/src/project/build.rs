//! Reads `build` of a service.

use std::path::Path;

use hive_site::service::model::ImageBuild;
use hive_site::service::{BUILD_KEYS, BuildSecret, DockerfileOptions};
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node, Value};

use super::{Files, text};
use crate::Surroundings as _;
use crate::fields::Fields;
use crate::load::{child, items, refers_to, take};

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

/// Takes `build`, and returns it for each name of the image that it builds.
pub(super) fn take_from(
    service: &mut Entry,
    secrets: &[Entry],
    files: &Files<'_>,
    report: &mut Report<'_>,
) -> Vec<(String, ImageBuild)> {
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
    let mut options = DockerfileOptions::default();
    let known = [BUILD_KEYS, &["tags"], &IRRELEVANT, &REFUSED].concat();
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
        options = convert(&fields, secrets, files, report);
        options.check(build.place, report);
    }
    let image = ImageBuild::from_dockerfile(&source.context, options);
    names
        .into_iter()
        .map(|name| (name, image.clone()))
        .collect()
}

fn convert(
    fields: &Fields<'_>,
    secrets: &[Entry],
    files: &Files<'_>,
    report: &mut Report<'_>,
) -> DockerfileOptions {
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
    DockerfileOptions {
        file: (fields.text("dockerfile", report))
            .filter(|name| name.trim_start_matches("./") != "Dockerfile"),
        inline: fields.text("dockerfile_inline", report),
        target: (fields.text("target", report)).filter(|name| !name.is_empty()),
        args: args.collect(),
        labels: fields.labels("labels", report),
        network: fields.text("network", report),
        extra_hosts: hosts.collect(),
        shm_size: fields.bytes("shm_size", report).map(i64::unsigned_abs),
        no_cache: fields.flag("no_cache", report).unwrap_or(false),
        secrets: grants
            .filter_map(|grant| secret(grant, secrets, files, report))
            .collect(),
    }
}

/// The `id` of a build secret, and its source. The value stays out of the inventory.
fn secret(
    grant: &Node,
    secrets: &[Entry],
    files: &Files<'_>,
    report: &mut Report<'_>,
) -> Option<(String, BuildSecret)> {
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
        BuildSecret::File(files.resolve(path).ok()?)
    } else if let Some(variable) = text(node, "environment") {
        if files.variable(variable).is_none() {
            report.error(
                place,
                format!("the variable {variable}, content of secret `{name}`, is not set"),
                format!("set {variable} in `variables` of the stack, or in its variable file"),
            );
        }
        BuildSecret::Variable {
            stack: files.stack.name.clone(),
            name: variable.to_owned(),
        }
    } else {
        BuildSecret::Stored(text(node, "name").unwrap_or(name).to_owned())
    };
    Some((text(grant, "target").unwrap_or(name).to_owned(), source))
}
