//! Rules of Docker and of the hosts that apply to service definitions and compose files alike.

use std::collections::BTreeMap;
use std::net::Ipv6Addr;

use hive_volumes::sets::readiness;

use crate::yaml::report::{Place, Report};
use crate::yaml::tree::{Node, Value};

/// The kernel parameters outside `net.*` and `fs.mqueue.*` that a container may set.
const NAMESPACED: [&str; 9] = [
    "domainname",
    "msgmax",
    "msgmnb",
    "msgmni",
    "sem",
    "shmall",
    "shmmax",
    "shmmni",
    "shm_rmid_forced",
];

/// Checks `[REGISTRY/]PATH[:TAG][@DIGEST]` against Docker's grammar.
pub fn image_reference(text: &str) -> Result<(), &'static str> {
    let name = match text.split_once('@') {
        Some((name, digest)) if is_digest(digest) => name,
        Some(_) => return Err("the digest must be `sha256:` and 64 lowercase hexadecimal digits"),
        None => text,
    };
    let repository = match name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')) {
        Some((_, "")) => return Err("the tag is empty"),
        Some((repository, tag))
            if tag.len() <= 128 && !tag.starts_with(['.', '-']) && is_word(tag, "_.-") =>
        {
            repository
        }
        Some(_) => {
            return Err(
                "a tag has up to 128 letters, digits, `_`, `.` and `-`, and cannot start with `.` or `-`",
            );
        }
        None => name,
    };
    let path = match repository.split_once('/') {
        Some((registry, path)) if is_registry(registry) => path,
        _ => repository,
    };
    if path.len() > 255 || !path.split('/').all(is_path_component) {
        return Err(
            "a repository name has up to 255 lowercase ASCII letters and digits, separated by `/`, `.`, `_` or `-`",
        );
    }
    Ok(())
}

fn is_word(text: &str, punctuation: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}

fn is_digest(text: &str) -> bool {
    text.split_once(':').is_some_and(|(algorithm, hex)| {
        matches!(
            (algorithm, hex.len()),
            ("sha256", 64) | ("sha384", 96) | ("sha512", 128)
        ) && hex.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
    })
}

fn is_registry(text: &str) -> bool {
    let host = match text.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => text,
    };
    match host
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
    {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => hive_inventory::seed::is_host_name(host),
    }
}

fn is_path_component(text: &str) -> bool {
    let letter = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let separator = |part: &str| matches!(part, "." | "_" | "__") || part.chars().all(|c| c == '-');
    text.starts_with(letter) && text.ends_with(letter) && text.split(letter).all(separator)
}

/// Whether Linux has this capability, in any case and with or without `CAP_`.
pub fn is_capability(name: &str) -> bool {
    let name = name.trim().to_ascii_uppercase();
    super::capabilities::CAPABILITIES.contains(&name.strip_prefix("CAP_").unwrap_or(&name))
}

/// Whether Docker knows this resource limit.
pub fn is_ulimit(name: &str) -> bool {
    super::ulimits::ULIMITS.contains(&name)
}

/// Checks a name, or several separated by spaces, for one line of a container's `/etc/hosts`.
pub fn host_names(names: &str, place: Place, report: &mut Report<'_>) {
    if !is_word(names.trim_matches(' '), "_.- ") {
        report.error(
            place,
            format!("{names:?} is not a valid host name"),
            "use letters, digits, `.`, `-` and `_`",
        );
    }
}

/// The names and values of a mapping, or of a list of mappings and `NAME=value` items.
fn pairs(node: &Node) -> Vec<(&str, &str, Place)> {
    match &node.value {
        Value::List(items) => items.iter().flat_map(pairs).collect(),
        Value::Text(text) => Vec::from_iter(
            text.split_once('=')
                .map(|(name, value)| (name, value, node.place)),
        ),
        _ => node
            .entries()
            .iter()
            .map(|entry| {
                (
                    entry.key.as_str(),
                    entry.node.as_text().unwrap_or_default(),
                    entry.place,
                )
            })
            .collect(),
    }
}

/// Checks that a process can be given these environment variables.
pub fn environment(node: &Node, report: &mut Report<'_>) {
    for (name, value, place) in pairs(node) {
        if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
            report.error(
                place,
                format!("environment variable {name:?} is invalid"),
                "use a non-empty name without `=`, and no NUL characters",
            );
        }
    }
}

/// The advice for an error of [`swarm_template`].
pub const SWARM_TEMPLATE_HELP: &str =
    "Swarm expands placeholders such as {{.Task.Slot}}; for literal braces write {{\"{{\"}}";

/// The fields that Swarm offers to templates.
const PLACEHOLDERS: &str = "Service.ID Service.Name Service.Labels Node.ID Node.Hostname Node.Platform.OS \
    Node.Platform.Architecture Task.ID Task.Name Task.Slot";
