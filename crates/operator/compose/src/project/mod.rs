//! A stack that the site declares. Unlike `hive stack deploy`, it follows Docker Compose.
//!
//! ```text
//! files ─► rewrite, keys, ports, mounts ─► stack::convert ─► overlay ─► names
//!                                                │              ▲
//!                                           attributes ─► the site's logic
//! ```
//!
//! The file's specification reaches the swarm whole: `overlay` has a rule for every field, and `keys` reports each key
//! that is not converted.

mod attributes;
mod build;
mod files;
mod image_volumes;
mod keys;
pub mod local_urls;
mod mounts;
mod names;
mod overlay;
pub mod passwords;
mod ports;
pub mod proposal;
mod rewrite;
mod shipped;

use std::collections::BTreeMap;

use bollard::models::TaskSpecContainerSpecPrivileges;
use hive_deploy::desired::Desired;
use hive_site::stacks::{Expansion, Stack};
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Node, Value};
use hive_site::{Diagnostics, Severity};

use self::files::Files;
use crate::load::{self, Mode, child};
use crate::{Surroundings as _, profiles};
pub use files::{NAMES as COMPOSE_NAMES, override_file, variable};
pub use mounts::slug;
pub use overlay::overlay;

/// What the rewriting of a service found out, and its specification has no place for.
#[derive(Default)]
struct Facts {
    /// `build` of its image, as the inventory writes it.
    build: Option<serde_json::Value>,
    aliases: Vec<String>,
    depends_on: Vec<String>,
    /// Those of `depends_on` with the condition `service_started`.
    depends_on_start: Vec<String>,
    is_one_shot: bool,
    privileges: Option<TaskSpecContainerSpecPrivileges>,
    /// The keys that Swarm lacks, and without which the service may not work.
    unsupported: Vec<String>,
    http_port: Option<u16>,
    /// The mount points whose data is meant to stay on one host.
    local_data: Vec<String>,
}

/// The implementation of [`hive_site::stacks::Expand`].
pub fn expand(stack: &Stack, site: &dyn hive_site::Surroundings) -> Expansion {
    read(stack, site, &[]).0
}

/// The objects of the Compose files, for [`overlay`]. `key` is that of the hash in the names of secrets and configs.
pub fn desired(
    stack: &Stack,
    site: &dyn hive_site::Surroundings,
    key: &[u8],
) -> Result<Desired, Diagnostics> {
    let (Expansion { findings, .. }, desired) = read(stack, site, key);
    let is_valid = findings
        .iter()
        .all(|finding| finding.severity != Severity::Error);
    desired.filter(|_| is_valid).ok_or(Diagnostics(findings))
}

fn read(
    stack: &Stack,
    site: &dyn hive_site::Surroundings,
    key: &[u8],
) -> (Expansion, Option<Desired>) {
    let (mut expansion, mut report) = (Expansion::default(), Report::new(&[]));
    let files = Files::open(stack, site, &mut report);
    let desired = files.and_then(|files| {
        let desired = convert(&files, key, &mut expansion, &mut report);
        expansion.files = files.read.take();
        desired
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
    (expansion, desired)
}

fn convert(
    files: &Files<'_>,
    key: &[u8],
    expansion: &mut Expansion,
    report: &mut Report<'_>,
) -> Option<Desired> {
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
    let mut desired = crate::stack::convert(&stack.name, &whole, files, key, report)?.desired;
    expansion.is_usable = report.errors() == errors;
    files.warn_of_unused_variables(report);
    for service in &mut desired.services {
        let name = &service.name[stack.name.len() + 1..];
        let facts = facts.remove(name).unwrap_or_default();
        let attributes = attributes::complete(&mut service.spec, &facts);
        expansion.services.insert(name.to_owned(), attributes);
    }
    Some(desired)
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
