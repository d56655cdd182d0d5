//! The files of a stack, read together.

use std::collections::{BTreeMap, BTreeSet};

use hive_deploy::from_site::{self, StackObjects};
use hive_site::SourceFile;
use hive_site::service::model::Service;

use crate::dotenv::Unset;
use crate::fields::Fields;
use crate::interpolation::interpolate;
use crate::load::{self, KNOWN, Mode};
use crate::material::{self, Materials};
use crate::network::{self, Network};
use crate::volume::{self, Volume};
use crate::{Diagnostics, IMAGE_LABEL, Stack, Surroundings, ignored, one_shot, service};
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{self, Node, Value};

/// What services refer to.
pub(crate) struct Context<'a> {
    /// The stack's name.
    pub name: &'a str,
    pub surroundings: &'a dyn Surroundings,
    pub networks: BTreeMap<String, Network>,
    pub volumes: BTreeMap<String, Volume>,
    pub secrets: Materials,
    pub configs: Materials,
}

impl Context<'_> {
    /// `<stack>_<name>`.
    pub fn scoped(&self, name: &str) -> String {
        scoped(self.name, name)
    }
}

pub(crate) fn scoped(stack: &str, name: &str) -> String {
    format!("{stack}_{name}")
}

/// The name that the files give the stack, by `name:`.
pub fn name_of(files: &[SourceFile], surroundings: &dyn Surroundings) -> Option<String> {
    // What is wrong is told when the files are mapped.
    let mut report = Report::new(files);
    let lookup = |name: &str| surroundings.variable(name);
    (0..files.len()).rev().find_map(|file| {
        let node = tree::read(files, file, false, &mut report)?;
        let mut name = node.get("name")?.node.clone();
        interpolate("name", &mut name, &lookup, false, &mut report);
        name.as_text().map(str::to_owned)
    })
}

pub(crate) fn map(
    name: &str,
    files: &[SourceFile],
    surroundings: &dyn Surroundings,
    key: &[u8],
) -> Result<Stack, Diagnostics> {
    let mut report = Report::new(files);
    let recorder = Unset::record(surroundings);
    let whole = load::stack(files, Mode::Resolve(&recorder), &mut report);
    let read = whole.and_then(|whole| convert(name, &whole, &recorder, key, &mut report));
    let Converted {
        mut services,
        objects,
        external_volumes,
    } = read.unwrap_or_default();
    for service in &mut services {
        let image = service.image.reference().to_owned();
        service.labels.insert(IMAGE_LABEL.to_owned(), image);
    }
    let desired = from_site::stack(&services, objects)
        .inspect_err(|error| report.error_anywhere(error.to_string(), "define it in the file"));
    recorder.warn_of_dotenv(&mut report);
    Ok(Stack {
        warnings: report.finish_with_warnings()?,
        desired: desired.unwrap_or_default(),
        external_volumes,
    })
}

/// What the files of a stack define.
#[derive(Default)]
pub(crate) struct Converted {
    pub services: Vec<Service>,
    pub objects: StackObjects,
    pub external_volumes: BTreeSet<String>,
}

/// Converts the merged files.
pub(crate) fn convert(
    name: &str,
    whole: &Node,
    surroundings: &dyn Surroundings,
    key: &[u8],
    report: &mut Report<'_>,
) -> Option<Converted> {
    let good = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.chars().all(good) {
        report.error_anywhere(
            format!("`{name}` can't be the name of a stack"),
            "it begins with a letter or digit; these, `-`, `_` and `.` may follow",
        );
    }
    let fields = Fields::of(whole, "the file", &KNOWN, &ignored::TOP, report)?;
    let context = Context {
        name,
        surroundings,
        networks: network::read(fields.get("networks"), name, report),
        volumes: volume::read(fields.get("volumes"), name, report),
        secrets: material::read(
            "secret",
            fields.get("secrets"),
            name,
            surroundings,
            key,
            report,
        ),
        configs: material::read(
            "config",
            fields.get("configs"),
            name,
            surroundings,
            key,
            report,
        ),
    };
    let Some(services) = fields.get("services") else {
        report.error(
            fields.place_of("services"),
            "there are no services",
            "a file has at least `services:` with a name and an `image:` below it",
        );
        return None;
    };
    if !matches!(services.value, Value::Map(_)) {
        report.error(
            services.place,
            format!("`services` is {}", services.kind()),
            "it has to be a mapping of names to services",
        );
        return None;
    }
    let (mut all, mut networks) = (Vec::new(), Vec::new());
    let mut used = BTreeSet::new();
    let mut ports = BTreeMap::new();
    for entry in services.entries() {
        // To docker every name here is a service's; but what only others refer to has none of its own.
        let is_service = ["image", "build"]
            .iter()
            .any(|key| entry.node.get(key).is_some());
        if entry.key.starts_with("x-") && !is_service {
            continue;
        }
        let Some(read) = service::read(entry, &context, report) else {
            continue;
        };
        for (port, place) in &read.ports {
            let (number, protocol) = (port.published, port.protocol.name());
            if let Some(other) = ports.insert((number, protocol), entry.key.clone()) {
                report.error(
                    *place,
                    format!("port {number}/{protocol} is published by service `{other}` already"),
                    "publish another port: a port belongs to one service on all hosts",
                );
            }
        }
        one_shot::warn(entry, &read.service, services, report);
        used.extend(read.networks);
        all.push(read.service);
    }
    for (key, network) in &context.networks {
        match (used.contains(key), network.external) {
            (true, false) => networks.push(network.desired.clone()),
            (false, _) if network.written => report.warn(
                network.place,
                format!("no service uses network `{key}`, so it is not created"),
                "",
            ),
            _ => {}
        }
    }
    let volumes = context.volumes.into_values();
    let external = volumes.filter(|volume| volume.external);
    Some(Converted {
        services: all,
        objects: StackObjects {
            name: name.to_owned(),
            networks,
            secrets: context.secrets.into_valid(),
            configs: context.configs.into_valid(),
        },
        external_volumes: external.map(|volume| volume.name).collect(),
    })
}
