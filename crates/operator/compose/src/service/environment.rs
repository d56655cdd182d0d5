//! The variables of a service: files first, then what the service says itself.

use std::collections::BTreeMap;

use crate::fields::Fields;
use crate::{Surroundings, dotenv, env_file};
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Node, Value};

const KNOWN: [&str; 3] = ["path", "required", "format"];

/// A variable without a value is removed from the image's.
pub(crate) fn read(
    service: &Fields<'_>,
    what: &str,
    surroundings: &dyn Surroundings,
    report: &mut Report<'_>,
) -> BTreeMap<String, Option<String>> {
    let mut variables: BTreeMap<String, Option<String>> = BTreeMap::new();
    let own = service
        .pairs("environment", '=', report)
        .unwrap_or_default();
    for node in service.list("env_file", report) {
        file(node, what, surroundings, &own, &mut variables, report);
    }
    for (name, value) in own {
        // Without a value it is the value out here.
        let value = value.or_else(|| Some(escape_templates(&surroundings.variable(&name)?)));
        variables.insert(name, value);
    }
    variables
}

/// Keeps braces literal unless they are a template that Swarm can expand.
pub(crate) fn escape_templates(value: &str) -> String {
    match hive_site::service::validate::swarm_template(value) {
        Ok(()) => value.to_owned(),
        Err(_) => value.replace("{{", "{{\"{{\"}}"),
    }
}

fn file(
    node: &Node,
    what: &str,
    surroundings: &dyn Surroundings,
    overriding: &BTreeMap<String, Option<String>>,
    variables: &mut BTreeMap<String, Option<String>>,
    report: &mut Report<'_>,
) {
    let (mut required, mut is_raw) = (true, false);
    let path = if let Value::Map(_) = node.value {
        let what = format!("`env_file` of {what}");
        let Some(fields) = Fields::of(node, what, &KNOWN, &[], report) else {
            return;
        };
        required = fields.flag("required", report).unwrap_or(true);
        is_raw = fields.get("format").and_then(Node::as_text) == Some("raw");
        fields.text("path", report)
    } else {
        node.as_text().map(str::to_owned)
    };
    let Some(path) = path else {
        let message = format!("`env_file` of {what} is {}", node.kind());
        report.error(node.place, message, "write the path of a file");
        return;
    };
    let bytes = match crate::read_content(surroundings, &path) {
        Ok(bytes) => bytes,
        Err(error) if !required && error.kind() == std::io::ErrorKind::NotFound => return,
        Err(error) => {
            report.error(
                node.place,
                format!("{path}: {error}"),
                format!("paths start from {}", surroundings.folder().display()),
            );
            return;
        }
    };
    let Ok(text) = String::from_utf8(bytes) else {
        report.error(
            node.place,
            format!("{path} is not UTF-8"),
            "save it as UTF-8",
        );
        return;
    };
    if surroundings.follows_compose() {
        let mut read = BTreeMap::new();
        let outcome = match is_raw {
            true => env_file::read(&text)
                .map(|lines| {
                    read.extend(
                        lines
                            .into_iter()
                            .filter_map(|(name, value)| Some((name, value?))),
                    )
                })
                .map_err(|(line, cause)| format!("line {line}: {cause}")),
            false => dotenv::read(&text, &|name| surroundings.variable(name), &mut read)
                .map_err(|error| error.to_string()),
        };
        if let Err(error) = outcome {
            report.error(
                node.place,
                format!("{path}, {error}"),
                "lines are NAME=VALUE",
            );
        }
        for (name, value) in read {
            let value = surroundings.replacement(&name).unwrap_or(value);
            variables.insert(name, Some(escape_templates(&value)));
        }
        return;
    }
    let differences: Vec<String> = env_file::differences(&text)
        .into_iter()
        .filter(|(name, _)| !is_raw && !overriding.contains_key(*name))
        .map(|(name, line)| format!("{name} (line {line})"))
        .collect();
    if !differences.is_empty() {
        // Without a place, services that share the file share the warning.
        report.warn_anywhere(
            format!("{path}: unlike Docker Compose and --env-file, `env_file` keeps the quotes, comments, spaces and `$` in {}", differences.join(", ")),
            "write the bare value, or set the variable in `environment`; to keep it as it is, write `env_file: [{path: FILE, format: raw}]`",
        );
    }
    match env_file::read(&text) {
        Ok(read) => {
            for (name, value) in read {
                let value = value.or_else(|| surroundings.variable(&name));
                if value.is_some() {
                    variables.insert(name, value);
                }
            }
        }
        Err((line, why)) => {
            let message = format!("{path}, line {line}: {why}");
            report.error(node.place, message, "lines are NAME=VALUE");
        }
    }
}
