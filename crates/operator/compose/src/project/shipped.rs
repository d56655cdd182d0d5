//! Replaces a bind mount of the site's files with one config for each file, since the hosts do not have them.

use std::path::Path;

use hive_deploy::desired::hashed_name;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{Entry, Node};
use serde_json::json;

use super::mounts::{Mount, slug};
use super::{Files, append, passwords};

/// How many files a mount may have. Configs are stored in Swarm's Raft log.
pub const MAX_FILES: usize = 100;
/// Ends the search in a large tree, or in a cycle of symbolic links.
const MAX_DIRECTORIES: usize = 1000;
const OMITTED: [&str; 5] = [".git", ".gitignore", ".gitkeep", ".hive", ".keep"];

/// Whether the name is that of a database or a log.
pub fn is_data_file(path: &str) -> bool {
    let extension = Path::new(path).extension().and_then(|it| it.to_str());
    matches!(
        extension,
        Some("aof" | "db" | "log" | "rdb" | "sqlite" | "sqlite3")
    ) || path.ends_with("acme.json")
}

/// The files at or below `path`, each as a suffix of `path`. It stops soon after [`MAX_FILES`].
pub(super) fn list(files: &Files<'_>, path: &str) -> Vec<String> {
    let (mut found, mut pending, mut directories) = (Vec::new(), vec![String::new()], 0);
    while let Some(suffix) = pending.pop().filter(|_| found.len() <= MAX_FILES) {
        let whole = format!("{path}{suffix}");
        match files.site.list_folder(&whole) {
            Ok(names) if directories < MAX_DIRECTORIES => {
                directories += 1;
                let names = names
                    .iter()
                    .filter(|name| !OMITTED.contains(&name.as_str()));
                pending.extend(names.map(|name| format!("{suffix}/{name}")));
            }
            // What cannot be read as a file is reported then.
            _ if files.site.exists(&whole) => found.push(suffix),
            _ => {}
        }
    }
    found.sort();
    found
}

/// `is_declared` if the site has chosen `files` for this mount.
pub(super) fn add(
    mount: &Mount<'_>,
    is_declared: bool,
    service: &mut Node,
    whole: &mut Node,
    files: &Files<'_>,
    report: &mut Report<'_>,
) {
    let (source, place) = (&mount.source, mount.place);
    let mut refuse = |cause: &str, more: &str| {
        let help = format!(
            "in `volumes` of the stack, write `{source}: 10G` for a mirrored volume, `local` for a cache, or `none` to omit it{more}"
        );
        report.error(
            place,
            format!("cannot mount `{source}` on the hosts: {cause}"),
            help,
        );
    };
    let path = match files.resolve(source) {
        Ok(path) if path == "." => return refuse("it is the whole site, with its secrets", ""),
        Ok(path) => path,
        Err(error) => return refuse(&error.to_string(), ""),
    };
    let suffixes = list(files, &path);
    if suffixes.is_empty() && !(is_declared && files.site.is_folder(&path)) {
        return refuse(
            &format!("the site has no file at or below {path}"),
            "; if the service reads it, create it instead",
        );
    } else if suffixes.len() > MAX_FILES {
        return refuse(
            &format!("it has more than {MAX_FILES} files"),
            "; or build them into the image",
        );
    } else if files.site.is_folder(&path) && !mount.is_read_only && !is_declared {
        return refuse(
            "it is a writable directory, which may hold data",
            "; `files` mounts read-only copies",
        );
    }
    let is_written = mount.is_marked_writable || (!mount.is_read_only && is_data_file(&path));
    if is_written && !is_declared {
        report.warn(
            place,
            format!("`{source}` is mounted as a read-only copy, so the service cannot write to it"),
            format!("in `volumes` of the stack, write `{source}: files` to accept that; to write, mount its directory and give that a size"),
        );
    }
    for suffix in suffixes {
        let file = format!("{source}{suffix}");
        let bytes = files.site.read_file(&format!("{path}{suffix}"));
        // Swarm refuses empty content, but not a template that expands to nothing.
        let definition = match bytes.as_ref().is_ok_and(Vec::is_empty) {
            true => json!({"content": "{{\"\"}}", "template_driver": "golang"}),
            false => json!({"file": file}),
        };
        let content = String::from_utf8_lossy(bytes.as_deref().unwrap_or_default());
        let is_secret = hive_site::ansible_vault::is_encrypted(&content)
            || passwords::has_private_key(&content)
            || files.site.is_encrypted(&format!("{path}{suffix}"));
        let is_program = content.starts_with("#!") || content.starts_with("\x7fELF");
        let section = if is_secret { "secrets" } else { "configs" };
        let name = slug(
            &Path::new(&file)
                .file_name()
                .unwrap_or_default()
                .to_string_lossy(),
        );
        let key = hashed_name(&format!("{name:.20}"), file.as_bytes(), &[]);
        let grant = json!({
            "source": key,
            "target": format!("{}{suffix}", mount.target.trim_end_matches('/')),
            "mode": if is_program { "0555" } else { "0444" },
        });
        append(service, section, Node::from_json(&grant, place));
        if let Some(entries) = whole.section(section) {
            entries.retain(|entry| entry.key != key);
            entries.push(Entry {
                key,
                place,
                node: Node::from_json(&definition, place),
            });
        }
    }
}
