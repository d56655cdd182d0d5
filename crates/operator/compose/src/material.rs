//! `secrets:` and `configs:` at the top of a file.
//!
//! Docker can change neither, and its own command gives up when the content is another one. Here the
//! name in the swarm follows the content, `<stack>_<name>-<hash>`, so that a new content is a new
//! object and the services that use it are updated. With a `name:` in the file it is that name; then a
//! new content is told as blocked, as for docker.

use std::collections::BTreeMap;

use bollard::models::Driver;
use hive_deploy::desired::{Content, DesiredMaterial, Drivers, hashed_name};

use crate::fields::Fields;
use crate::ignored::Ignored;
use crate::network::{external, named};
use crate::stack::scoped;
use crate::{CONTENT_LABEL, Surroundings};
use hive_site::yaml::report::{Place, Report};
use hive_site::yaml::tree::Node;

const KNOWN: [&str; 9] = [
    "file",
    "external",
    "environment",
    "content",
    "name",
    "labels",
    "driver",
    "driver_opts",
    "template_driver",
];
const NOTHING: [Ignored; 0] = [];
/// Docker's limits.
const LARGEST_SECRET: usize = 500 * 1024;
const LARGEST_CONFIG: usize = 1000 * 1024;

/// Secrets or configs by their names in the file.
pub(crate) struct Materials {
    /// `secret` or `config`.
    pub what: &'static str,
    found: BTreeMap<String, Option<DesiredMaterial>>,
}

impl Materials {
    /// The names in the file.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.found.keys().map(String::as_str)
    }

    /// The name in the swarm; `None` within if the definition is wrong, which is told already.
    pub fn name(&self, key: &str) -> Option<Option<&str>> {
        let found = self.found.get(key)?;
        Some(found.as_ref().map(|material| material.name.as_str()))
    }

    pub fn into_valid(self) -> BTreeMap<String, DesiredMaterial> {
        let found = self.found.into_iter();
        found
            .filter_map(|(key, material)| Some((key, material?)))
            .collect()
    }
}

pub(crate) fn read(
    what: &'static str,
    node: Option<&Node>,
    stack: &str,
    surroundings: &dyn Surroundings,
    key: &[u8],
    report: &mut Report<'_>,
) -> Materials {
    let mut found = BTreeMap::new();
    for (name, place, node) in named(node, &format!("{what}s"), report) {
        let material = one(what, &name, place, node, stack, surroundings, key, report);
        found.insert(name, material);
    }
    Materials { what, found }
}

#[allow(clippy::too_many_arguments)]
fn one(
    kind: &'static str,
    key: &str,
    place: Place,
    node: &Node,
    stack: &str,
    surroundings: &dyn Surroundings,
    hash_key: &[u8],
    report: &mut Report<'_>,
) -> Option<DesiredMaterial> {
    let what = format!("{kind} `{key}`");
    let fields = Fields::of(node, &what, &KNOWN, &NOTHING, report)?;
    let (external, name) = external(&fields, &what, &[], node, report)?;
    if external {
        let name = name.unwrap_or_else(|| key.to_owned());
        return Some(DesiredMaterial::external(key, &name));
    }
    let drivers = drivers(kind, &fields, report);
    let bytes = match drivers.store {
        Some(_) => Vec::new(),
        None => content(&what, place, &fields, surroundings, report)?,
    };
    let largest = match kind {
        "secret" => LARGEST_SECRET,
        _ => LARGEST_CONFIG,
    };
    if (bytes.is_empty() && drivers.store.is_none()) || bytes.len() > largest {
        report.error(
            place,
            format!("{what} has {} bytes", bytes.len()),
            format!("docker takes 1 to {largest} bytes"),
        );
        return None;
    }
    let mut labels = fields.labels("labels", report);
    // Drivers are immutable like the content, so they are part of the hash.
    let mut hashed = bytes.clone();
    if let Some((label, value)) = drivers.label() {
        hashed.extend(value.bytes());
        labels.insert(label, value);
    }
    let source = scoped(stack, key);
    if name.is_some() {
        let hash = hashed_name("", &hashed, hash_key);
        labels.insert(
            CONTENT_LABEL.to_owned(),
            hash.trim_start_matches('-').to_owned(),
        );
    }
    let name = name.unwrap_or_else(|| hashed_name(&source, &hashed, hash_key));
    let inner = ['-', '_', '.'];
    if !(1..=64).contains(&name.len())
        || name.trim_matches(inner) != name
        || !name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || inner.contains(&c))
    {
        report.error(
            place,
            format!("Swarm rejects the {kind} name {name:?}"),
            "use up to 64 letters and digits, with `-`, `_` or `.` between them",
        );
    }
    Some(DesiredMaterial {
        source,
        name,
        content: Content::Bytes(bytes),
        labels,
    })
}

fn drivers(kind: &str, fields: &Fields<'_>, report: &mut Report<'_>) -> Drivers {
    let store = fields.text("driver", report);
    let (unused, reason): (&[&str], _) = match (kind, &store) {
        ("secret", Some(_)) => (
            &["file", "environment", "content"],
            "the driver supplies the content",
        ),
        ("secret", None) => (&["driver_opts"], "the secret has no `driver`"),
        _ => (&["driver", "driver_opts"], "only secrets have drivers"),
    };
    for key in unused.iter().filter(|key| fields.get(key).is_some()) {
        report.warn(
            fields.place_of(key),
            format!("`{key}` has no effect: {reason}"),
            "remove it",
        );
    }
    let options = Some(fields.labels("driver_opts", report).into_iter().collect());
    let templating = fields.choice("template_driver", &[("golang", "golang")], report);
    Drivers {
        store: store
            .filter(|_| kind == "secret")
            .map(|name| Driver { name, options }),
        templating: templating.map(|name| Driver {
            name: name.into(),
            options: None,
        }),
    }
}

fn content(
    what: &str,
    place: Place,
    fields: &Fields<'_>,
    surroundings: &dyn Surroundings,
    report: &mut Report<'_>,
) -> Option<Vec<u8>> {
    let sources = ["file", "environment", "content"];
    let given: Vec<&str> = sources
        .into_iter()
        .filter(|s| fields.get(s).is_some())
        .collect();
    let [source] = given[..] else {
        let place = given.last().map_or(place, |source| fields.place_of(source));
        let message = match given.is_empty() {
            true => format!("{what} does not say where its content is from"),
            false => format!("{what} has several contents: {}", given.join(", ")),
        };
        let help = "give one of: file, environment, content, external";
        report.error(place, message, help);
        return None;
    };
    let said = fields.text(source, report)?;
    let at = fields.get(source)?.place;
    match source {
        "content" => Some(said.into_bytes()),
        "environment" => {
            let value = surroundings.variable(&said);
            if value.is_none() {
                let message = format!("the variable {said}, content of {what}, is not set");
                report.error(at, message, format!("{said}=… hive stack deploy …"));
            }
            value.map(String::into_bytes)
        }
        _ => match crate::read_content(surroundings, &said) {
            Ok(bytes) => Some(bytes),
            Err(error) => {
                let folder = surroundings.folder();
                report.error(
                    at,
                    format!("{what}: {said}: {error}"),
                    format!("paths start from {}", folder.display()),
                );
                None
            }
        },
    }
}
