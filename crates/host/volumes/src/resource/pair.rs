//! DRBD 8.4: two copies, and hived as the one that is asked before either is used without the other.

use super::{DISK, FENCE_HANDLER, RESYNC_HANDLER, net, section};
use crate::record::{OnNoQuorum, Record};
use crate::replicas;

/// All but the hosts.
pub(super) fn options(record: &Record, secret: &str) -> String {
    let without = match record.state.on_no_quorum {
        OnNoQuorum::IoError => "io-error",
        OnNoQuorum::SuspendIo => "suspend-io",
    };
    // Without sight of the peer, all I/O is frozen until the handler ends.
    let mut disk = vec!["fencing resource-and-stonith"];
    disk.extend(DISK);
    let identity = &record.identity;
    let (group, name, minor) = (&identity.group, &identity.name, identity.id);
    let handlers = [
        format!("fence-peer \"{FENCE_HANDLER}\""),
        format!("before-resync-target \"{RESYNC_HANDLER} {group} {name} {minor}\""),
    ];
    // Hosts of an earlier generation must not connect. DRBD takes 63 characters, and the suffix has 11.
    let secret = match replicas::generation(&record.state) {
        0 => secret.to_owned(),
        generation => format!("{secret:.52}{generation:x}"),
    };
    format!(
        "resource \"{}\" {{\n{}{}{}{}",
        record.identity.name,
        section("options", &[format!("on-no-data-accessible {without}")]),
        section("disk", &disk),
        section("net", &net(&secret)),
        section("handlers", &handlers),
    )
}
