//! Where packages come from: names, files, archives and their addresses.

use hive_inventory::image::ArchiveSettings;
use hive_inventory::mirror::Mirror;

use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;
use crate::yaml::tree::Node;

const ARCHIVE_KEYS: &[&str] = &["name", "url", "suite", "components", "key"];

/// The base address of an archive.
pub(crate) fn url(fields: &Fields<'_>, key: &str, report: &mut Report<'_>) -> Option<String> {
    let text = fields.text(key, report)?;
    let address = ["http://", "https://", "file:///"]
        .iter()
        .any(|scheme| text.len() > scheme.len() && text.starts_with(scheme));
    if !address || text.chars().any(|c| c.is_whitespace() || c.is_control()) {
        report.error(
            fields.entry(key)?.node.place,
            format!("`{key}` is not the address of an archive"),
            "write the base address, such as `http://mirror.example.com/debian`",
        );
        return None;
    }
    Some(text)
}

/// A Debian mirror: its URL, or a mapping with `url` and options.
pub(crate) fn mirror(fields: &Fields<'_>, key: &str, report: &mut Report<'_>) -> Option<String> {
    let entry = fields.entry(key)?;
    if entry.node.entries().is_empty() {
        return url(fields, key, report);
    }
    let known: &[&str] = match key {
        "mirror" => &["url", "check_valid_until", "updates"],
        _ => &["url", "check_valid_until"],
    };
    let fields = Fields::open(&entry.node, entry.place, format!("`{key}`"), known, report)?;
    fields.required("url", "http://mirror.example.com/debian", report)?;
    let mirror = Mirror {
        url: &url(&fields, "url", report)?,
        check_valid_until: fields.flag("check_valid_until", report).unwrap_or(true),
        updates: fields.flag("updates", report).unwrap_or(true),
    };
    Some(mirror.to_string())
}

/// Names of packages.
pub(crate) fn packages(
    fields: &Fields<'_>,
    key: &str,
    report: &mut Report<'_>,
) -> Option<Vec<String>> {
    let items = fields.list(key, report)?;
    let mut names = Vec::new();
    for item in items {
        let Some(name) = fields::text(item, key, report) else {
            continue;
        };
        // Debian Policy 5.6.1.
        let valid = name.len() > 1
            && name.starts_with(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit())
            && name
                .chars()
                .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "+-.".contains(c));
        if valid {
            names.push(name);
        } else {
            report.error(
                item.place,
                format!("`{name}` is not the name of a Debian package"),
                "names consist of lowercase letters, digits and `+-.`; versions are pinned in the lock",
            );
        }
    }
    Some(names)
}

/// Package files of the site.
pub(crate) fn debs(fields: &Fields<'_>, report: &mut Report<'_>) -> Option<Vec<String>> {
    let items = fields.list("debs", report)?;
    let mut paths = Vec::new();
    for item in items {
        let Some(path) = fields::text(item, "debs", report) else {
            continue;
        };
        if path.ends_with(".deb") && !path.starts_with('/') {
            paths.push(path);
        } else {
            report.error(
                item.place,
                format!("`{path}` is not a package file of the site"),
                "give the path of a .deb file, relative to the site directory",
            );
        }
    }
    Some(paths)
}

/// Further apt archives.
pub(crate) fn archives(
    fields: &Fields<'_>,
    report: &mut Report<'_>,
) -> Option<Vec<ArchiveSettings>> {
    let mut archives: Vec<ArchiveSettings> = Vec::new();
    for item in fields.list("archives", report)? {
        let Some(archive) = archive(item, report) else {
            continue;
        };
        if archives.iter().any(|other| other.name == archive.name) {
            report.error(
                item.place,
                format!("two archives are called `{}`", archive.name),
                "give each a unique name, which identifies it in the lock",
            );
        }
        archives.push(archive);
    }
    Some(archives)
}

fn archive(node: &Node, report: &mut Report<'_>) -> Option<ArchiveSettings> {
    let what = "an archive of `archives`";
    let fields = Fields::open(node, node.place, what, ARCHIVE_KEYS, report)?;
    let name = required_text(&fields, "name", "docker", report);
    let given = fields.required("url", "https://archive.example.com/debian", report);
    let url = given.and_then(|_| url(&fields, "url", report));
    let suite = required_text(&fields, "suite", "trixie", report);
    let is_flat = suite.as_ref().is_some_and(|suite| suite.ends_with('/'));
    let components = match is_flat {
        true => Some(fields.texts("components", report).unwrap_or_default()),
        false => fields
            .required("components", "[stable]", report)
            .and_then(|_| fields.texts("components", report)),
    };
    if suite.is_some()
        && components
            .as_ref()
            .is_some_and(|components| components.is_empty() != is_flat)
    {
        report.error(
            node.place,
            "an archive has components unless its suite ends in `/`",
            "for a flat archive, write `suite: ./` and no `components`",
        );
    }
    let key = required_text(&fields, "key", "keys/docker.asc", report);
    // These become words of a line in sources.list.
    for word in suite.iter().chain(components.iter().flatten()) {
        if word.is_empty() || word.contains(|c: char| c.is_control() || "#[]\"".contains(c)) {
            report.error(
                node.place,
                format!("{word:?} is not a valid suite or component"),
                "write it as in the archive's `dists/` directory",
            );
        }
    }
    Some(ArchiveSettings {
        name: name?,
        url: url?,
        suite: suite?,
        components: components?,
        key: key?,
    })
}

fn required_text(
    fields: &Fields<'_>,
    key: &str,
    example: &str,
    report: &mut Report<'_>,
) -> Option<String> {
    fields.required(key, example, report)?;
    fields.text(key, report)
}
