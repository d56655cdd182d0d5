//! Reads `encryption`. A stage overrides the top level key by key.

use hive_inventory::encryption::{DiskEncryption, PACKAGES};
use hive_inventory::image::ImageSettings;
use hive_inventory::options::{HostOptions, SecureBoot};
use hive_inventory::wireguard;

use crate::Provider;
use crate::yaml::fields::Fields;
use crate::yaml::report::Report;

const KEYS: &[&str] = &["disks", "network"];

/// Sets the options, and adds the packages that they need to the image.
pub(super) fn read(
    levels: [&Fields<'_>; 2],
    provider: Provider,
    options: &mut HostOptions,
    image: &mut ImageSettings,
    report: &mut Report<'_>,
) {
    let (mut disks_place, mut network_place) = (None, Some(levels[1].place));
    for entry in levels.iter().filter_map(|level| level.entry("encryption")) {
        let Some(fields) = Fields::open(&entry.node, entry.place, "`encryption`", KEYS, report)
        else {
            continue;
        };
        if let Some(entry) = fields.entry("disks") {
            options.disk_encryption = disks(&fields, report);
            disks_place = Some(entry.node.place);
        }
        if let Some(entry) = fields.entry("network") {
            options.network.wireguard = fields.flag("network", report) == Some(true);
            network_place = Some(entry.node.place);
        }
    }
    if let Some(place) = network_place.filter(|_| options.network.wireguard) {
        if image.suite == "bookworm" {
            report.error(
                place,
                "`encryption.network` needs Debian 13",
                "write `suite: trixie` under `image`",
            );
        }
        add_packages(image, &[wireguard::PACKAGE]);
    }
    let Some((mode, place)) = options.disk_encryption.zip(disks_place) else {
        return;
    };
    if provider.is_cloud() {
        report.error(
            place,
            format!("`encryption.disks` is not supported by provider `{provider}`"),
            "write `encryption: {disks: False}` in that stage, and use the cloud's own disk encryption",
        );
    }
    if image.suite == "bookworm" {
        report.error(
            place,
            "`encryption.disks` needs Debian 13",
            "write `suite: trixie` under `image`",
        );
    }
    if mode == DiskEncryption::SecureBoot && options.secure_boot == SecureBoot::Off {
        report.error(
            place,
            "`disks: secure-boot` needs a signed image",
            "write `secure_boot: True` under `image`",
        );
    }
    add_packages(image, &PACKAGES);
}

fn add_packages(image: &mut ImageSettings, names: &[&str]) {
    for name in names {
        if !image.packages.iter().any(|known| known == name) {
            image.packages.push((*name).to_owned());
        }
    }
}

fn disks(fields: &Fields<'_>, report: &mut Report<'_>) -> Option<DiskEncryption> {
    let node = &fields.entry("disks")?.node;
    match node.as_text().map(str::to_lowercase).as_deref() {
        Some("secure-boot") => Some(DiskEncryption::SecureBoot),
        None | Some("true" | "false" | "yes" | "no" | "on" | "off") => {
            fields.flag("disks", report)?.then_some(DiskEncryption::Tpm)
        }
        Some(other) => {
            report.error(
                node.place,
                format!("`{other}` is not a mode of disk encryption"),
                "write True, False or secure-boot",
            );
            None
        }
    }
}
