//! Adds a host to `retired_hosts` in the text of a hive definition, leaving comments and layout as they are.

use crate::yaml::report::Report;
use crate::yaml::tree::{self, Node, Value};
use crate::{HIVE_PLUGIN, SourceFile, StageName};

const KEY: &str = "retired_hosts";

/// The text of `file` with the host retired. `None` if the file does not define the stage, or if the place is shared
/// with another stage through an anchor.
pub fn retire(file: &SourceFile, stage: StageName, host: &str) -> Option<String> {
    let root = parse(file)?;
    root.get("plugin")
        .filter(|entry| entry.node.as_text() == Some(HIVE_PLUGIN))?;
    let section = &root.get("stages")?.node.get(stage.name())?.node;
    let list = section.get(KEY).map(|entry| &entry.node);
    let mut expected = retired(&root);
    let hosts = &mut expected
        .iter_mut()
        .find(|(name, _)| name == stage.name())?
        .1;
    hosts.insert(0, host.to_owned());
    // The places at which an entry can be inserted, each in block style and in flow style.
    let mut edits = Vec::new();
    match list.map(|list| (&list.value, list.place)) {
        Some((Value::List(items), place)) => match items.first() {
            Some(first) => edits.push((first.place, host.to_owned(), 0)),
            None => edits.push((place, host.to_owned(), 1)),
        },
        Some(_) => {}
        None => {
            let places = section.entries().iter().map(|entry| entry.place);
            edits.extend(places.map(|place| (place, format!("{KEY}: [{host}]"), 0)));
        }
    }
    edits.into_iter().find_map(|(place, entry, skip)| {
        let lines = file.text.split_inclusive('\n');
        let start: usize = lines.take(place.line - 1).map(str::len).sum();
        let mut columns = file.text[start..].char_indices();
        let offset = start + columns.nth(place.column - 1 + skip)?.0;
        let (before, after) = file.text.split_at(offset);
        let prefix = &before[start..];
        let newline = if file.text.contains("\r\n") {
            "\r\n"
        } else {
            "\n"
        };
        let separator = match prefix.chars().all(|c| c == ' ' || c == '-') {
            _ if after.starts_with(']') => String::new(),
            true => format!("{newline}{prefix}"),
            false => ", ".to_owned(),
        };
        let edited = SourceFile {
            path: file.path.clone(),
            text: format!("{before}{entry}{separator}{after}"),
        };
        (retired(&parse(&edited)?) == expected).then_some(edited.text)
    })
}

fn parse(file: &SourceFile) -> Option<Node> {
    let files = std::slice::from_ref(file);
    tree::read(files, 0, false, &mut Report::new(files))
}

/// The value of the key in every stage.
fn retired(root: &Node) -> Vec<(String, Vec<String>)> {
    let stages = root.get("stages").map_or(&[][..], |all| all.node.entries());
    let hosts = |stage: &Node| match stage.get(KEY).map(|entry| &entry.node.value) {
        Some(Value::List(items)) => (items.iter())
            .map(|item| item.as_text().unwrap_or_default().to_owned())
            .collect(),
        _ => Vec::new(),
    };
    let stages = stages.iter();
    stages.map(|s| (s.key.clone(), hosts(&s.node))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Host, Stage};

    const HEAD: &str = "plugin: hive_inventory\nname: example\nstages:\n";

    fn file(stages: &str) -> SourceFile {
        SourceFile {
            path: "inventory/hive.yml".into(),
            text: format!("{HEAD}{stages}"),
        }
    }

    fn stage(keys: &str) -> Result<Stage, String> {
        let text = format!("  private: {{provider: qemu, cidr: 192.0.2.0/24, {keys}}}\n");
        let parsed = crate::parse(&[file(&text)]).map_err(|error| error.to_string())?;
        Ok(parsed.site.stages[&StageName::Private].clone())
    }

    fn names(stage: &Stage, filter: fn(&Host) -> bool) -> Vec<&str> {
        let hosts = stage.hosts().iter().filter(|host| filter(host));
        hosts.map(Host::short_name).collect()
    }

    #[test]
    fn the_other_hosts_keep_their_names_addresses_and_roles() {
        let before = stage("number_of_hosts: 5, number_of_managers: 3").unwrap();
        let after = stage("number_of_hosts: 5, number_of_managers: 3, retired_hosts: [p-hive0]");
        let after = after.unwrap();
        assert_eq!(after.hosts().len(), 4);
        for host in after.hosts() {
            let same = before.host(&host.name).unwrap();
            assert_eq!((host.private_ip, host.index), (same.private_ip, same.index));
        }
        assert!(after.host("p-hive0").is_none() && after.retired_host("p-hive0").is_some());
        assert_eq!(names(&after, Host::is_first_hive), ["p-hive1"]);
        assert_eq!(after.repository().unwrap().short_name(), "p-hive4");
        let managers = names(&after, |host| host.may_manage);
        assert_eq!(managers, ["p-hive1", "p-hive2", "p-hive3"]);
    }

    #[test]
    fn a_named_repository_host_stays_when_hosts_are_added() {
        let keys = "number_of_hosts: 5, repository_host: p-hive3, repository_disk_size: 77";
        let stage = stage(keys).unwrap();
        let repository = stage.repository().unwrap();
        assert_eq!((repository.index, repository.disk_gb), (3, Some(77)));
        let nodes = ["p-hive0", "p-hive1", "p-hive2", "p-hive4"];
        assert_eq!(names(&stage, Host::is_hive), nodes);
    }

    #[test]
    fn impossible_layouts_are_refused() {
        for (keys, cause) in [
            ("retired_hosts: [p-hive4]", "`p-hive4`, which is not a host"),
            ("repository_host: hive1", "`hive1`, which is not a host"),
            ("retired_hosts: [p-hive3]", "is the repository host"),
            (
                "retired_hosts: [p-hive0, p-hive1, p-hive2]",
                "no swarm node",
            ),
            ("retired_hosts: p-hive0", "list"),
        ] {
            let error = stage(keys).unwrap_err();
            assert!(error.contains(cause), "{keys}: {error}");
        }
    }

    #[test]
    fn the_edit_keeps_the_style_of_the_file() {
        for (before, after) in [
            (
                "  private: # mine\n    cidr: x\n",
                "  private: # mine\n    retired_hosts: [h]\n    cidr: x\n",
            ),
            (
                "  private: {cidr: x}\n",
                "  private: {retired_hosts: [h], cidr: x}\n",
            ),
            (
                "  private:\n    retired_hosts: [a]\n",
                "  private:\n    retired_hosts: [h, a]\n",
            ),
            (
                "  private:\n    retired_hosts: []\n",
                "  private:\n    retired_hosts: [h]\n",
            ),
            (
                "  private:\n    retired_hosts:\n      - a\n",
                "  private:\n    retired_hosts:\n      - h\n      - a\n",
            ),
            (
                "  staging: &s\n    cidr: x\n  private:\n    <<: *s\n    cpus: 1\n",
                "  staging: &s\n    cidr: x\n  private:\n    <<: *s\n    retired_hosts: [h]\n    cpus: 1\n",
            ),
        ] {
            let edited = retire(&file(before), StageName::Private, "h");
            assert_eq!(edited, Some(file(after).text), "{before}");
        }
    }

    #[test]
    fn a_section_that_another_stage_shares_is_not_edited() {
        let shared = file("  private: &s\n    cidr: x\n  staging: *s\n");
        assert_eq!(retire(&shared, StageName::Private, "h"), None);
        assert_eq!(retire(&shared, StageName::Production, "h"), None);
    }
}
