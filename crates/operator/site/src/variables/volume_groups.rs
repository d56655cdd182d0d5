//! Reads `hive_mirrored_disk_devices`.

use hive_inventory::options::VolumeGroup;

use super::host_settings::{StageVariables, checked};
use crate::yaml::fields::Fields;
use crate::yaml::report::Report;
use crate::yaml::tree::Node;
use crate::{Host, Stage};

const VARIABLE: &str = "hive_mirrored_disk_devices";

/// A host's groups, with `drbdvg` first: volumes without `vgname` use it.
pub(crate) fn read(
    variables: &StageVariables<'_>,
    stage: &Stage,
    host: &Host,
    report: &mut Report<'_>,
) -> Vec<VolumeGroup> {
    let mut groups: Vec<VolumeGroup> = Vec::new();
    for item in variables.list_of_host(&host.name, VARIABLE, report) {
        let Some(group) = group(&item, report) else {
            continue;
        };
        let name = &group.name;
        if groups.iter().any(|other| other.name == *name) {
            report.error(
                item.place,
                format!("volume group {name} is listed twice"),
                "give each item its own `vgname`",
            );
        }
        let mut elsewhere = stage.options.volume_groups.values().flatten();
        if let Some(other) = elsewhere.find(|other| other.name == *name && other.pool != group.pool)
        {
            report.error(
                item.place,
                format!(
                    "the pool of volume group {name} is {} on another host",
                    other.pool
                ),
                "use the same `poolname` on all hosts",
            );
        }
        groups.push(group);
    }
    groups.sort_by_key(|group| group.name != "drbdvg");
    groups
}

fn group(item: &Node, report: &mut Report<'_>) -> Option<VolumeGroup> {
    let keys = ["device_order", "vgname", "poolname"];
    let fields = Fields::open(
        item,
        item.place,
        format!("an item of `{VARIABLE}`"),
        &keys,
        report,
    )?;
    let [name, pool] = [("vgname", "drbdvg"), ("poolname", "drbdpool")].map(|(key, default)| {
        match fields.entry(key) {
            Some(entry) => checked(&entry.node, key, is_lvm_name, default, report),
            None => Some(default.to_owned()),
        }
    });
    let order = fields.required("device_order", "[/dev/sdb]", report)?;
    let nodes = fields.list("device_order", report)?;
    if nodes.is_empty() {
        report.error(
            order.place,
            "`device_order` is empty",
            "list at least one disk, such as /dev/sdb",
        );
    }
    let device = |node| {
        checked(
            node,
            "device_order",
            |path| path.starts_with("/dev/"),
            "/dev/sdb",
            report,
        )
    };
    Some(VolumeGroup {
        devices: nodes.iter().filter_map(device).collect(),
        name: name?,
        pool: pool?,
    })
}

fn is_lvm_name(text: &str) -> bool {
    text.len() <= 48
        && text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"_.+-".contains(&b))
}
