//! `drbd` of a volume: what is mirrored, and where.

use hive_volumes::{FileSystem, VolumeName};

use super::mounts::Maker;
use super::surroundings::Surroundings;
use super::values;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::{Place, Report};
use crate::yaml::spelling;

/// Its keys.
pub(crate) const KEYS: &[&str] = &[
    "fstype",
    "size",
    "diskless",
    "device_id",
    "available_on",
    "vgname",
];

/// Reads the keys; `is_made` where this stage has the volume.
pub(crate) fn read(
    source: &str,
    source_place: Place,
    is_made: bool,
    fields: &Fields<'_>,
    around: &Surroundings<'_>,
    report: &mut Report<'_>,
) -> Option<Maker> {
    if let Err(why) = VolumeName::new(source) {
        report.error(
            source_place,
            why.to_string(),
            "its name is also the name of its logical volume and of its DRBD resource; choose another",
        );
    }
    let fstypes = [FileSystem::Xfs, FileSystem::Ext4].map(|known| (known.name(), known));
    let fstype = fields.required("fstype", "xfs", report);
    let fstype = fstype.and_then(|_| values::choice(fields, "fstype", &fstypes, report));
    let size = fields.required("size", "20G", report);
    let size = size.and_then(|_| values::bytes(fields, "size", report));
    let size = match is_made {
        true => size.map(|size| usable_size(source, size, fstype, fields, report)),
        false => size,
    };
    let device_id = fields.whole("device_id", 1..=255, report);
    let mut diskless = Vec::new();
    // All hosts of a resized copy are alike.
    if let Some(entry) = fields.entry("diskless").filter(|_| !around.is_resized) {
        for item in values::items(&entry.node, "diskless", report) {
            let Some(name) = fields::text(item, "diskless", report) else {
                continue;
            };
            match around.stage.host(&name) {
                Some(host) if host.is_hive() => diskless.push(host.short_name().to_owned()),
                Some(host) => report.error(
                    item.place,
                    format!(
                        "host `{}` is not a swarm node, so it has no volumes",
                        host.name
                    ),
                    "remove it from `diskless`",
                ),
                // A definition serves all stages, so hosts of other stages may be named.
                None if around.is_host(&name) || around.stage.retired_host(&name).is_some() => {}
                None => {
                    let hosts = around.hosts();
                    report.error(
                        item.place,
                        format!("there is no host `{name}`"),
                        spelling::advice(&name, &hosts),
                    );
                }
            }
        }
    }
    let mut hives = around.stage.hosts().iter().filter(|host| host.is_hive());
    if let Some(entry) = fields.entry("diskless")
        && hives.all(|host| diskless.iter().any(|name| name == host.short_name()))
    {
        report.error(
            entry.place,
            format!(
                "volume `{source}` would have no replica: `diskless` lists every node of the stage"
            ),
            "leave at least one of them out, two so that it is mirrored",
        );
    }
    Some(Maker::Drbd {
        size: size?,
        fstype: fstype?.name().to_owned(),
        device_id: device_id.and_then(|id| u16::try_from(id).ok()),
        diskless,
        vgname: fields.text("vgname", report),
    })
}

/// Rounds an xfs volume up to the minimum of `mkfs.xfs`, and rejects a size that no file system fits.
fn usable_size(
    source: &str,
    size: u64,
    fstype: Option<FileSystem>,
    fields: &Fields<'_>,
    report: &mut Report<'_>,
) -> u64 {
    let place = fields.entry("size").map_or(fields.place, |e| e.node.place);
    let minimum = fstype.unwrap_or(FileSystem::Ext4).smallest();
    let mib = minimum >> 20;
    if size < FileSystem::Ext4.smallest() {
        report.error(
            place,
            format!("volume `{source}` is too small for a file system: {size} bytes"),
            format!("set `size` to at least `{mib}M`"),
        );
    } else if size < minimum {
        report.warn(
            place,
            format!("volume `{source}` is rounded up to {mib} MiB, the minimum for xfs"),
            format!("set `size: {mib}M`, or use `fstype: ext4` for a smaller volume"),
        );
    }
    size.max(minimum)
}