/// The keywords and functions of Go templates, and the function that Swarm adds.
const TEMPLATE_WORDS: &str = "and block break call continue define else end eq false ge gt html if index join js le len \
    lt ne nil not or print printf println range slice template true urlquery with";

/// Checks the Go template that Swarm expands in an environment variable, a host name or a mount.
/// Only the first word of each action is examined.
pub fn swarm_template(text: &str) -> Result<(), &'static str> {
    let (mut rest, mut has_scope) = (text, false);
    while let Some((_, action)) = rest.split_once("{{") {
        let (action, tail) = action.split_once("}}").ok_or("`{{` is not closed")?;
        rest = tail;
        let action = action.strip_prefix("- ").unwrap_or(action).trim_start();
        let is_word = |c: char| c.is_alphanumeric() || "._".contains(c);
        let word = action.split(|c| !is_word(c)).next().unwrap_or_default();
        has_scope |= ["range", "with", "define", "block"].contains(&word);
        if let Some(field) = word
            .strip_prefix('.')
            .filter(|field| field.starts_with(char::is_alphabetic))
        {
            let is_known = |known: &str| {
                format!("{known}.").starts_with(&format!("{field}."))
                    || field.starts_with("Service.Labels.")
            };
            if !has_scope && !PLACEHOLDERS.split(' ').any(is_known) {
                return Err("it has an unknown placeholder in `{{ }}`");
            }
        } else if action.is_empty()
            || word.starts_with(char::is_alphabetic)
                && !TEMPLATE_WORDS.split(' ').any(|known| known == word)
        {
            return Err("the text in `{{ }}` is not a Go template");
        }
    }
    Ok(())
}

/// Checks that these kernel parameters can be set per container.
pub fn sysctls(node: &Node, report: &mut Report<'_>) {
    for (name, _, place) in pairs(node) {
        let name = name.trim().replace('/', ".");
        let allowed = ["net.", "fs.mqueue.", "user."]
            .iter()
            .any(|prefix| name.starts_with(prefix))
            || name
                .strip_prefix("kernel.")
                .is_some_and(|rest| NAMESPACED.contains(&rest));
        if !allowed {
            report.error(
                place,
                format!("sysctl `{name}` cannot be set for a container"),
                "it applies to the whole host: set it in the host image",
            );
        }
    }
}

/// Checks `HIVE_VIP` and the related `labels`, written at `node`, with the parser that the hosts use.
pub fn hive_labels(labels: &BTreeMap<String, String>, node: &Node, report: &mut Report<'_>) {
    let mut labels = labels.clone();
    // `Site::services_as_written` leaves templates unevaluated.
    labels.retain(|_, value| !hive_templates::is_template(value));
    let failover = labels.get(readiness::LABEL);
    if failover.is_some_and(|value| readiness::expects_failover(value).is_none()) {
        let written = pairs(node);
        let named = written.iter().find(|(name, ..)| *name == readiness::LABEL);
        report.error(
            named.map_or(node.place, |(_, _, place)| *place),
            format!("invalid label {}", readiness::LABEL),
            "write `false` for a service that is meant to have one host, or remove the label",
        );
    }
    for problem in hive_links::wish::wishes(&labels).complaints {
        let written = pairs(node);
        let named = problem.split([' ', ':', ';']).find_map(|word| {
            written
                .iter()
                .find(|(name, ..)| *name == word && word.starts_with("HIVE_"))
        });
        let (name, _, place) = named.copied().unwrap_or(("", "", node.place));
        // An unused label is harmless, and common where only some stages have the address.
        match problem.starts_with(&format!("{name}: ")) {
            true => report.error(
                place,
                format!("invalid label {problem}"),
                "correct the value, or leave it empty to disable the label",
            ),
            false => report.warn(place, problem, "the hosts ignore this label"),
        }
    }
}

#[cfg(test)]
mod template_tests {
    use super::swarm_template;

    #[test]
    fn only_templates_that_swarm_expands_pass() {
        for text in [
            "a }} b",
            "{{.Task.Slot}}-{{- .Node.Platform.OS -}}",
            "{{ index .Service.Labels \"a\" }} {{.Service.Labels.b}} {{.Node}}",
            "{{\"{{\"}} .Extension }}",
            "{{with .Task}}{{.Slot}}{{end}}{{/* note */}}",
        ] {
            assert_eq!(swarm_template(text), Ok(()), "{text}");
        }
        for text in [
            "{{ .Extension }}",
            "{{.Task.Slots}}",
            "{{ name }}",
            "a{{b",
            "{{}}",
        ] {
            assert!(swarm_template(text).is_err(), "{text}");
        }
    }
}
