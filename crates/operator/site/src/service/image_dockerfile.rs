//! The long form of `build`, whose keys are those of Docker Compose.

use std::collections::BTreeMap;

use super::{names, values};
use crate::yaml::fields::Fields;
use crate::yaml::report::{Place, Report};
use crate::yaml::tree::{Entry, Value};

/// The keys of `build` that hive converts.
pub const KEYS: &[&str] = &[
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
    "target",
];
const NETWORKS: [&str; 3] = ["default", "host", "none"];

/// How a Dockerfile is built.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DockerfileOptions {
    /// The Dockerfile, relative to the context.
    pub file: Option<String>,
    /// The Dockerfile's text, in place of a file.
    pub inline: Option<String>,
    /// The stage to build, if not the last.
    pub target: Option<String>,
    /// The values of `ARG`.
    pub args: BTreeMap<String, String>,
    /// Labels of the image.
    pub labels: BTreeMap<String, String>,
    /// The network mode of `RUN`.
    pub network: Option<String>,
    /// Addresses by name, for `/etc/hosts` of `RUN`.
    pub extra_hosts: BTreeMap<String, String>,
    /// The size of `/dev/shm` in bytes.
    pub shm_size: Option<u64>,
    /// Whether a build runs every step again.
    pub no_cache: bool,
    /// By the `id` of `RUN --mount=type=secret`.
    pub secrets: BTreeMap<String, BuildSecret>,
}

impl DockerfileOptions {
    /// Reports the settings with which no build can run.
    pub fn check(&self, place: Place, report: &mut Report<'_>) {
        if self.file.is_some() && self.inline.is_some() {
            let message = "`dockerfile_inline` conflicts with `dockerfile`";
            report.error(place, message, "keep one of them");
        }
        if let Some(name) = (self.network.as_deref()).filter(|name| !NETWORKS.contains(name)) {
            let message = format!("a build cannot use the network `{name}`");
            report.error(place, message, "write `default`, `host` or `none`");
        }
        for id in self.secrets.keys() {
            check_id(id, place, report);
        }
    }
}

/// Where the value of a build secret comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BuildSecret {
    /// The name given to `hive secret set`.
    Stored(String),
    /// A file, relative to the site.
    File(String),
    /// A variable of a stack.
    Variable {
        /// The stack's name.
        stack: String,
        /// The variable's name.
        name: String,
    },
}

/// Reads `build` and `secrets` of an image. Returns the context, if `build` names one.
pub(super) fn read(
    image: &Fields<'_>,
    report: &mut Report<'_>,
) -> (Option<String>, DockerfileOptions) {
    let (context, mut options) = match image.entry("build") {
        Some(entry) if matches!(entry.node.value, Value::Map(_)) => {
            long_form(entry, report).unwrap_or_default()
        }
        entry => {
            let context = entry.and_then(|entry| entry.node.as_text());
            (context.map(str::to_owned), DockerfileOptions::default())
        }
    };
    if let Some(entry) = image.entry("secrets") {
        for name in values::texts(&entry.node, "secrets", report) {
            check_id(&name, entry.place, report);
            let secret = BuildSecret::Stored(name.clone());
            options.secrets.insert(name, secret);
        }
    }
    (context, options)
}

fn check_id(id: &str, place: Place, report: &mut Report<'_>) {
    if !names::is_object(id) {
        report.error(
            place,
            "`secrets` of an image has an invalid name",
            "list the names that you gave to `hive secret set`",
        );
    }
}

fn long_form(
    entry: &Entry,
    report: &mut Report<'_>,
) -> Option<(Option<String>, DockerfileOptions)> {
    let fields = Fields::open(&entry.node, entry.place, "`build`", KEYS, report)?;
    let mut options = DockerfileOptions {
        file: fields.text("dockerfile", report),
        inline: fields.text("dockerfile_inline", report),
        target: (fields.text("target", report)).filter(|name| !name.is_empty()),
        args: values::map_field(&fields, "args", report),
        labels: values::map_field(&fields, "labels", report),
        network: fields.text("network", report),
        extra_hosts: values::map_field(&fields, "extra_hosts", report),
        shm_size: values::bytes(&fields, "shm_size", report),
        no_cache: fields.flag("no_cache", report).unwrap_or(false),
        secrets: BTreeMap::new(),
    };
    let secrets = (fields.entry("secrets"))
        .and_then(|all| Fields::open_any(&all.node, all.place, "`secrets`", report));
    for entry in secrets.iter().flat_map(Fields::entries) {
        let source = secret(entry, report);
        (options.secrets).extend(source.map(|source| (entry.key.clone(), source)));
    }
    options.check(entry.place, report);
    Some((fields.text("context", report), options))
}

fn secret(entry: &Entry, report: &mut Report<'_>) -> Option<BuildSecret> {
    let (what, keys) = (
        format!("build secret `{}`", entry.key),
        ["stored", "file", "stack", "variable"],
    );
    let fields = Fields::open(&entry.node, entry.place, what.clone(), &keys, report)?;
    match keys.map(|key| fields.text(key, report)) {
        [Some(name), None, None, None] => Some(BuildSecret::Stored(name)),
        [None, Some(path), None, None] => Some(BuildSecret::File(path)),
        [None, None, Some(stack), Some(name)] => Some(BuildSecret::Variable { stack, name }),
        _ => {
            report.error(
                entry.place,
                format!("{what} needs exactly one source"),
                "write `stored: NAME`, `file: PATH`, or `stack` and `variable`",
            );
            None
        }
    }
}
