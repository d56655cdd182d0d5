//! A stack that the site declares. Unlike `hive stack deploy`, it follows Docker Compose.
//!
//! ```text
//! files ─► rewrite, keys, ports, mounts ─► stack::convert ─► the site's attributes
//! ```
//!
//! `keys` reports each key that is not converted.

mod build;
mod files;
mod image_volumes;
mod keys;
pub mod local_urls;
mod mounts;
pub mod passwords;
mod ports;
pub mod proposal;
mod rewrite;
mod shipped;

use std::collections::BTreeMap;

use hive_deploy::from_site::StackObjects;
use hive_site::service::model::{Image, ImageBuild, Mode as Tasks, Privileges, Service};
use hive_site::stacks::{
    DEPENDS_ON_LABEL, Expansion, ONE_SHOT_LABEL, STARTED_LABEL, Stack, UNSUPPORTED_LABEL,
};
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Node, Value};
use hive_site::{Diagnostics, Severity};

use self::files::Files;
use crate::load::{self, Mode, child};
use crate::{Surroundings as _, profiles};
pub use files::{NAMES as COMPOSE_NAMES, override_file, variable};
pub use mounts::slug;

const LOCAL_DATA_LABEL: &str = "hive.local-data";

/// What the rewriting of a service found out, and a file for Swarm has no place for.
#[derive(Default)]
struct Facts {
    build: Option<ImageBuild>,
    aliases: Vec<String>,
    depends_on: Vec<String>,
    /// Those of `depends_on` with the condition `service_started`.
    depends_on_start: Vec<String>,
    is_one_shot: bool,
    privileges: Privileges,
    /// The keys that Swarm lacks, and without which the service may not work.
    unsupported: Vec<String>,
    http_port: Option<u16>,
    /// The mount points whose data is meant to stay on one host.
    local_data: Vec<String>,
}

impl Facts {
    fn complete(self, service: &mut Service) {
        let local = service.labels.remove(LOCAL_DATA_LABEL).into_iter();
        let local = Vec::from_iter(local.chain(self.local_data));
        for (key, value) in [
            (DEPENDS_ON_LABEL, self.depends_on.join(" ")),
            (STARTED_LABEL, self.depends_on_start.join(" ")),
            (UNSUPPORTED_LABEL, self.unsupported.join(" ")),
            (LOCAL_DATA_LABEL, local.join(",")),
        ] {
            if !value.is_empty() {
                service.labels.insert(key.into(), value);
            }
        }
        if self.is_one_shot {
            service.labels.insert(ONE_SHOT_LABEL.into(), "true".into());
            service.mode = Tasks::Replicated(Some(0));
        }
        for aliases in service.network_aliases.values_mut() {
            aliases.extend(self.aliases.clone());
            aliases.sort();
            aliases.dedup();
        }
        if let Some(build) = self.build {
            // The site names it.
            let (reference, build) = (String::new(), Box::new(build));
            service.image = Image::Built { reference, build };
        }
        if let Some(member) = &mut service.stack {
            member.http_port = self.http_port;
        }
        service.privileges = self.privileges;
    }
}

/// The implementation of [`hive_site::stacks::Expand`].
pub fn expand(stack: &Stack, site: &dyn hive_site::Surroundings) -> Expansion {
    read(stack, site, &[]).0
}

/// The networks, secrets and configs of the Compose files. `key` is that of the hash in the names of the last two.
pub fn objects(
    stack: &Stack,
    site: &dyn hive_site::Surroundings,
    key: &[u8],
) -> Result<StackObjects, Diagnostics> {
    let (Expansion { findings, .. }, objects) = read(stack, site, key);
    let is_valid = findings
        .iter()
        .all(|finding| finding.severity != Severity::Error);
    objects.filter(|_| is_valid).ok_or(Diagnostics(findings))
}

fn read(
    stack: &Stack,
    site: &dyn hive_site::Surroundings,
    key: &[u8],
) -> (Expansion, Option<StackObjects>) {
    let (mut expansion, mut report) = (Expansion::default(), Report::new(&[]));
    let files = Files::open(stack, site, &mut report);
    let objects = files.and_then(|files| {
        let objects = convert(&files, key, &mut expansion, &mut report);
        expansion.files = files.read.take();
        objects
    });
    expansion.findings = report.finish_with_warnings().unwrap_or_else(|all| all.0);
    for help in expansion
        .findings
        .iter_mut()
        .flat_map(|finding| &mut finding.help)
    {
        // The shell's variables do not reach a stack of the site.
        if let Some(name) = help.strip_suffix("=… hive stack deploy …") {
            let name = name.trim_start_matches("set it: ");
            *help = format!("set {name} in `variables` of the stack, or in its variable file");
        }
    }
    (expansion, objects)
}

fn convert(
    files: &Files<'_>,
    key: &[u8],
    expansion: &mut Expansion,
    report: &mut Report<'_>,
) -> Option<StackObjects> {
    let stack = files.stack;
    let mut whole = load::all_profiles(&files.sources, Mode::Resolve(files), report)?;
    keys::remove_ignored(&mut whole, stack, report);
    let image_volumes = image_volumes::find(&whole, stack, report);
    mounts::check_keys(&whole, stack, &image_volumes, report);
    let active = files.profiles().unwrap_or_default();
    for name in profiles::unused(&whole, &active) {
        report.error_anywhere(
            format!("no service has the profile `{name}`"),
            "correct `profiles`",
        );
    }
    expansion.inactive = rewrite::service_names(&whole);
    profiles::select(&mut whole, &active, report);
    expansion.inactive = &expansion.inactive - &rewrite::service_names(&whole);
    let mut whole = load::without_unused_extensions(whole);

    let mut facts: BTreeMap<String, Facts> = rewrite::all(&mut whole, files, report);
    let mut services = load::take(&mut whole, "services");
    for service in services.iter_mut().flat_map(Node::entries_mut) {
        let facts = facts.entry(service.key.clone()).or_default();
        facts.http_port = ports::rewrite(service, stack, report);
        keys::rewrite(service, facts, report);
        facts.local_data = mounts::rewrite(
            &mut service.node,
            &mut whole,
            files,
            &mut expansion.volumes,
            report,
        );
        for volume in image_volumes
            .iter()
            .filter(|volume| volume.service == service.key)
        {
            volume.mount(&mut service.node, &mut whole, facts, &mut expansion.volumes);
        }
    }
    whole.get_or_insert("services", services.map_or(Value::Null, |node| node.value));
    for network in child(&mut whole, "networks")
        .into_iter()
        .flat_map(Node::entries_mut)
    {
        if text(&network.node, "driver") == Some("bridge") {
            load::take(&mut network.node, "driver");
        }
    }
    let errors = report.errors();
    let converted = crate::stack::convert(&stack.name, &whole, files, key, report)?;
    expansion.is_usable = report.errors() == errors;
    files.warn_of_unused_variables(report);
    for mut service in converted.services {
        let key = service.name[stack.name.len() + 1..].to_owned();
        facts
            .remove(&key)
            .unwrap_or_default()
            .complete(&mut service);
        expansion.services.insert(key, service);
    }
    Some(converted.objects)
}

fn text<'n>(node: &'n Node, key: &str) -> Option<&'n str> {
    node.get(key)?.node.as_text()
}

/// Appends to the list under `key`. Another kind of value is reported when it is converted.
fn append(node: &mut Node, key: &str, item: Node) {
    let list = node.get_or_insert(key, Value::List(Vec::new()));
    if let Some(Value::List(items)) = list.map(|list| &mut list.value) {
        items.push(item);
    }
}
