//! Top-level `volumes`: mirrored volumes that are declared without a service.

use std::collections::BTreeMap;

use serde_json::json;

use super::mounts::{self, Declared};
use super::surroundings::Surroundings;
use super::values;
use crate::StageName;
use crate::variables::inventory::entry;
use crate::yaml::fields::Fields;
use crate::yaml::report::Report;
use crate::yaml::tree::set;
use crate::yaml::tree::{Entry, Node, Value};

pub(crate) const KEYS: &[&str] = &[
    "available_on",
    "device_id",
    "diskless",
    "fstype",
    "owner",
    "size",
    "vgname",
];

/// `20G` stands for `{size: 20G}`.
pub(crate) fn long_form(node: &Node) -> Node {
    match node.value {
        Value::Map(_) => node.clone(),
        _ => Node {
            value: Value::Map(vec![entry("size", node.clone())]),
            place: node.place,
        },
    }
}

fn of_stage<'t>(trees: &'t [Node], stage: StageName, report: &mut Report<'_>) -> Vec<&'t Entry> {
    let mut found = Vec::new();
    for tree in trees {
        let all = tree.get("volumes").filter(|all| !all.node.is_null());
        let all = all.and_then(|all| Fields::open_any(&all.node, all.place, "`volumes`", report));
        let all = all.into_iter().flat_map(|all| all.entries());
        found.extend(all.filter(|volume| values::is_available(&volume.node, tree, stage, report)));
    }
    found
}

/// Reads each volume as the `drbd` of a mount, so that both forms have the same rules.
pub(super) fn read(
    trees: &[Node],
    around: &Surroundings<'_>,
    report: &mut Report<'_>,
) -> Vec<Declared> {
    let (stage, mut declared) = (around.stage.name, Vec::new());
    for volume in of_stage(trees, stage, report) {
        let mut drbd = long_form(&volume.node);
        let errors = report.errors();
        Fields::open(
            &drbd,
            volume.place,
            format!("volume `{}`", volume.key),
            KEYS,
            report,
        );
        owner(&drbd, report);
        set(&mut drbd, "owner", None);
        if drbd.get("fstype").is_none() {
            set(&mut drbd, "fstype", Some(Value::Text("ext4".into())));
        }
        let mount = json!({"source": volume.key, "target": "/data", "type": "volume"});
        let mut mount = Node::from_json(&mount, volume.place);
        set(&mut mount, "drbd", Some(drbd.value));
        if report.errors() == errors {
            let read = mounts::read_one(&mount, &[stage], around, report);
            declared.extend(read.and_then(|(_, volume)| volume));
        }
    }
    declared
}

pub(crate) fn owners(
    trees: &[Node],
    stage: StageName,
    report: &mut Report<'_>,
) -> BTreeMap<String, String> {
    let volumes = of_stage(trees, stage, report).into_iter();
    volumes
        .filter_map(|volume| Some((volume.key.clone(), owner(&volume.node, report)?)))
        .collect()
}

fn owner(volume: &Node, report: &mut Report<'_>) -> Option<String> {
    let node = &volume
        .get("owner")
        .filter(|entry| !entry.node.is_null())?
        .node;
    let text = node.as_text().unwrap_or_default();
    let (user, group) = text.split_once(':').unwrap_or((text, text));
    if let (Ok(user), Ok(group)) = (user.parse::<u32>(), group.parse::<u32>()) {
        return Some(format!("{user}:{group}"));
    }
    report.error(
        node.place,
        format!("`owner` cannot be {}", node.kind()),
        "write numeric IDs, such as `1000` or `\"1000:100\"`",
    );
    None
}
