//! `dump` and `backup_scripts`: what the repository host saves of a service.

use super::model::{BackupScript, Dump};
use super::values;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;
use crate::yaml::spelling;
use crate::yaml::tree::{Entry, Node};

const KEYS: &[&str] = &[
    "name",
    "directory",
    "backup_command",
    "backup_file",
    "restore_command",
    "restore_file",
    "ext",
    "cleanup_days_before",
    "batch_scripts",
];
/// What backups are packed as.
const EXTENSION: &str = "tar.gz";

const DUMPS: [(&str, Dump); 3] = [
    ("postgres", Dump::Postgres),
    ("mysql", Dump::Mysql),
    ("mariadb", Dump::Mysql),
];

/// A dump has the name of its service.
fn dump(entry: &Entry, service: &str, report: &mut Report<'_>) -> Option<BackupScript> {
    let text = entry.node.as_text();
    let Some((_, dump)) = DUMPS.iter().find(|(name, _)| Some(*name) == text) else {
        report.error(
            entry.node.place,
            "`dump` names no database that hive can dump",
            "write `postgres`, `mysql` or `mariadb`, or use `backup_scripts` for another",
        );
        return None;
    };
    Some(BackupScript {
        name: service.to_owned(),
        dump: Some(*dump),
        ..BackupScript::default()
    })
}

/// Reads `dump` and `backup_scripts`.
pub(crate) fn read(
    fields: &Fields<'_>,
    service: &str,
    report: &mut Report<'_>,
) -> Vec<BackupScript> {
    let mut scripts = Vec::from_iter(
        fields
            .entry("dump")
            .and_then(|it| dump(it, service, report)),
    );
    let Some(entry) = fields.entry("backup_scripts") else {
        return scripts;
    };
    for item in values::items(&entry.node, "backup_scripts", report) {
        let Some(script) = script(item, report) else {
            continue;
        };
        if scripts.iter().any(|other| other.name == script.name) {
            let help = match scripts[0].dump.is_some() && script.name == service {
                true => "remove or rename this one: the `dump` has the name of the service",
                false => "rename one of them: they would be written to the same file",
            };
            report.error(
                item.get("name").map_or(item.place, |name| name.node.place),
                format!("two backups of the service are called `{}`", script.name),
                help,
            );
        }
        scripts.push(script);
    }
    scripts
}

fn script(item: &Node, report: &mut Report<'_>) -> Option<BackupScript> {
    let what = "an item of `backup_scripts`";
    let fields = Fields::open_any(item, item.place, what, report)?;
    let unknown = fields.entries().iter();
    for entry in unknown.filter(|entry| !KEYS.contains(&entry.key.as_str())) {
        // The predecessor takes any, and inventories have some that nobody reads.
        report.warn(
            entry.place,
            format!("unknown key `{}` in {}", entry.key, fields.what),
            spelling::advice(&entry.key, KEYS),
        );
    }
    let name = fields.required("name", "data", report);
    let name = name.and_then(|entry| fields::text(&entry.node, "name", report));
    if let Some(directory) = fields.entry("directory") {
        if let Some(entry) = fields.entry("backup_command") {
            report.error(
                entry.place,
                "`directory` and `backup_command` are mutually exclusive",
                "keep one of them",
            );
        }
        if directory
            .node
            .as_text()
            .is_some_and(|d| !d.starts_with('/'))
        {
            report.error(
                directory.node.place,
                "`directory` is not an absolute path",
                "write the path in the container, with a slash in front",
            );
        }
    }
    for (file, command) in [
        ("backup_file", "backup_command"),
        ("restore_file", "restore_command"),
    ] {
        if let Some(entry) = fields.entry(file)
            && fields.entry(command).is_none()
            && fields.entry("directory").is_none()
        {
            report.error(
                entry.place,
                format!("`{file}` has no meaning without `{command}`"),
                format!("add `{command}`"),
            );
        }
    }
    let has_work = [
        "directory",
        "backup_command",
        "batch_scripts",
        "restore_command",
    ]
    .iter()
    .any(|key| fields.entry(key).is_some());
    if !has_work && name.is_some() {
        report.error(
            item.place,
            "the backup does not say what it saves",
            "write `directory: /data` or a `backup_command`",
        );
    }
    let days = fields.whole("cleanup_days_before", 0..=36500, report);
    Some(BackupScript {
        name: name?,
        directory: fields.text("directory", report),
        backup_command: fields.text("backup_command", report),
        backup_file: fields.text("backup_file", report),
        restore_command: fields.text("restore_command", report),
        restore_file: fields.text("restore_file", report),
        ext: fields
            .text("ext", report)
            .unwrap_or_else(|| EXTENSION.to_owned()),
        cleanup_days_before: days.and_then(|days| u32::try_from(days).ok()),
        batch_scripts: fields
            .entry("batch_scripts")
            .map(|entry| values::texts(&entry.node, "batch_scripts", report))
            .unwrap_or_default(),
        dump: None,
    })
}
